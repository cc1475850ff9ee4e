import { expect, it } from 'vitest';
import { persistentName } from '../src/persistent-names.js';

const DEV = '/nonexistent';
const lasting = (name: string) => persistentName(`${DEV}/disk/by-id/${name}`, '8:16', DEV);

it('a typed worldwide name lasts, and the uuid of a PV, which all legs share, does not', async () => {
  expect(await lasting('wwn-0x5000')).toBe(`${DEV}/disk/by-id/wwn-0x5000`);
  expect(await lasting('lvm-pv-uuid-abc')).toBeNull();
});
