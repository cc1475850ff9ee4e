import { expect, it } from 'vitest';
import { disk, mirrorTable } from '../src/index.js';
import { startSingled } from '../src/singled.js';
import { useLab } from './support.js';

const lab = useLab();
const ROUNDS = 40;

/** A replaced table can still raise the event of its first full sync count. The next table would take it for a failure. */
it('a table that is replaced at once makes no leg fail', async () => {
  const disks = { leg0: disk('16M'), leg1: disk('16M'), log: disk('64K') };
  const machine = await lab().boot({ disks });
  const singled = await startSingled(machine, { args: ['--log-level', 'info', '--lazy-clear-ms', '50'] });
  const table = (...syncMode: string[]): string =>
    mirrorTable({
      lengthSectors: 4096,
      log: { kind: 'userspace', uuid: 'm', type: 'disk', args: [machine.device('log'), 1024, ...syncMode] },
      legs: [machine.device('leg0'), machine.device('leg1')],
      features: ['handle_errors'],
    });
  await machine.dmCreate('m', table('nosync'));
  const writer = await machine.start(
    "sh -c 'while :; do dd if=/dev/urandom of=/dev/mapper/m bs=64k count=8 seek=$((n = (n + 8) % 24)) conv=fsync status=none; done'",
  );
  const reload = (...syncMode: string[]): string =>
    `dmsetup load m --table '${table(...syncMode)}' && dmsetup resume --noflush --nolockfs m`;
  for (let round = 0; round < ROUNDS; round++) {
    // The resync of the first table has to end during its suspend.
    await machine.run(`${reload('sync')} && sleep ${(round % 10) * 0.01} && ${reload()} && sleep 0.5`);
    expect(
      singled.lines().filter(({ msg }) => /LOST WRITES|IS DEAD/.test(String(msg))),
      `round ${round}`,
    ).toEqual([]);
  }
  writer.kill('SIGKILL', { group: true });
  await writer.exited;
  await machine.halt();
});
