import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import Module from 'node:module';
import { loadBinding } from '@dmlog/connector';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import type { DeviceKey } from '../src/devices/mapper-control.js';
import { MapperEvents } from '../src/devices/mapper-events.js';
import { readAttributes } from '../src/devices/read-attributes.js';
import { loadMappingBinding } from '../src/state/binding.js';

const binding = loadMappingBinding();

it.each([loadBinding, loadMappingBinding])('$name needs the file system only once', (load) => {
  const first = load();
  const gone = vi.spyOn(Module.prototype, 'require').mockImplementation(() => expect.fail('searched again'));
  onTestFinished(() => gone.mockRestore());
  expect(load()).toBe(first);
});

describe('attributes that are read in one job', () => {
  it('are whole, however long their texts and paths are', async () => {
    const directory = scratchDirectory();
    const texts = [0, 1, 506, 507, 508, 5000].map((length) => 'x'.repeat(length));
    for (const [i, text] of texts.entries()) fs.writeFileSync(`${directory}/${i}`, `${text}\n`);
    const names = [...texts.keys(), `${'./'.repeat(300)}1`, 'absent', '1/below'];
    expect(await readAttributes(names.map((name) => `${directory}/${name}`))).toEqual([
      ...texts,
      'x',
      null,
      null,
    ]);
  });

  it('do not count as absent if they cannot be read', async () => {
    await expect(readAttributes([scratchDirectory()])).rejects.toMatchObject({ code: 'EISDIR' });
  });
});

describe('events of devices', () => {
  /** A pipe stands for /dev/mapper/control: it is readable from an event until the next arming. */
  function mapper() {
    const path = `${scratchDirectory()}/control`;
    execFileSync('mkfifo', [path]);
    const fd = fs.openSync(path, 'r+');
    const counts = new Map<DeviceKey, number>();
    const control = {
      device: vi.fn(async (key: DeviceKey) => ({ name: 'm', events: counts.get(key) ?? 0 })),
      armPoll: vi.fn(async () => {
        fs.writeSync(fd, 'x');
        fs.readSync(fd, Buffer.alloc(64));
        return fd;
      }),
    };
    const raise = (key: string): void => {
      counts.set(key, (counts.get(key) ?? 0) + 1);
      fs.writeSync(fd, 'x');
    };
    return { control, raise, events: new MapperEvents(control, binding.whenReadable) };
  }

  it('reach the watch of their device, until it ends', async () => {
    const { events, raise } = mapper();
    const heard: string[] = [];
    const endFirst = events.watch('1:1', () => heard.push('first'));
    events.watch('1:2', () => heard.push('second'));
    await expect.poll(() => heard.length).toBe(2);
    raise('1:1');
    await expect.poll(() => heard.slice(2)).toEqual(['first']);
    endFirst();
    raise('1:1');
    raise('1:2');
    await expect.poll(() => heard.slice(2)).toEqual(['first', 'second']);
  });

  it('are not missed while the descriptor is armed again', async () => {
    const { events, raise, control } = mapper();
    const onEvent = vi.fn();
    events.watch('1:1', onEvent);
    await expect.poll(() => onEvent).toHaveBeenCalledTimes(1);
    control.armPoll.mockImplementationOnce(async () => {
      await new Promise(setImmediate);
      raise('1:1');
      return control.armPoll();
    });
    raise('1:2');
    await expect.poll(() => onEvent).toHaveBeenCalledTimes(2);
  });

  it('cannot be awaited on a descriptor without poll, as of an old kernel', () => {
    const fd = fs.openSync('/dev/null', 'r');
    onTestFinished(() => fs.closeSync(fd));
    expect(() => binding.whenReadable(fd, () => {})).toThrow(expect.objectContaining({ code: 'EPERM' }));
  });
});
