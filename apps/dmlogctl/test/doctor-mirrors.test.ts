import fs from 'node:fs';
import path from 'node:path';
import { ClusterStatus, LogStatus } from '@dmlog/control';
import type { Dmsetup } from '@dmlog/device-mapper';
import { anchorCommand } from '@dmlog/device-mapper/internal';
import { labelOpenDisk, newMirrorLabel } from '@dmlog/mirrors/internal';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Finding } from '../src/commands/doctor.js';
import { LOG_PROBLEMS } from '../src/doctor/logs.js';
import { MACHINE_PROBLEMS } from '../src/doctor/mirrors.js';
import type { Environment } from '../src/index.js';
import { run, scratch } from './helpers/daemon.js';
import { CLUSTER, logStatus, serveStatus } from './helpers/status.js';

/** How a machine differs from one whose mirror `m` is well. */
interface State {
  readonly log?: Partial<LogStatus>;
  readonly cluster?: Partial<ClusterStatus>;
  /** All logs of the daemon. Null: no daemon runs. */
  readonly logs?: LogStatus[] | null;
  /** Parts of what dmsetup prints. */
  readonly legs?: string;
  readonly letters?: string;
  readonly kernelLog?: string;
  readonly attributes?: string;
  /** What it prints from the second question on. */
  readonly laterAttributes?: string;
  readonly dmsetup?: Dmsetup;
  readonly environment?: Partial<Environment>;
  /** Files below the roots of /sys and /proc. Declarations lie in `mirrors.d`. */
  readonly files?: Readonly<Record<string, string>>;
}

async function ask(command: string[], state: State) {
  const { legs = '8:0 0 8:16 0', letters = 'AA', kernelLog = '3 disk 8:32 A', attributes = 'L--w' } = state;
  const root = scratch();
  const files = {
    'module/dm_mirror/x': '',
    'module/dm_log_userspace/x': '',
    'block/dm-0/dm/name': 'm',
    'block/dm-0/size': '16384',
    ...state.files,
  };
  for (const [file, text] of Object.entries(files)) {
    fs.mkdirSync(path.dirname(`${root}/${file}`), { recursive: true });
    fs.writeFileSync(`${root}/${file}`, text);
    const [, disk] = /^devices\/(.+)\/stat$/.exec(file) ?? [];
    if (disk === undefined) continue;
    fs.mkdirSync(`${root}/dev/block`, { recursive: true });
    fs.symlinkSync(`../../devices/${disk}`, `${root}/dev/block/${disk}`);
  }
  const answers: Record<string, string> = {
    table: `m: 0 16384 mirror userspace 4 U disk 8:32 1024 2 ${legs} 1 handle_errors\n`,
    status: `m: 0 16384 mirror 2 ${legs.replace(/ 0\b/g, '')} 16/16 1 ${letters} ${kernelLog}\n`,
  };
  let looks = 0;
  const info = () => `${looks++ === 0 ? attributes : (state.laterAttributes ?? attributes)} m\n`;
  const cluster = state.cluster === undefined ? {} : { cluster: { ...CLUSTER, ...state.cluster } };
  const { logs = [logOfM({ ...cluster, ...state.log })] } = state;
  const socket = logs === null ? `${root}/no.sock` : await serveStatus(() => logs);
  const dmsetup: Dmsetup =
    state.dmsetup ?? (async ([verb = '']) => (verb === 'info' ? info() : (answers[verb] ?? '')));
  const environment = { dmsetup, procRoot: root, sysfsRoot: root, mirrorsDirectory: `${root}/mirrors.d` };
  return run(['--control-socket', socket, ...command], { ...environment, ...state.environment });
}

async function doctor(state: State): Promise<{ code: number; problems: Finding[] }> {
  const { code, out } = await ask(['doctor', '--json'], state);
  return { code, problems: JSON.parse(out).findings.filter(({ level }: Finding) => level === 'problem') };
}

