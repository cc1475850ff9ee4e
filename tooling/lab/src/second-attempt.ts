import { LabError, type LabErrorCode } from './errors.js';

/** The suite's reporter lists lines that begin with this in its summary. */
const TOLD = 'the rig failed and is tried again: ';

/**
 * Runs `attempt`, and once more if it fails with `code`. Only for steps of the rig in which nothing of the
 * product has run yet, so that a second attempt cannot hide a fault of the product.
 */
export async function withSecondAttempt<T>(
  code: Extract<LabErrorCode, 'ERR_LAB_BOOT' | 'ERR_LAB_DOWNLOAD'>,
  attempt: () => Promise<T>,
): Promise<T> {
  try {
    return await attempt();
  } catch (error) {
    if (!(error instanceof LabError) || error.code !== code) throw error;
    console.error(`${TOLD}${code}: ${error.message}`);
    return attempt();
  }
}
