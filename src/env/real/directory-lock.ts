/**
 * Exclusive use of a data directory, guarded twice:
 *
 * - by a lock of the kernel on the directory (`kernel-lock.ts`), which ends with its holder and covers the whole machine;
 * - by a file `LOCK` that names the holder. Versions without the kernel's lock check only this file, and it is the only guard
 *   where the system has no such lock.
 *
 * The file is written under another name and then linked into place, so that it appears whole or not at all, and only one of two
 * processes succeeds. Its lines: process id; boot id and start time of the process; a unique name; `kernel` when its holder had
 * the kernel's lock too; `shared` when its holder serves other processes.
 *
 * A file with the mark `kernel` is stale for a process that has got the kernel's lock. Any other file is stale when its process
 * has ended, or when the process with that id is another one (ids are reused, in containers even at once): boot id and start time
 * tell them apart. A process that has ended but was not yet reaped by its parent counts as ended too: in containers that can take
 * long. Where `/proc` is missing only the id counts.
 *
 * Neither guard reaches beyond one machine: a directory shared over a network is not protected from other machines.
 */
import { randomBytes } from 'node:crypto';
import { linkSync, readdirSync, readFileSync, renameSync, rmSync, truncateSync } from 'node:fs';
import { QuoinError } from '../../base/errors.js';
import type { DirectoryLock } from '../env.js';
import { isDiskFull } from '../system-errors.js';
import { readBootId } from './boot-id.js';
import { diskError, systemCode } from './disk-errors.js';
import { lockByKernel } from './kernel-lock.js';
import { writeOwnedFile } from './permissions.js';

const LOCK_FILE = 'LOCK';
const ATTEMPTS = 16;
/** The fourth line of a file whose holder had the kernel's lock. */
const KERNEL_MARK = 'kernel';
/** The fifth line of a file whose holder serves other processes. */
const SHARED_MARK = 'shared';

/** Positions of fields in `/proc/PID/stat`, counted after the command name: state (field 3) and start time (field 22). */
const STATE = 0;
const START = 19;

function readProcessStat(pid: number): readonly string[] {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  // The command's name stands in parentheses and may contain spaces.
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
}

/** Returns the boot id and the start time of a process, or '' if the system does not report them. */
function readProcessStart(pid: number): string {
  try {
    return `${readBootId()}/${readProcessStat(pid)[START] ?? ''}`;
  } catch {
    return '';
  }
}

/** Returns whether the process is a zombie: it has exited, but its parent has not reaped it yet. */
function hasEnded(pid: number): boolean {
  try {
    // The first thread may end before the others, which may still be writing.
    return readProcessStat(pid)[STATE] === 'Z' && readdirSync(`/proc/${pid}/task`).length === 1;
  } catch {
    return false;
  }
}

function exists(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return systemCode(error) === 'EPERM';
  }
}

/** The live process that a lock file's text names, or undefined when the lock is stale. */
function liveHolder(text: string): number | undefined {
  const [first = '', start = ''] = text.split('\n');
  const pid = Number(first);
  if (!Number.isSafeInteger(pid) || pid <= 0 || !exists(pid) || hasEnded(pid)) return undefined;
  const actual = readProcessStart(pid);
  return start !== '' && actual !== '' && start !== actual ? undefined : pid;
}

function readIfExists(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return undefined;
    throw diskError(error, 'read', path);
  }
}

/** True when the link was made, false when the name is already used. */
function tryLink(from: string, to: string): boolean {
  try {
    linkSync(from, to);
    return true;
  } catch (error) {
    if (systemCode(error) === 'EEXIST') return false;
    throw diskError(error, 'lock', to);
  }
}

/** Moves a stale lock out of the way. Another process may do the same at the same time, so the moved file is checked again. */
function removeStale(path: string, text: string, aside: string): void {
  try {
    renameSync(path, aside);
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return;
    throw diskError(error, 'lock', path);
  }
  if (readIfExists(aside) !== text) tryLink(aside, path); // another process had just put a fresh lock there: put it back
  rmSync(aside, { force: true });
}

/**
 * Removes a stale lock under a second lock file. Without the kernel's lock, all processes of a shared directory get here at once,
 * and a third could take the name while `removeStale` has a fresh lock aside.
 */
