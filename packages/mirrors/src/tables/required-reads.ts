import type { Declaration } from '../declarations/schema.js';
import type { MirrorEnvironment } from '../environment/environment.js';

/**
 * Gives a local labelled mirror direct reads, whatever it declares (rule: no read beside an uncopied write). On a
 * kernel that cannot provide them, the mirror still starts as declared.
 */
export async function withRequiredReads(
  declaration: Declaration,
  { dmsetup, error }: MirrorEnvironment,
): Promise<Declaration> {
  const { name, labelled, clustered, directWrites, directReads = directWrites } = declaration;
  if (labelled !== true || clustered === true || directReads === true) return declaration;
  // This also loads the module.
  const hasDelay = await dmsetup(['target-version', 'delay']).then(
    () => true,
    () => false,
  );
  if (!hasDelay) {
    error(
      `dmlogctl: the kernel lacks dm-delay, so reads of ${name} can return old data if legs fail in a rebuild. Install that module, then: dmlogctl adjust ${name}\n`,
    );
    return declaration;
  }
  if (declaration.directReads === false)
    error(
      `dmlogctl: ${name} is labelled, and needs direct reads: remove directReads = false from its declaration\n`,
    );
  return { ...declaration, directReads: true };
}
