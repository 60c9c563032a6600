/** The meaning of LMDB's error numbers: its own (lmdb.h) are negative, those from the system are positive. */
import { type ErrorCode, QuoinError } from '../../base/errors.js';
import { findSystemError } from '../../env/system-errors.js';

const MEANINGS: ReadonlyMap<number, readonly [ErrorCode, string]> = new Map([
  [-30796, ['CHECKPOINT_DAMAGED', 'a page of the data file is damaged']],
  [-30797, ['CHECKPOINT_DAMAGED', 'a page of the data file is missing']],
  [-30795, ['CHECKPOINT_DAMAGED', 'the data file was found damaged earlier']],
  // Internal errors of LMDB that only damaged pages can cause during a write.
  [-30798, ['CHECKPOINT_DAMAGED', 'the data file lacks pages that it refers to']],
  [-30787, ['CHECKPOINT_DAMAGED', 'the trees of the data file are too deep']],
  [-30786, ['CHECKPOINT_DAMAGED', 'a page of the data file has less free space than it claims']],
  [-30782, ['CHECKPOINT_DAMAGED', 'the data file was found damaged while it was written to']],
  [-30779, ['CHECKPOINT_DAMAGED', 'the pages of the data file contradict each other']],
  [-30793, ['FOREIGN_DIRECTORY', 'the data file is not one of LMDB']],
  [-30794, ['FOREIGN_DIRECTORY', 'the data file is of another version of LMDB']],
  [-30792, ['DISK_FULL', 'the address space for the data file cannot grow']],
]);

/** Returns whether LMDB has thrown the error. The codes of Quoin and of Node.js are strings. */
export function isLmdbError(error: unknown): boolean {
  return error instanceof Error && 'code' in error && typeof error.code === 'number';
}

/** Converts a caught error to a `QuoinError`. `otherwise` is the code to use if the error number has no known meaning. */
export function lmdbError(error: unknown, doing: string, otherwise: ErrorCode): QuoinError {
  if (error instanceof QuoinError) return error;
  const code = error instanceof Error && 'code' in error ? error.code : undefined;
  const meaning = typeof code === 'number' ? MEANINGS.get(code) : undefined;
  if (meaning !== undefined) return new QuoinError(meaning[0], `${doing}: ${meaning[1]}`, { cause: error });
  const found = findSystemError(error);
  // LMDB does not say whether a sync has failed.
  if (found?.name === 'EIO' && isLmdbError(error))
    return new QuoinError('SYNC_FAILED', `${doing}: the disk failed to read or write`, { cause: error });
  // LMDB names this step only in its message. A full disk keeps its own code, since it passes.
  if (error instanceof Error && error.message.includes('setup locks') && found?.name !== 'ENOSPC')
    return new QuoinError('NOT_SUPPORTED', `${doing}: the system refuses LMDB's locks (${error.message})`, {
      cause: error,
      remedy:
        'Use a local disk. NFS needs its lock service, and a sandbox of macOS must allow System V semaphores.',
    });
  const reason = found?.reason ?? (error instanceof Error ? error.message : String(error));
  return new QuoinError(found?.code ?? otherwise, `${doing}: ${reason}`, { cause: error });
}

/** The error of a failed commit does not name the cause, which is in a promise that it carries. */
export async function resolveCause(error: unknown): Promise<unknown> {
  if (!(error instanceof Error) || !('commitError' in error)) return error;
  try {
    await error.commitError;
    return error;
  } catch (cause) {
    return cause;
  }
}
