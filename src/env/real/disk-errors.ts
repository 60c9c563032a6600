/** Turns errors of the file system into Quoin's errors, which name path and cause. */
import { isError, QuoinError } from '../../base/errors.js';
import { findSystemError, SyncError } from '../system-errors.js';

/** The system's error code ('ENOENT', ...), or '' when the error has none. */
export function systemCode(error: unknown): string {
  if (typeof error !== 'object' || error === null || !('code' in error)) return '';
  return typeof error.code === 'string' ? error.code : '';
}

/** The Quoin error for a failed `action` ('read', 'write', ...) on `path`. */
export function diskError(error: unknown, action: string, path: string): QuoinError {
  if (error instanceof QuoinError) return error;
  const found = findSystemError(error);
  const reason = found?.reason ?? (isError(error) ? error.message : String(error));
  const name = found?.name ?? systemCode(error);
  const code = found?.code ?? 'DISK_FAILED';
  const suffix = code === 'DISK_FULL' || name === '' ? '' : ` (${name})`;
  const Failure = action === 'sync' || action === 'sync directory' ? SyncError : QuoinError;
  return new Failure(code, `cannot ${action} ${path}: ${reason}${suffix}`, { cause: error });
}