const logOfM = (parts: Partial<LogStatus> = {}): LogStatus =>
  logStatus('U', { dmName: 'm', type: 'disk', logDevice: '8:32', deviceStatus: 'A', ...parts });

const SINCE = '2026-01-31T12:00:00.000Z';
const withSdb = (state: 'missing' | 'copying'): LogStatus['legs'] => [
  { name: 'sda', deviceNumber: '8:0', state: 'complete', staleSince: null },
  { name: 'sdb', deviceNumber: '8:16', state, staleSince: SINCE },
];
const [FIRST, SECOND] = CLUSTER.members as [ClusterStatus['members'][0], ClusterStatus['members'][0]];

const withFault = (role: string, kind: string, why: string): State => ({
  log: { deviceFaults: [{ role, kind, why, device: '8:16', name: 'sdb', since: SINCE }] },
});
const READS = { path: 'direct', legs: ['sda', 'sdb'], repairs: [] };
const withRepair = (repair: object): State => ({
  log: {
    reads: {
      ...READS,
      repairs: [{ leg: 'sda', isRunning: false, repairedSectors: 0, lostSectors: 0, ...repair }],
    },
  },
});
const HOT = { reads: READS, hot: { bytes: 0 } };
const withRoutes = (attributes: string): string =>
  `${attributes} m-dmlog-routes\nL--w m-dmlog-reads\nL--w m-dmlog-writes\nL--w`;
const DECLARED = 'legs = ["/dev/a", "/dev/b"]\n';
/** The files of sysfs for these disks. */
const disks = (...numbers: string[]): Record<string, string> =>
  Object.fromEntries(numbers.map((number) => [`devices/${number}/stat`, '0 0 0 0 0 0 0 0 0 0 0']));

type Code = keyof typeof LOG_PROBLEMS | keyof typeof MACHINE_PROBLEMS | 'declaration' | 'other';

