import { expect, onTestFailed } from 'vitest';
import { disk, type Lab } from '../src/index.js';
import { BLOCK_BYTES } from './block-writer.js';
import { FINE_GRAINED, LabelledRig } from './labelled-rig.js';

export const MIB = 1 << 20;

export async function bootTwoLegs(lab: Lab, size = '16M') {
  const [a, b] = [disk(size), disk(size)];
  const rig = await LabelledRig.boot(lab, { a, b }, FINE_GRAINED);
  onTestFailed(() => console.log(rig.daemon.process.output().slice(-6000)));
  await rig.wrap('a', 'b');
  await rig.ctl('create m /dev/mapper/a /dev/mapper/b');
  return { a, b, rig, machine: rig.machine };
}

export const writeCommand = (mib: number): string =>
  `dd if=/dev/urandom of=/dev/mapper/m bs=${BLOCK_BYTES} count=1 seek=${(mib * MIB) / BLOCK_BYTES} oflag=direct`;

/** Writes one block, and returns whether it was acknowledged. */
export async function writeAt({ machine }: LabelledRig, mib: number): Promise<boolean> {
  return (await machine.run(writeCommand(mib), { check: false })).code === 0;
}

export async function dropSecondLeg(rig: LabelledRig): Promise<void> {
  await rig.kill('b');
  expect(await writeAt(rig, 0)).toBe(true);
  await rig.becomes('complete', 'missing');
}

export async function writtenRegions(rig: LabelledRig): Promise<number> {
  return JSON.parse((await rig.ctl('examine /dev/mapper/a --json')).stdout).writtenRegions;
}