function removeStaleExclusively(directory: string, text: string, own: string): void {
  const path = `${directory}/${LOCK_FILE}`;
  const guard = `${path}.takeover`;
  if (tryLink(own, guard)) {
    try {
      if (readIfExists(path) === text) removeStale(path, text, `${own}.stale`);
    } finally {
      rmSync(guard, { force: true });
    }
    return;
  }
  const found = readIfExists(guard);
  if (found === undefined) return;
  const holder = liveHolder(found);
  if (holder !== undefined) throw createInUseError(directory, holder);
  removeStale(guard, found, `${own}.stale`);
}

/** Puts the file that names this process into place. Throws DIRECTORY_IN_USE when a live process is named there. */
function takeLockFile(directory: string, hasKernelLock: boolean, mark?: typeof SHARED_MARK): DirectoryLock {
  const path = `${directory}/${LOCK_FILE}`;
  const own = `${path}.${randomBytes(8).toString('hex')}`;
  const lines = [process.pid, readProcessStart(process.pid), own, hasKernelLock ? KERNEL_MARK : '', mark];
  let text = `${lines.join('\n').trimEnd()}\n`;
  try {
    try {
      writeOwnedFile(own, text, { flag: 'wx' });
    } catch (error) {
      const reason = diskError(error, 'lock', directory);
      if (!hasKernelLock || !isDiskFull(reason)) throw reason;
      // An empty file needs no disk space, and all versions that know the kernel's lock check that lock first.
      text = '';
      truncateSync(own);
    }
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      if (tryLink(own, path)) {
        return {
          release: () => {
            if (readIfExists(path) === text) rmSync(path, { force: true });
          },
        };
      }
      const found = readIfExists(path);
      if (found === undefined) continue;
      const isStale = hasKernelLock && found.split('\n')[3] === KERNEL_MARK;
      const holder = isStale ? undefined : liveHolder(found);
      if (holder !== undefined) throw createInUseError(directory, holder);
      if (hasKernelLock) removeStale(path, found, `${own}.stale`);
      else removeStaleExclusively(directory, found, own);
    }
    throw new QuoinError(
      'DIRECTORY_IN_USE',
      `cannot lock ${directory}: other processes keep taking the lock`,
    );
  } finally {
    rmSync(own, { force: true });
  }
}

/**
 * The live process that uses a data directory. Undefined when there is none, or when it cannot be identified: process ids of
 * another PID namespace mean nothing here.
 */
export function findLockHolder(directory: string): number | undefined {
  return inspectLock(directory).holder;
}

export interface LockState {
  /** It differs for each holder. */
  readonly text: string;
  readonly holder: number | undefined;
  /** Whether a live holder keeps the directory to itself. */
  readonly isUnshared: boolean;
}

export function inspectLock(directory: string): LockState {
  const text = readIfExists(`${directory}/${LOCK_FILE}`) ?? '';
  const holder = liveHolder(text);
  return { text, holder, isUnshared: holder !== undefined && text.split('\n')[4] !== SHARED_MARK };
}

/** `holder` is undefined if the process that holds the lock cannot be identified. */
function createInUseError(directory: string, holder: number | undefined): QuoinError {
  if (holder === process.pid)
    return new QuoinError('DIRECTORY_IN_USE', `${directory} is already open in this process (id ${holder})`, {
      remedy:
        'Use the node or cluster that is running there, stop it first, or choose another directory. Threads can share a store if each calls open(directory, { shared: true }).',
    });
  const name =
    holder === undefined
      ? 'another process, which may run in another container'
      : `the process with id ${holder}`;
  return new QuoinError('DIRECTORY_IN_USE', `${directory} is in use by ${name}`);
}

/** Locks `directory`: no other process, and no other thread of this one, gets it before `release`. */
export function lockDirectory(directory: string, mark?: typeof SHARED_MARK): DirectoryLock {
  const kernelLock = lockByKernel(directory);
  if (kernelLock.state === 'taken') throw createInUseError(directory, findLockHolder(directory));
  if (kernelLock.state === 'unavailable')
    return { ...takeLockFile(directory, false, mark), weakness: kernelLock.reason };
  try {
    const file = takeLockFile(directory, true, mark);
    return {
      release: () => {
        try {
          file.release();
        } finally {
          kernelLock.release();
        }
      },
    };
  } catch (error) {
    kernelLock.release();
    throw error;
  }
}

/**
 * Frees the lock of a thread of this process that has died. To be called by the thread's starter after it has seen the thread
 * end; the lock of another process stays.
 */
export function freeLockOfDeadThread(directory: string): void {
  const path = `${directory}/${LOCK_FILE}`;
  const text = readIfExists(path);
  if (text?.startsWith(`${process.pid}\n${readProcessStart(process.pid)}\n`) === true)
    rmSync(path, { force: true });
}
