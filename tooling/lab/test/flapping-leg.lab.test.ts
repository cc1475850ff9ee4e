import { expect, it } from 'vitest';
import { disk } from '../src/index.js';
import { type Disks, Rig, SLOW, writeBlock } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const CREATE = {
  bare: 'mirror create m --leg /dev/mapper/a /dev/mapper/b --log /dev/mapper/log --force --save',
  labelled: 'create m /dev/mapper/a /dev/mapper/b --force --witness /dev/mapper/log',
};

/** A labelled leg that is added gets a new id, and so its failures are forgotten. */
it.for([
  ['bare', 4],
  ['labelled', 2],
] as const)(
  'a flapping leg of a %s mirror waits with a message, whose command rebuilds it',
  async ([kind, failuresMax]) => {
    const disks: Disks = { a: disk('8M'), b: disk('8M'), c: disk('1M'), log: disk('1M') };
    disks.a.randomize(1);
    const rig = await Rig.boot(lab(), disks, ['a', 'b', 'log'], { modules: ['dm-flakey', 'dm-delay'] });
    await rig.ctl(CREATE[kind]);
    await rig.ctl('wait m');
    const waits = () =>
      rig.singled.lines().flatMap(({ msg }) => /has failed \d times.*/.exec(`${msg}`) ?? []);

    for (let failures = 1; failures <= failuresMax; failures++) {
      await rig.fail('b');
      await rig.machine.run(writeBlock());
      await rig.heal('b');
      await expect.poll(waits, SLOW).toHaveLength(failures - 1);
      if (failures > 1) await rig.ctl('leg add m /dev/mapper/b');
      await rig.becomes('a b in sync');
      await expect.poll(() => rig.isWhole(), SLOW).toBe(true);
    }
    const messages = [
      expect.stringMatching(/2 times: .* for 60 s.* dmlogctl leg add <mirror> <disk>$/),
      expect.stringMatching(/3 times: .* for 240 s.* dmlogctl leg add <mirror> <disk>$/),
      expect.stringMatching(/4 times: it is not taken back.* dmlogctl leg add <mirror> <disk>$/),
    ];
    expect(waits()).toEqual(messages.slice(0, failuresMax - 1));
  },
);
