/** The labels and the copies of the log on modelled disks. */

import type { NamedLeg } from '@dmlog/block-device/internal';
import type { LabelledDisks } from '@dmlog/daemon/internal';
import {
  firstLog,
  labelOfOpenDisk,
  labelOpenDisk,
  newId,
  newMirrorLabel,
  newTag,
} from '@dmlog/mirrors/internal';
import { DATA_OFFSET_SECTORS, ModelledDisk, REGION_SECTORS } from './modelled-disk.js';

/** Labels the disks, as `dmlogctl create` does. `unequal`: only the first has data. */
export async function labelDisks(
  name: string,
  disks: readonly ModelledDisk[],
  regionCount: number,
  state: 'empty' | 'unequal',
): Promise<{ readonly mirror: string; readonly disks: LabelledDisks }> {
  const lengthSectors = regionCount * REGION_SECTORS;
  const layout = { dataOffsetSectors: DATA_OFFSET_SECTORS, lengthSectors, regionSectors: REGION_SECTORS };
  const ids = disks.map(({ id }) => id);
  const label = newMirrorLabel(name, layout, ids, { witnessDevice: null, cluster: null });
  const log = firstLog(
    layout,
    disks.map(({ id, name }) => ({ identity: id, name })),
    state,
  );
  for (const { head, id } of disks)
    await labelOpenDisk(head, DATA_OFFSET_SECTORS + lengthSectors, { ...label, leg: id }, log);
  const at = (number: string | null) => disks.find(({ deviceNumber }) => deviceNumber === number);
  const working = (id: string) => disks.find((disk) => disk.id === id && disk.works);
  const machine = newId();
  const witness = new ModelledDisk('witness', 0, 0).head;
  const finder: LabelledDisks['finder'] = {
    probe: async (number) => at(number)?.facts ?? standIn(number),
    find: async (id) => working(id)?.deviceNumber ?? null,
    read: async (number) => {
      const disk = at(number);
      const reading = disk && (await labelOfOpenDisk(disk.head).catch(() => null));
      return reading?.kind === 'label' ? reading.label : null;
    },
    labelOf: (leg) => ({ ...label, leg }),
  };
  const access: LabelledDisks['access'] = (mirror, { legs }) => ({
    ...{ mirror, machine, newTag },
    openLegs: async () => (await legs()).flatMap((number) => at(number)?.head ?? []),
    open: async (id) => working(id)?.head ?? null,
    openFile: async () => witness,
    allocate: (bytes) => new Uint8Array(bytes),
  });
  return { mirror: label.mirror, disks: { finder, access } };
}

export const standIn = (deviceNumber: string): NamedLeg => ({
  ...{ name: '', deviceNumber },
  ...{ identity: null, sequence: null, isStandIn: true },
});
