/** In the place of the daemon's `device/blkid.ts`. Simulated disks hold raw blocks, and no file system. */
export async function signatureOf(): Promise<string> {
  return '';
}