/** For each code: the states that have this problem and no other, and what doctor says of each. */
const CASES: Record<Code, readonly (readonly [State, RegExp])[]> = {
  'no-daemon': [[{ logs: null }, /no log daemon is running.* writes to m wait/]],
  'no-dmsetup': [
    [{ dmsetup: () => Promise.reject(new Error('Permission denied')) }, /Permission denied.* as root/],
    [{ logs: [], dmsetup: () => Promise.reject(new Error('ENOENT')) }, /with dmsetup installed/],
  ],
  down: [
    [{ files: { 'mirrors.d/n.toml': DECLARED } }, /n is declared, and is down dmlogctl up n/],
    [{ files: { 'mirrors.d/m.toml': DECLARED, 'block/dm-0/size': '0' } }, /m is declared, and is down/],
  ],
  'half-made': [[{ attributes: 'L--w m-dmlog-writes\nL--w' }, /devices of m half made.* dmlogctl adjust m/]],
  'leg-repair': [
    [withRepair({ isRunning: true }), /leg sda of m \(U\) had a read error.* leg replace m/],
    [
      { log: { repairs: [{ leg: 'sdb', isRunning: true, repairedSectors: 0, lostSectors: 0 }] } },
      /leg sdb of m \(U\) had a read error/,
    ],
  ],
  'sectors-lost': [
    [
      withRepair({ isRunning: true, lostSectors: 8, firstLostSector: 64 }),
      /8 sectors .* starting at sector 64.* backup/,
    ],
    [
      { log: { lostBlocks: [{ sector: 64, sectors: 8 }] } },
      /has lost sectors 64 to 71.* recover m --forget-lost/,
    ],
  ],
  'read-path': [
    [{ log: { reads: { ...READS, failure: 'no memory' } } }, /cannot change the read path of m.*no memory/],
  ],
  'no-declarations': [[{ files: { 'mirrors.d': 'a file' } }, /not a directory/]],
  declaration: [[{ files: { 'mirrors.d/m.toml': 'legs = [' } }, /m\.toml.* correct the file/]],
  'leg-gone': [
    [withFault('leg', 'gone', 'sdb is offline'), /leg sdb \(8:16\) is gone: sdb is offline.* leg replace m/],
    // The daemon has not noticed yet, or is an older one.
    [{ files: disks('8:0', '8:32') }, /leg 8:16 is gone/],
  ],
  'log-gone': [
    [withFault('log', 'gone', 'sdb was removed'), /log device sdb.* mirror log m/],
    [{ files: disks('8:0', '8:16'), cluster: {} }, /log device 8:32 is gone.* on this node/],
  ],
  'leg-hangs': [[withFault('leg', 'hangs', 'b1 is suspended'), /hangs.*b1 is suspended.* disconnect it/]],
  'mirror-hangs': [[withFault('mirror', 'hangs', 'm completes no writes'), /I\/O to m \(U\) hangs/]],
  'log-hangs': [[withFault('log', 'hangs', 'sdb is blocked'), /log device sdb \(8:16\) hangs/]],
  'resync-stalled': [[{ log: { inSyncCount: 4, resyncStalledSeconds: 40 } }, /for 40 s.* recover m/]],
  'log-unknown': [[{ logs: [] }, /has the mirror m, and the daemon does not know its log/]],
  'not-fenced': [[{ cluster: { fencing: true, unfenced: [2] } }, /dmlogctl fenced 2/]],
  suspended: [
    [{ log: { state: 'suspended' }, attributes: 'L-sw' }, /dmsetup resume m/],
    [{ attributes: 'L-sw' }, /m \(U\) is suspended/],
    [{ log: HOT, attributes: withRoutes('L-sw') }, /dmsetup resume m-dmlog-routes/],
  ],
  'table-loaded': [
    [{ logs: [logOfM(), logOfM({ state: 'constructed' })], attributes: 'LI-w' }, /dmsetup clear m/],
    [{ attributes: 'LI-w' }, /loaded and not in use/],
  ],
  resuming: [[{ log: { state: 'resuming' } }, /is being resumed/]],
  'log-silent': [[{ kernelLog: 'userspace 1 COM_FAILURE' }, /no answer from its log/]],
  'leg-failed': ['AD', 'FA', 'AS', 'RA', 'AU'].map((letters) => [{ letters }, /recover m.* leg replace m/]),
  'leg-missing': [
    [{ log: { legs: withSdb('missing'), legFailures: 3, inSyncCount: 9 } }, /without sdb since/],
    [{ legs: '8:0 0 8:0 0' }, /names a leg twice/],
  ],
  'writes-failed': [[{ log: { legFailures: 2 } }, /2 regions could not be written/]],
  'copy-failed': [
    [
      { log: { legFailures: 1, inSyncCount: 9, copyFailure: 'no complete leg can read sectors 8 to 15' } },
      /has stopped: no complete leg can read sectors 8 to 15.* recover m/,
    ],
  ],
  'lost-writes': [
    [{ log: { needsTable: 'lost-writes', legFlushFailures: 1 } }, /may have lost writes.* recover m/],
    [{ log: { needsTable: 'lost-writes' }, cluster: {} }, /may have lost writes/],
  ],
  'flush-failed': [[{ log: { legFlushFailures: 1 } }, /1 flushes of the legs have failed.* refresh m/]],
  'first-leg': [[{ log: { needsTable: 'first-leg', notBelieved: 'sda is new' } }, /sda is new.* stop using/]],
  'state-lost': [[{ log: { needsTable: 'reconnected' } }, /has lost the state/]],
  resync: [
    [{ log: { inSyncCount: 4, recovering: 4 } }, /25.00 % in sync.* dmlogctl wait m/],
    [{ log: { inSyncCount: 0, notBelieved: 'sdb is new' }, cluster: {} }, /sdb is new/],
  ],
  rebuild: [
    [{ log: { legs: withSdb('copying'), inSyncCount: 8 } }, /4 MiB left to copy/],
    [{ log: { legs: withSdb('copying') } }, /not recorded as complete/],
  ],
  'log-failed': [
    [{ log: { deviceStatus: 'D', awaitsRepair: true } }, /has all data, and the witness/],
    [{ log: { deviceStatus: 'D' } }, /log device 8:32 of m \(U\) has failed/],
    [{ kernelLog: '3 disk 8:32 F' }, /refresh m/],
  ],
  'log-missing': [
    [{ log: { logDevice: null, failedLog: { device: 'sdc', since: SINCE } } }, /mirror log m/],
    [{ cluster: { logOutage: { state: 'agreeing', why: null } } }, /while the nodes agree/],
    [{ cluster: { logOutage: { state: 'memory', why: null } } }, /log is in memory/],
    [{ cluster: { logOutage: { state: 'held', why: 'node 2 is away' } } }, /node 2 is away/],
    [{ cluster: { logOutage: { state: 'noted', why: null } } }, /would still cause a full resync/],
  ],
  'log-copy-missing': [
    [
      {
        log: { logCopies: [{ id: '1', name: 'sdc', deviceNumber: '8:32', state: 'missing', since: SINCE }] },
      },
      /has had no copy of its log on log device sdc since.*mirror log m <new device>/s,
    ],
  ],
  'no-group': [[{ cluster: { nodeId: null, quorate: false, phase: 'none' } }, /corosync-cfgtool/]],
  'no-quorum': [[{ cluster: { quorate: false } }, /corosync-quorumtool/]],
  joining: [[{ cluster: { phase: 'joining' } }, /has not caught up/]],
  refused: [[{ cluster: { refusal: 'another length' } }, /another length/]],
  'node-absent': [
    [{ cluster: { members: [FIRST, { ...SECOND, presence: 'absent' }] } }, /clusterd on node 2/],
  ],
  'in-doubt': [
    [{ cluster: { staleCount: 2, needReload: [1, 2] } }, /2 regions in doubt.* nodes 1, 2/],
    [{ cluster: { givenUpCount: 1 } }, /1 regions in doubt/],
    [{ cluster: { needReload: [2] } }, /refresh m on nodes 2/],
  ],
  'legs-changing': [
    [{ cluster: { changesLegs: true } }, /is halted/],
    [{ cluster: { mirror: 'suspending' } }, /is halted/],
    [{ cluster: { hasUnverifiedTable: true } }, /not known to have the legs/],
  ],
  'io-waits': [[{ cluster: { legTrouble: 'this node cannot reach leg b' } }, /cannot reach leg b/]],
  other: [
    [{ log: { needsTable: 'a reason of a later daemon' } }, /in doubt/],
    [{ log: { state: 'frozen' } }, /frozen/],
  ],
};

