/**
 * A lock on a directory that the kernel holds for an open descriptor and releases when the last copy of that descriptor is
 * closed, at the latest when the process ends. It belongs to the directory itself, so it works across PID, mount and network
 * namespaces and between the threads of one process, and it needs no file that could be removed.
 *
 * Node.js has no call for it. On Linux `flock(1)` (util-linux, BusyBox) takes the lock on a descriptor that it inherits: a lock
 * by flock(2) belongs to the open file description, which both processes share, and stays when the command has ended. macOS and
 * the BSDs take the same lock while opening.
 *
 * Windows can only open a file without sharing it. The system removes that file with its handle, so that no virus scanner or copying
 * tool finds it in an idle directory.
 */

import { spawnSync } from 'node:child_process';
import { closeSync, constants, openSync, statSync } from 'node:fs';
import { isError } from '../../../base/errors.js';
import { diskError, systemCode } from '../disk-errors.js';
import { retryWhileBusy } from './busy-files.js';
import { isWindows } from './system.js';

/** `O_EXLOCK` of the BSDs, which Node.js does not name. */
const EXCLUSIVE_LOCK = 0x20;
const PLATFORMS_THAT_LOCK_ON_OPENING: ReadonlySet<NodeJS.Platform> = new Set([
  'darwin',
  'freebsd',
  'openbsd',
]);
/** These are libuv's `UV_FS_O_EXLOCK` and `UV_FS_O_TEMPORARY` on Windows. */
const UNSHARED = 0x1000_0000;
const REMOVE_ON_CLOSE = 0x40;
/** Timeout for the `flock` command, so that the node still starts when a file server does not respond. */
const TIMEOUT_MS = 10_000;
/** The descriptor's number in the command that locks it. */
const INHERITED = 3;

export type KernelLock =
  | { readonly state: 'held'; release(): void }
  | { readonly state: 'taken' }
  /** The system or the file system does not support the lock. */
  | { readonly state: 'unavailable'; readonly reason: string };

function held(descriptor: number): KernelLock {
  let open = true;
  return {
    state: 'held',
    release: () => {
      if (open) closeSync(descriptor);
      open = false;
    },
  };
}

function lockWhileOpening(directory: string): KernelLock {
  try {
    return held(openSync(directory, constants.O_RDONLY | constants.O_NONBLOCK | EXCLUSIVE_LOCK));
  } catch (error) {
    const code = systemCode(error);
    if (code === 'EAGAIN' || code === 'EWOULDBLOCK') return { state: 'taken' };
    return { state: 'unavailable', reason: `the file system refuses the lock (${code})` };
  }
}

/** Runs `flock -n 3`. It exits with 1 and without output when the lock is taken; any other failure comes with an explanation. */
function runFlock(descriptor: number): 'held' | 'taken' | { readonly reason: string } {
  const { error, status, signal, stderr } = spawnSync('flock', ['-n', String(INHERITED)], {
    stdio: ['ignore', 'ignore', 'pipe', descriptor],
    // The command does not inherit settings that are meant for the node, such as preloaded libraries.
    env: { PATH: process.env.PATH ?? '/usr/bin:/bin', LC_ALL: 'C' },
    timeout: TIMEOUT_MS,
    encoding: 'utf8',
  });
  if (error !== undefined) {
    const code = systemCode(error);
    if (code === 'ENOENT') return { reason: 'the command flock (Debian: util-linux) is not installed' };
    return { reason: `the command flock failed (${code === '' ? error.message : code})` };
  }
  if (status === 0) return 'held';
  const explanation = stderr.trim();
  if (status === 1 && explanation === '') return 'taken';
  return {
    reason: `the command flock failed (${explanation === '' ? (signal ?? `exit code ${status}`) : explanation})`,
  };
}

function lockByCommand(directory: string): KernelLock {
  let descriptor: number;
  try {
    descriptor = openSync(directory, 'r');
  } catch (error) {
    throw diskError(error, 'lock', directory);
  }
  let keeps = false;
  try {
    const outcome = runFlock(descriptor);
    keeps = outcome === 'held';
    if (outcome === 'held') return held(descriptor);
    if (outcome === 'taken') return { state: 'taken' };
    return { state: 'unavailable', reason: outcome.reason };
  } catch (error) {
    // Node.js's permission model refuses child processes.
    const reason = isError(error) ? error.message : String(error);
    return { state: 'unavailable', reason: `the command flock cannot be run (${reason})` };
  } finally {
    if (!keeps) closeSync(descriptor);
  }
}

/** All versions ignore names that begin with `LOCK`. */
function getUnsharedPath(path: string): string {
  return statSync(path, { throwIfNoEntry: false })?.isFile() === true ? `${path}.held` : `${path}/LOCK.held`;
}

/** A scanner lets others read its file, and a holder does not. */
function isUnshared(file: string): boolean {
  try {
    closeSync(openSync(file, 'r'));
    return false;
  } catch (error) {
    return systemCode(error) === 'EBUSY';
  }
}

/** Returns whether the system proves that no process has a file open. Only Windows can, by opening it without sharing. */
export function isProvedClosed(file: string): boolean {
  if (!isWindows()) return false;
  try {
    closeSync(openSync(file, constants.O_RDONLY | UNSHARED));
    return true;
  } catch {
    return false;
  }
}

function lockByUnsharedFile(path: string): KernelLock {
  const attempt = (): KernelLock => {
    const file = getUnsharedPath(path);
    if (isUnshared(file)) return { state: 'taken' };
    return held(openSync(file, constants.O_RDWR | constants.O_CREAT | UNSHARED | REMOVE_ON_CLOSE));
  };
  try {
    return retryWhileBusy(attempt);
  } catch (error) {
    throw diskError(error, 'lock', path);
  }
}

/** Returns whether the lock covers every path to a directory. Elsewhere a mount may give it to both of its sides. */
export const isKernelLockConclusive = (): boolean => isWindows();

/** Takes the lock on an existing directory or file without waiting for its holder. */
export function lockByKernel(directory: string): KernelLock {
  if (isWindows()) return lockByUnsharedFile(directory);
  return PLATFORMS_THAT_LOCK_ON_OPENING.has(process.platform)
    ? lockWhileOpening(directory)
    : lockByCommand(directory);
}

/** Returns whether a process has the lock of a directory or file. If none has, this call may hold it for a moment. */
export function isLockedByKernel(path: string): boolean {
  if (isWindows()) return isUnshared(getUnsharedPath(path));
  const lock = lockByKernel(path);
  if (lock.state === 'held') lock.release();
  return lock.state === 'taken';
}
