/** Thrown values as text, and their causes. */

/** The system's error name (`EBUSY`) of a failed call, or '' where the failure is not the system's. */
export function systemCode(error: unknown): string {
  if (error instanceof Error && 'code' in error && typeof error.code === 'string') return error.code;
  return '';
}

/** One line about any thrown value. For a failed system call: the system's message and the path. */
export function errorText(error: unknown): string {
  const path = (error as { path?: unknown } | null)?.path;
  const plain = plainErrorText(error);
  return typeof path === 'string' && isSystemError(error) ? `${plain}: ${path}` : plain;
}

/** The same without the path, for a sentence that has it already. */
export function plainErrorText(error: unknown): string {
  if (!isSystemError(error)) return error instanceof Error ? error.message : String(error);
  if (error.code === 'EISDIR') return 'it is a directory';
  // `ENOENT: no such file or directory, open '/x'`
  return error.message.slice(error.code.length + 2).replace(/, [a-z]+( '.*)?$/s, '');
}

/** Node's errors of system calls have `code`, `syscall`, and the code again in the message. */
function isSystemError(error: unknown): error is Error & { code: string } {
  return error instanceof Error && 'syscall' in error && error.message.startsWith(`${systemCode(error)}: `);
}

const OWN_FAULTS: readonly string[] = [
  'EMFILE',
  'ENFILE',
  'ENOMEM',
  'EAGAIN',
  'EINTR',
  'EACCES',
  'EPERM',
  'ENOENT',
];

/** Whether this is an error of this process, and so no sign of a failed device. */
export const isOwnFault = (error: unknown): boolean => OWN_FAULTS.includes(systemCode(error));