describe('doctor', () => {
  it.each<State>([
    {},
    { log: { dirtyCount: 3, lazyCount: 3, notBelieved: 'it was copied since' } },
    { cluster: { fencing: false, legsOff: 'no WWID', waitingMessages: 2, vanished: [3] } },
    { files: { ...disks('8:0', '8:16', '8:32'), 'mirrors.d/n.toml': `${DECLARED}atBoot = false\n` } },
    { attributes: 'L--w m-dmlog-logs\nL--w' },
    // Extents are becoming hot.
    { log: HOT, attributes: withRoutes('LIsw'), laterAttributes: withRoutes('L--w') },
    // The daemon was away when a loaded table was dropped.
    { logs: [logOfM(), logOfM({ state: 'constructed' })] },
  ])('exits 0 where all is well: %j', async (state) => {
    expect(await doctor(state)).toEqual({ code: 0, problems: [] });
  });

  describe.each(Object.entries(CASES))('exits 1 with the problem %s', (code, cases) => {
    it.each(cases)('%j', async (state, words) => {
      const found = await doctor(state);
      expect(found).toMatchObject({ code: 1, problems: [{ code, advice: expect.stringMatching(/\w/) }] });
      expect(found.problems.map(({ what, advice }) => `${what} ${advice}`).join()).toMatch(words);
    });
  });

  it.each<[State, RegExp]>([
    [{}, /^note .*files on m are read a page at a time.*\n.*directReads = true/m],
    [
      { log: { reads: { ...READS, path: 'indirect', why: 'no quorum' } } },
      /^note .*page at a time.*: no quorum/m,
    ],
    [{ log: { reads: READS } }, /^(?!.*page at a time)/s],
    [
      { log: { reads: READS, hot: { bytes: 0, why: 'lazy clear is off' } } },
      /^note .*become hot: lazy clear/m,
    ],
  ])('notes slow reads and writes, and exits 0: %j', async (state, words) => {
    expect(await ask(['doctor'], state)).toMatchObject({ code: 0, out: expect.stringMatching(words) });
  });

  it.each([
    ['error', /not a mirror.*"0 16384 error".* dmsetup remove m && dmlogctl up m/],
    ['linear 8:0 0', /not a mirror/],
    ['mirror core 1 1024 2 8:0 0 8:16 0', /the kernel keeps its log.* mirror attach m/],
  ])('exits 1 if the device of a declared mirror has the target %s', async (target, words) => {
    const dmsetup: Dmsetup = async (args) => {
      const isOfOne = args.at(-1) === 'm';
      if (args[0] === 'info') return isOfOne ? 'L--w\n' : 'L--w m\n';
      return args[0] === 'table' ? `${isOfOne ? '' : 'm: '}0 16384 ${target}\n` : '';
    };
    const found = await doctor({ logs: [], dmsetup, files: { 'mirrors.d/m.toml': DECLARED } });
    expect(found).toMatchObject({ code: 1, problems: [{ code: 'not-as-declared' }] });
    expect(found.problems.map(({ what, advice }) => `${what} ${advice}`).join()).toMatch(words);
  });

  it('has a case and a row in the manual for each problem', () => {
    const codes = [...Object.keys(MACHINE_PROBLEMS), ...Object.keys(LOG_PROBLEMS), 'declaration', 'other'];
    expect(Object.keys(CASES).sort()).toEqual(codes.sort());
    const manual = fs.readFileSync(
      path.join(import.meta.dirname, '../../../docs/operating/doctor.md'),
      'utf8',
    );
    expect(codes.filter((code) => !new RegExp(`^\\| [^|]*\`${code}\``, 'm').test(manual))).toEqual([]);
  });

  it('judges each field of the status, unless that field cannot tell of trouble', () => {
    const states = Object.values(CASES).flatMap((cases) => cases.map(([state]) => state));
    const unjudged = (shape: object, judged: (object | undefined)[], harmless: string): string[] => {
      const known = [...judged.flatMap((fields) => Object.keys(fields ?? {})), ...harmless.split(/\s+/)];
      return Object.keys(shape).filter((field) => !known.includes(field));
    };
    const ofLogs = `uuid luid dmName type targetSectors regionSizeSectors regionCount dirtyCount lazyCount requests
      writes bytesWritten legFlushes lazyHits hot cluster`;
    const ofClusters = `ring position digest writer committed keepsImage waitingMessages joinSeconds
      snapshotSeconds vanished legsOff counters`;
    expect(
      unjudged(
        LogStatus.shape,
        states.map(({ log }) => log),
        ofLogs,
      ),
    ).toEqual([]);
    expect(
      unjudged(
        ClusterStatus.shape,
        states.map(({ cluster }) => cluster),
        ofClusters,
      ),
    ).toEqual([]);
  });
});

