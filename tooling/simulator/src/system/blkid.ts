/** In the place of block-device's `blkid.ts`. Simulated disks hold raw blocks, and no file system. */
export async function signatureOf(): Promise<string> {
  return '';
}
