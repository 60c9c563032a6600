/** A marker file by which a node that stopped because of damaged files informs its next start. */
import { QuoinError } from '../base/errors.js';

/** Name of the file in the data directory. If it exists, the next start rebuilds the store. */
export const DAMAGED_STORE_FILE = 'store.damaged';

/** Returns whether the error is damage that the next start repairs. */
export function isStoreDamage(error: unknown): boolean {
  return error instanceof QuoinError && error.code === 'CHECKPOINT_DAMAGED';
}

/** Like `isStoreDamage`, for all files that a start can repair. If it cannot repair the log, it refuses to start. */
export function isRepairable(error: unknown): boolean {
  return isStoreDamage(error) || (error instanceof QuoinError && error.code === 'LOG_DAMAGED');
}
