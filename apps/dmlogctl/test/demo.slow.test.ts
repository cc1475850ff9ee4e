import { Connection } from '@dmlog/control';
import { expect, it, onTestFinished } from 'vitest';
import { startDemo } from '../src/demo/demo-daemon.js';
import type { ModelledDisk } from '../src/demo/modelled-disk.js';
import { ModelledMachine } from '../src/demo/modelled-machine.js';

const BOUND = { timeout: 120_000 };
const REGIONS = 256;

it.each([
  { names: ['sda', 'sdb'], dead: 1 },
  { names: ['sda', 'sdb'], dead: 0 },
  { names: ['sda', 'sdb', 'sdc'], dead: 2 },
])(
  'the daemon of the demo drops leg $dead of $names, takes it back, and copies only what it lacks',
  async ({ names, dead }) => {
    const machine = new ModelledMachine();
    const writes: number[] = [];
    const demo = await startDemo('127.0.0.1:0', machine, async () => {
      const mirror = await machine.create('m', names, REGIONS, 'empty');
      return () => mirror.work(writes.splice(0));
    });
    onTestFinished(() => demo.close());
    const disk = machine.disks[dead] as ModelledDisk;
    const other = machine.disks.find((each) => each !== disk) as ModelledDisk;
    const connection = new Connection({ runtimeDir: demo.runtimeDir });
    const legStates = async () =>
      (await connection.status()).status.logs.map(
        ({ legs }) => legs?.find(({ name }) => name === disk.name)?.state,
      );

    disk.works = false;
    writes.push(3, 4, 100);
    await expect.poll(legStates, BOUND).toEqual(['missing']);
    const events: string[] = [];
    const watching = new AbortController();
    const watched = connection.watch(({ event }) => void events.push(event), watching.signal);
    await expect.poll(() => events, BOUND).toContain('present');
    writes.push(200);
    await expect.poll(() => other.regions[200], BOUND).toBeGreaterThan(0);
    expect(disk.regions).not.toEqual(other.regions);

    disk.works = true;
    await expect.poll(legStates, BOUND).toEqual(['complete']);
    expect(disk.regions).toEqual(other.regions);
    watching.abort();
    await watched;
    expect(events).not.toContain('out-of-sync');
    // Besides the four, the daemon has marked a few ahead of the sequential writes.
    expect(disk.copiedRegions).toBeGreaterThanOrEqual(4);
    expect(disk.copiedRegions).toBeLessThan(REGIONS / 8);
  },
  300_000,
);
