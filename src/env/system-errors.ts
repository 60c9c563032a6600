/**
 * Classifies the operating system's errors for file operations. Each library reports them differently: Node.js by name, or by
 * number where it has no name (EDQUOT); LMDB by number; RocksDB with the system's message.
 */
import { type ErrorCode, isError, QuoinError } from '../base/errors.js';
import { listNativeErrorNumbers } from './real/platform/system.js';

export interface SystemError {
  readonly name: string;
  /**
   * The errno values. Linux and macOS share most of them; where they differ, the other system does not use that value for a file
   * error.
   */
  readonly numbers: readonly number[];
  readonly code: Extract<ErrorCode, 'DISK_FULL' | 'DISK_FAILED'>;
  readonly reason: string;
  /** The system's own message, for libraries that pass on nothing else. */
  readonly text?: RegExp;
  /** The operation may succeed later, once an operator has freed space or restored permissions. */
  readonly isTransient?: true;
}

const SYSTEM_ERRORS: readonly SystemError[] = [
  {
    name: 'ENOSPC',
    numbers: [28],
    code: 'DISK_FULL',
    reason: 'no space left',
    text: /no space left/i,
    isTransient: true,
  },
  {
    name: 'EDQUOT',
    numbers: [122, 69],
    code: 'DISK_FULL',
    reason: 'the disk quota is used up',
    text: /dis[ck] quota exceeded/i,
    isTransient: true,
  },
  {
    name: 'EFBIG',
    numbers: [27],
    code: 'DISK_FULL',
    reason: 'the file has reached the greatest size that the system allows',
    text: /file too large/i,
    isTransient: true,
  },
  {
    name: 'EROFS',
    numbers: [30],
    code: 'DISK_FAILED',
    reason: 'the file system is read-only',
    isTransient: true,
  },
  { name: 'EACCES', numbers: [13], code: 'DISK_FAILED', reason: 'permission denied', isTransient: true },
  { name: 'EPERM', numbers: [1], code: 'DISK_FAILED', reason: 'permission denied', isTransient: true },
  { name: 'EBUSY', numbers: [16], code: 'DISK_FAILED', reason: 'it is in use', isTransient: true },
  {
    name: 'EIO',
    numbers: [5],
    code: 'DISK_FAILED',
    reason: 'the device reports an input/output error',
  },
  { name: 'ENOENT', numbers: [2], code: 'DISK_FAILED', reason: 'no such file or directory' },
  { name: 'ENOTDIR', numbers: [20], code: 'DISK_FAILED', reason: 'a part of the path is not a directory' },
  { name: 'EISDIR', numbers: [21], code: 'DISK_FAILED', reason: 'it is a directory' },
  { name: 'EEXIST', numbers: [17], code: 'DISK_FAILED', reason: 'it exists already and is something else' },
  {
    name: 'EMFILE',
    numbers: [24],
    code: 'DISK_FAILED',
    reason: 'too many open files',
    text: /too many open files|\bE[MN]FILE\b/i,
  },
  { name: 'ENFILE', numbers: [23], code: 'DISK_FAILED', reason: 'too many open files' },
];

/** The entry for an error of Node.js's file functions or of LMDB; undefined when the table has none. */
export function findSystemError(error: unknown): SystemError | undefined {
  if (!isError(error)) return undefined;
  const code = 'code' in error ? error.code : undefined;
  // Node.js negates the number.
  const number = 'errno' in error && typeof error.errno === 'number' ? -error.errno : code;
  return SYSTEM_ERRORS.find(
    ({ name, numbers }) =>
      name === code || (typeof number === 'number' && listNativeErrorNumbers(name, numbers).includes(number)),
  );
}

/** The entry for the message of a library that passes on neither name nor number. */
export function findSystemErrorByText(message: string): SystemError | undefined {
  return SYSTEM_ERRORS.find(({ text }) => text?.test(message));
}

/**
 * The entry for an error or the nearest of its causes. Only the last cause is read as text, and only if it is a foreign one: RocksDB, and
 * Node.js for a thread that cannot start, pass on nothing else.
 */
export function findRootSystemError(error: unknown): SystemError | undefined {
  if (!isError(error)) return undefined;
  const found = findSystemError(error);
  if (found !== undefined || error.cause !== undefined) return found ?? findRootSystemError(error.cause);
  return error instanceof QuoinError ? undefined : findSystemErrorByText(error.message);
}

/** The failure of a sync, which may have any code. */
export class SyncError extends QuoinError {}

/**
 * Returns whether the failed write may be retried later. Does not apply to reads, nor to a sync: it is unknown which data a
 * failed sync has dropped.
 */
export function isTransientDiskError(error: unknown): error is QuoinError {
  if (!(error instanceof QuoinError)) return false;
  // A retry would find its new directory in place, and skip the sync of that name.
  if (isOutOfDescriptors(error)) return !(error instanceof SyncError);
  return (
    error.code === 'DISK_FULL' ||
    (error.code === 'DISK_FAILED' && findSystemError(error.cause)?.isTransient === true)
  );
}

export function isOutOfDescriptors(error: unknown): boolean {
  const name = error instanceof QuoinError ? findSystemError(error.cause)?.name : undefined;
  return name === 'EMFILE' || name === 'ENFILE';
}

export function isDiskFull(error: unknown): error is QuoinError {
  return error instanceof QuoinError && error.code === 'DISK_FULL';
}

/** Returns whether the system has rejected a read for a reason that says nothing about the file's bytes, such as its permissions. */
export function isAccessError(error: unknown): boolean {
  const found = error instanceof QuoinError ? findSystemError(error.cause) : undefined;
  return found !== undefined && found.name !== 'EIO';
}