describe('doctor and the witness of a labelled mirror', () => {
  const [DEVICE, FILE, DELETED] = ['d'.repeat(32), 'f'.repeat(32), 'e'.repeat(32)];
  const SILENT = /^(?!.*witness)/s;

  function withFirstLeg(bytes: Buffer): State {
    const read = async (length: number, at = 0) => bytes.subarray(at, at + length);
    const [, name = '', , uuid = ''] = anchorCommand('m', 'c'.repeat(32));
    return {
      log: { reads: READS },
      files: { 'block/dm-1/dm/name': name, 'block/dm-1/dm/uuid': uuid },
      environment: { detachedReader: async () => ({ sizeBytes: bytes.length, blockBytes: 512, read }) },
    };
  }

  it.each([
    ['a file', null, null, FILE, 0, SILENT],
    ['a device', 'lab', DEVICE, DEVICE, 0, SILENT],
    ['a cluster that never had one', 'lab', null, null, 0, SILENT],
    ['a file in the place of a device', null, DEVICE, FILE, 0, /^note .*witness device of m is missing/m],
    ['a lost device', 'lab', DEVICE, null, 1, /lost its witness.*\n.*bring the witness device back/],
    ['a file that was deleted', null, null, DELETED, 1, /lost its witness.*\n.*dmlogctl up m/],
    ['a file that could not be written', null, null, null, 1, /lost its witness.*\n.*writable/],
  ])('%s', async (_, cluster, witnessDevice, witness, code, words) => {
    const { existsSync } = fs;
    const exists = vi.spyOn(fs, 'existsSync');
    exists.mockImplementation((file) =>
      /^\/etc\/dmlog\/witness\//.test(`${file}`) ? witness === FILE : existsSync(file),
    );
    onTestFinished(() => exists.mockRestore());
    const bytes = Buffer.alloc(65_536);
    const write = async (source: Uint8Array, at: number) => bytes.set(source, at);
    const disk = { name: 'sda', write, read: async () => {}, close: async () => {} };
    const layout = { dataOffsetSectors: 8192, lengthSectors: 16_384, regionSectors: 1024 };
    const label = newMirrorLabel('m', layout, ['a'.repeat(32), 'b'.repeat(32)], { witnessDevice, cluster });
    await labelOpenDisk(disk, 32_768, { ...label, witness }, null);
    expect(await ask(['doctor'], withFirstLeg(bytes))).toMatchObject({
      code,
      out: expect.stringMatching(words),
    });
  });

  it('a wiped label', async () => {
    const { problems } = await doctor(withFirstLeg(Buffer.alloc(65_536)));
    expect(problems).toMatchObject([{ what: 'the label of m on 8:0 cannot be read: it is gone' }]);
  });
});

