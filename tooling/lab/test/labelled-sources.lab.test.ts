import { describe, expect, it, onTestFailed } from 'vitest';
import { disk } from '../src/index.js';
import { startSingled } from '../src/singled.js';
import { DATA_AT, LabelledRig } from './labelled-rig.js';
import { DMLOGCTL, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const BLOCK = Buffer.from('y\n'.repeat(2048));
const WRITE = 'yes | dd of=/dev/mapper/m bs=4k count=1 iflag=fullblock oflag=direct';

async function boot(used: readonly string[], deadLegs: 'leave' | 'hold', spares: readonly string[] = []) {
  const names = [...used, ...spares];
  const legs = names.map(() => disk('16M'));
  const disks = Object.fromEntries(legs.map((leg, i) => [names[i] as string, leg]));
  const machine = await lab().boot({ disks, modules: ['dm-delay', 'dm-flakey'] });
  const args = ['--log-level', 'info', '--dead-legs', deadLegs, '--lazy-clear-ms', '60000'];
  const rig = new LabelledRig(machine, await startSingled(machine, { args }), disks);
  onTestFailed(() => console.log(rig.daemon.process.output().slice(-6000)));
  await rig.wrap(...names);
  await rig.ctl(`create m ${used.map((name) => `/dev/mapper/${name}`).join(' ')}`);
  const restart = async (): Promise<void> => {
    await rig.daemon.stop('SIGKILL');
    rig.daemon = await startSingled(machine, { args });
  };
  return { rig, machine, legs, restart };
}

describe('the source of a copy in a labelled mirror', () => {
  it.for(['an fsync', "the daemon's flush"])(
    'with deadLegs = "hold" is no first leg that has failed %s',
    async (what) => {
      const { rig, machine, legs, restart } = await boot(['a', 'b'], 'hold');
      await machine.run(WRITE);
      await rig.kill('a');
      // The leg loses its cache.
      legs[0]?.write(DATA_AT, Buffer.alloc(BLOCK.length));
      if (what === 'an fsync') {
        await machine.start('sync /dev/mapper/m');
        await expect
          .poll(async () => (await machine.run('dmsetup status --noflush m-dmlog-writes')).stdout, SLOW)
          .toMatch(/ [DF]A /);
      } else await rig.ctl('flush m', false);
      await rig.heal('a');
      await restart();
      await rig.ctl('refresh m');
      await rig.ctl('wait m');
      expect(legs.map((leg) => leg.read(DATA_AT, BLOCK.length).equals(BLOCK))).toEqual([true, true]);
      await machine.powerCut();
    },
  );

  it('is either of the two legs that are left of three', async () => {
    const { rig, machine } = await boot(['a', 'b', 'c'], 'leave');
    await machine.run('dd if=/dev/zero of=/dev/mapper/m bs=11M count=1 oflag=direct');
    await rig.daemon.set({ resyncRateMax: 65_536 });
    await rig.kill('b');
    await machine.run(`${WRITE} conv=fsync`);
    const log = (await rig.daemon.status()).logs.find(({ state }) => state === 'live');
    expect(log?.legs?.map(({ state }) => state)).toEqual(['complete', 'complete', 'missing']);
    expect(log?.inSyncCount).toBeLessThan(22);
    await machine.powerCut();
  });

  it.for(['a', 'b'])('is either of them, also if a reload overtakes the drop of %s', async (dead) => {
    const { rig, machine } = await boot(['a', 'b', 'c'], 'leave');
    const states = async () =>
      (await rig.daemon.status()).logs.find(({ state }) => state === 'live')?.legs?.map(({ state }) => state);
    await machine.run('dd if=/dev/zero of=/dev/mapper/m bs=11M count=1 oflag=direct');
    await rig.daemon.set({ resyncRateMax: 65_536 });
    await duringReload(rig, 'refresh m', async () => {
      await rig.kill(dead);
      await machine.start(WRITE);
      await expect.poll(states, SLOW).not.toEqual(['complete', 'complete', 'complete']);
    });
    await expect.poll(states, SLOW).toContain('missing');
    expect(await states()).toEqual(['complete', 'complete', 'missing']);
    await machine.powerCut();
  });
});

/** Runs dmlogctl, and `fault` between the load of its table and the resume. */
async function duringReload({ machine }: LabelledRig, command: string, fault: () => Promise<unknown>) {
  const real = (await machine.run('command -v dmsetup')).stdout.trim();
  const input = `#!/bin/sh\ncase "$*" in *resume*) echo >/run/loaded; read x </run/go;; esac\nexec ${real} "$@"\n`;
  await machine.run('cd /run; mkfifo loaded go; mkdir slow; cat >slow/dmsetup; chmod +x slow/dmsetup', {
    input,
  });
  const ended = machine.run(`PATH=/run/slow:$PATH ${DMLOGCTL} ${command}`, { check: false });
  expect((await Promise.race([machine.run('cat /run/loaded'), ended])).stderr).toBe('');
  await fault();
  await machine.run('echo >/run/go');
  return ended;
}

describe('a labelled table that has no log', () => {
  it('gets the replaced leg back, if the leg that was to stay has failed', async () => {
    const { rig, machine, legs } = await boot(['a', 'b'], 'leave', ['c']);
    await machine.run('dd if=/dev/zero of=/dev/mapper/m bs=4k count=1 oflag=direct');
    const replace = 'leg replace m /dev/mapper/b /dev/mapper/c --no-wait';
    const { stderr } = await duringReload(rig, replace, () => rig.kill('a'));
    await machine.run(`${WRITE} conv=fsync`);
    expect(legs[1]?.read(DATA_AT, BLOCK.length).equals(BLOCK)).toBe(true);
    expect(stderr).toContain('keep all disks');
    await rig.becomes('complete', 'complete', 'missing');
    await machine.powerCut();
  });

  it('is read, and takes no write before the next table', async () => {
    const { rig, machine, legs, restart } = await boot(['a', 'b'], 'hold');
    const written = () => legs.map((leg) => leg.read(DATA_AT, BLOCK.length).equals(BLOCK));
    await duringReload(rig, 'refresh m', () => Promise.all(['a', 'b'].map(rig.kill)));
    await Promise.all(['a', 'b'].map(rig.heal));
    await machine.start(WRITE);
    await restart();
    await machine.run('sleep 2; dd if=/dev/mapper/m of=/dev/null bs=4k count=1 iflag=direct');
    expect(written()).toEqual([false, false]);
    await rig.ctl('refresh m');
    await expect.poll(written, SLOW).toEqual([true, true]);
    await machine.powerCut();
  });
});
