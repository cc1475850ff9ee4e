import type { CpgBinding } from 'corosync-cpg-napi';
import { describe, expect, it } from 'vitest';
import { corosyncGroup } from '../src/group/corosync.js';
import { Recorder } from './group-recorder.js';

const { handlers } = new Recorder(() => {});

/**
 * An addon whose corosync opens, and has no quorum provider: the control block stays zero. Signals: 0 a job's
 * result, 3 closed; 1 is CS_OK.
 */
function withoutProvider(): CpgBinding {
  let signal: (kind: number, job: number, csError: number, text: string) => void = () => {};
  return {
    create: (...parameters) => {
      signal = parameters[8];
      return {};
    },
    run: (_handle, job) => {
      queueMicrotask(() => signal(0, job, 1, ''));
      return true;
    },
    send: () => 0,
    close: () => queueMicrotask(() => signal(3, 0, 0, '')),
    release: () => {},
  };
}

/**
 * An addon whose corosync opens and lets nobody into a group: what is asked of it, in order. `QUORUM_TYPE` is
 * word 2 of the control block; 14 is CS_ERR_EXIST.
 */
function withoutRoom(asked: string[]): CpgBinding {
  const signals = new Map<object, (kind: number, job: number, csError: number, text: string) => void>();
  const names = new Map<object, string>();
  return {
    create: (...parameters) => {
      const handle = {};
      names.set(handle, parameters[0]);
      signals.set(handle, parameters[8]);
      new Uint32Array(parameters[3], 0, 3)[2] = 1;
      return handle;
    },
    run: (handle, job) => {
      asked.push(`${['open', 'join'][job]} ${names.get(handle)}`);
      queueMicrotask(() => signals.get(handle)?.(0, job, job === 0 ? 1 : 14, ''));
      return true;
    },
    send: () => 0,
    close: (handle) => {
      asked.push(`close ${names.get(handle)}`);
      queueMicrotask(() => signals.get(handle)?.(3, 0, 0, ''));
    },
    release: () => {},
  };
}

describe('corosyncGroup', () => {
  it('connects beforehand, once for each group, and gives back what no join has used', async () => {
    const asked: string[] = [];
    const join = corosyncGroup({ binding: withoutRoom(asked) });
    const giveBack = await join.prepare?.(['a', 'b']);
    expect(asked.splice(0)).toEqual(['open a', 'open b']);
    await expect(join('a', handlers)).rejects.toThrow();
    expect(asked.splice(0)).toEqual(['join a', 'close a']);
    giveBack?.();
    giveBack?.();
    expect(asked.splice(0)).toEqual(['close b']);
    await expect(join('b', handlers)).rejects.toThrow();
    expect(asked).toEqual(['open b', 'join b', 'close b']);
  });

  it('prepares nothing where there is no corosync, and says so at the join', async () => {
    const join = corosyncGroup({ libraries: { cpg: 'libcpg-that-is-not-there.so' } });
    (await join.prepare?.(['g']))?.();
    await expect(join('g', handlers)).rejects.toThrow(/libraries are missing: apt-get install/);
  });

  it('says what to install where there is no corosync', async () => {
    const join = corosyncGroup({ libraries: { cpg: 'libcpg-that-is-not-there.so' } });
    await expect(join('g', handlers)).rejects.toThrow(/libraries are missing: apt-get install/);
  });

  it('refuses a corosync without a quorum provider, and says what to write where', async () => {
    const join = corosyncGroup({ binding: withoutProvider() });
    await expect(join('g', handlers)).rejects.toThrow('provider: corosync_votequorum');
  });

  it('checks the name before it loads anything', async () => {
    await expect(corosyncGroup()('', handlers)).rejects.toThrow(RangeError);
  });
});