describe('status', () => {
  it.each([[[]], [['--wide']]])('%j names a declared mirror that is down', async (flags) => {
    const files = { 'mirrors.d/n.toml': DECLARED, 'mirrors.d/o.toml': `${DECLARED}atBoot = false\n` };
    for (const state of [{ files }, { files, logs: [] }]) {
      const { out } = await ask(['status', ...flags], state);
      expect(out.match(/^.* is down\n.*dmlogctl up \w/gm)).toEqual([
        'n is declared, and is down\n  → dmlogctl up n',
      ]);
    }
  });

  it('shows a device that hangs as the health of its mirror, and says what to do', async () => {
    const state = withFault('leg', 'hangs', 'b1 is suspended');
    expect((await ask(['status', '--columns', 'health'], state)).out).toBe('HEALTH\nleg hangs\n');
    expect((await ask(['status'], state)).out).toMatch(/b1 is suspended\n +→ repair the device/);
  });
});

it.each([
  ['doctor', 1, /problem +the kernel does not report.*dmsetup has not answered/],
  ['status', 0, /^U +m +disk +live/m],
])('%s ends while dmsetup does not', async (command, code, words) => {
  onTestFinished(() => void vi.useRealTimers());
  const dmsetup = (): Promise<string> => {
    vi.useFakeTimers({ toFake: ['setTimeout'] });
    setImmediate(() => {
      vi.runOnlyPendingTimers();
      vi.useRealTimers();
    });
    return new Promise(() => {});
  };
  expect(await ask([command], { dmsetup })).toMatchObject({ code, out: expect.stringMatching(words) });
});
