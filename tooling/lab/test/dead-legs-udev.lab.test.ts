import { beforeAll, expect, it } from 'vitest';
import { writeBlock } from './legs-rig.js';
import { SERVER_WAIT, Server } from './server.js';
import { useLab } from './support.js';

/** Disks are pulled from a server with udev and LVM. */
const lab = useLab();
let server: Server<'a' | 'b' | 'log' | 'pv1' | 'pv2' | 'pv3' | 'pv4' | 'pv5'>;

const write = (device: string) => `${writeBlock(device)} conv=fsync`;

beforeAll(async () => {
  server = new Server(lab(), {
    a: '8M',
    b: '8M',
    log: '1M',
    pv1: '16M',
    pv2: '16M',
    pv3: '16M',
    pv4: '16M',
    pv5: '16M',
  });
  await server.boot();
});

it('a dead leg is dropped, and tables are reloaded, while udev handles no event', async () => {
  await server.run(`
    dmlogctl mirror create m --leg ${server.byId('a')} ${server.byId('b')} --log ${server.byId('log')}
    dmlogctl wait m; dmlogctl flush; udevadm settle; udevadm control --stop-exec-queue
    dmlogctl refresh m`);
  await server.pull('a');
  await server.run(write('/dev/mapper/m'));
  await server.until("journalctl -o cat -u singled | grep -q 'IS DEAD: m goes on'");
  // A dmsetup that waits for udev holds a cookie.
  expect(await server.output('dmsetup udevcookies | grep -c ^0x || true')).toBe('0');
  await server.run('udevadm control --start-exec-queue; udevadm settle');
  await server.plug('a');
  await server.until("dmsetup status m | grep -q ' 16/16 1 AA '");
  await server.run('dmlogctl mirror remove m');
});

it.for([
  { log: 'disk', pvs: ['pv1', 'pv2', 'pv3'] },
  { log: 'core', pvs: ['pv4', 'pv5'] },
] as const)('a mirror of LVM keeps its legs until LVM repairs it: $log log', async ({ log, pvs }) => {
  const [group, written] = [`vg${log}`, `/run/${log}-written`];
  const nodes = pvs.map((name) => server.node(name)).join(' ');
  // Without dmeventd, so that the scenario chooses the moment of the repair.
  const config = '--config activation/monitoring=0';
  await server.run(`
    vgcreate ${group} ${nodes}
    lvcreate -y ${config} --type mirror -m1 --mirrorlog ${log} -L4M -n lv ${group} ${nodes}
    until dmsetup status ${group}-lv | grep -Eq ' ([0-9]+)/\\1 '; do sleep 0.2; done
    dmlogctl mirror attach ${group}-lv; dmlogctl wait ${group}-lv; dmlogctl flush`);
  const table = await server.output(`dmsetup table ${group}-lv`);
  expect(table).toMatch(/ userspace .* handle_errors$/);
  const uuid = table.split(' ')[5];
  await server.pull(pvs[0]);
  await server.run(`(${write(`/dev/${group}/lv`)} && touch ${written}) >/dev/null 2>&1 &`);
  const said = () => server.output(`journalctl -o cat -u singled | grep ${uuid}`);
  await expect.poll(said, SERVER_WAIT).toMatch(/IS DEAD|a leg failed/);
  expect(await server.output(`dmsetup table ${group}-lv; test ! -e ${written}`)).toBe(table);
  await server.run(`lvconvert -y ${config} --repair --use-policies ${group}/lv`);
  await server.until(`test -e ${written}`);
  expect(await server.output(`dmsetup table ${group}-lv`)).toMatch(/ linear /);
});
