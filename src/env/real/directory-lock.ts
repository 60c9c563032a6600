/**
 * Exclusive use of a data directory, guarded twice:
 *
 * - by a lock of the kernel on the directory (`kernel-lock.ts`), which ends with its holder and covers the whole machine;
 * - by a file `LOCK` that names the holder, which renews it (`locking/held-lock.ts`). It is the only guard where the system has no
 *   such lock, or where a mount does not share it, as between Docker Desktop and its host.
 *
 * The file is written under another name and then linked into place, so that it appears whole or not at all, and only one of two
 * processes succeeds. Without hard links it is created in place, and is empty for a moment.
 *
 * Invariant: a file is replaced only if its holder is proved dead (`locking/lock-file.ts`), or has not renewed it during a watch.
 * The watch compares the file with itself, because the holder's clock may differ.
 */
import { randomBytes } from 'node:crypto';
import { closeSync, fstatSync, linkSync, openSync, statSync, truncateSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { QuoinError } from '../../base/errors.js';
import type { DirectoryLock, LockUse } from '../env.js';
import { isDiskFull } from '../system-errors.js';
import { diskError, systemCode } from './disk-errors.js';
import {
  findLockLoss,
  type HeldLockFile,
  isTakeover,
  RENEWAL_INTERVAL_MS,
  startRenewing,
} from './locking/held-lock.js';
import {
  findHeldFile,
  findLiveHolder,
  formatLock,
  isLockFileOpen,
  isMissingPath,
  judgeLock,
  LOCK_FILE,
  type LockRecord,
  readLock,
} from './locking/lock-file.js';
import { writeOwnedFile } from './permissions.js';
import {
  blockThread,
  readWholeFile,
  removeOpenFile,
  removePath,
  renamePath,
  retryWhileBusy,
} from './platform/busy-files.js';
import { isKernelLockConclusive, isLockedByKernel, lockByKernel } from './platform/kernel-lock.js';
import { readProcessStart } from './platform/processes.js';

const TAKEOVER_FILE = `${LOCK_FILE}.takeover`;
const ATTEMPTS = 16;
const WATCH_POLL_MS = 50;
/** The watch counts polls, so that a time in which the whole machine was suspended does not shorten it. */
const WATCH_POLLS = (16 * RENEWAL_INTERVAL_MS) / WATCH_POLL_MS;
/** A node writes this file after each sync of its log. It is the only sign of life of a holder that does not renew. */
const LOG_END_FILE = 'log.end';

/** Work that yields whenever it has to wait for `WATCH_POLL_MS`. */
type Waiting<T> = Generator<undefined, T>;

export interface TakenLock extends DirectoryLock {
  readonly held: HeldLockFile;
}

/** Returns false if the name is already used. Makes a copy where a link is refused, as by exFAT, whose error differs between systems. */
function tryLink(from: string, to: string): boolean {
  try {
    try {
      linkSync(from, to);
    } catch (error) {
      if (systemCode(error) === 'EEXIST') return false;
      writeOwnedFile(to, readWholeFile(from).toString(), { flag: 'wx' });
    }
    return true;
  } catch (error) {
    if (systemCode(error) === 'EEXIST') return false;
    throw diskError(error, 'lock', to);
  }
}

/** Moves a stale lock out of the way. Another process may do the same at the same time, so the moved file is checked again. */
function removeStale(path: string, text: string, aside: string): void {
  try {
    renamePath(path, aside);
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return;
    throw diskError(error, 'lock', path);
  }
  if (readLock(aside)?.text !== text) tryLink(aside, path); // another process had just put a fresh lock there: put it back
  removePath(aside);
}

/**
 * Removes a stale lock under a second lock file. Unless they share the kernel's lock, several processes get here at once, and a
 * third could take the name while `removeStale` has a fresh lock aside.
 */
function removeStaleExclusively(directory: string, text: string, own: string): void {
  const path = `${directory}/${LOCK_FILE}`;
  const guard = `${directory}/${TAKEOVER_FILE}`;
  if (tryLink(own, guard)) {
    try {
      if (readLock(path)?.text === text) removeStale(path, text, `${own}.stale`);
    } finally {
      removePath(guard);
    }
  }
}

const createDraftName = (): string => `${LOCK_FILE}.${randomBytes(8).toString('hex')}`;

/** The file may be incomplete, or belong to a terminated thread of this process. Only waiting tells. */
const isTakeoverUndecided = (record: LockRecord): boolean =>
  record.text === '' || (record.isRenewed && findLiveHolder(record) === process.pid);

/** Removes the second lock file of a process that has died during a takeover. Throws DIRECTORY_IN_USE if it lives. */
function* removeAbandonedTakeover(directory: string, hasKernelLock: boolean): Waiting<void> {
  const guard = `${directory}/${TAKEOVER_FILE}`;
  let found = readLock(guard);
  for (let poll = 0; found !== undefined && isTakeoverUndecided(found) && poll < WATCH_POLLS; poll++) {
    yield;
    found = readLock(guard);
  }
  if (found === undefined) return;
  const isProvedDead = hasKernelLock && found.hasKernelLock && isKernelLockConclusive();
  const holder = isProvedDead || isTakeoverUndecided(found) ? undefined : findLiveHolder(found);
  if (holder !== undefined) throw createInUseError(directory, holder);
  removeStale(guard, found.text, `${directory}/${createDraftName()}.stale`);
}

/** Returns '' for a missing file. Opening it makes a network file system ask its server instead of its cache. */
function readChangeTimes(path: string): string {
  let descriptor: number | undefined;
  try {
    descriptor = retryWhileBusy(() => openSync(path, 'r'));
    const { ctimeNs, mtimeNs } = fstatSync(descriptor, { bigint: true });
    return `${ctimeNs} ${mtimeNs}`;
  } catch (error) {
    if (isMissingPath(error)) return '';
    throw diskError(error, 'look at', path);
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

function* watchLock(directory: string, record: LockRecord): Waiting<'stale' | 'held' | 'replaced'> {
  const path = `${directory}/${LOCK_FILE}`;
  const paths = record.isRenewed ? [path] : [path, `${directory}/${LOG_END_FILE}`];
  const before = paths.map(readChangeTimes).join();
  for (let poll = 0; poll < WATCH_POLLS; poll++) {
    yield;
    const isChanged = paths.map(readChangeTimes).join() !== before;
    if (readLock(path)?.text !== record.text) return 'replaced';
    if (isChanged) return 'held';
  }
  return 'stale';
}

/** Puts the file that names this process into place, instead of a stale one. Returns its text, or undefined if the name is used. */
function placeLockFile(
  directory: string,
  hasKernelLock: boolean,
  use: LockUse | undefined,
  stale: LockRecord | undefined,
): string | undefined {
  const name = createDraftName();
  const own = `${directory}/${name}`;
  let text = formatLock(name, hasKernelLock, use);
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
    if (stale !== undefined) removeStaleExclusively(directory, stale.text, own);
    return tryLink(own, `${directory}/${LOCK_FILE}`) ? text : undefined;
  } finally {
    removePath(own);
  }
}

/** Returns the text of the new file. Throws DIRECTORY_IN_USE. */
function* takeLockFile(directory: string, hasKernelLock: boolean, use: LockUse | undefined): Waiting<string> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const found = readLock(`${directory}/${LOCK_FILE}`);
    if (found !== undefined) {
      const judged = judgeLock(directory, found, hasKernelLock);
      const verdict = judged === 'undecided' ? yield* watchLock(directory, found) : judged;
      if (verdict === 'held') throw createInUseError(directory, findLiveHolder(found));
      if (verdict === 'replaced') continue;
      yield* removeAbandonedTakeover(directory, hasKernelLock);
    }
    const text = placeLockFile(directory, hasKernelLock, use, found);
    if (text !== undefined) return text;
  }
  throw new QuoinError('DIRECTORY_IN_USE', `cannot lock ${directory}: other processes keep taking the lock`);
}

function* takeLock(directory: string, use: LockUse | undefined): Waiting<TakenLock> {
  const kernelLock = lockByKernel(directory);
  if (kernelLock.state === 'taken') throw createInUseError(directory, findLockHolder(directory));
  const releaseKernelLock = (): void => {
    if (kernelLock.state === 'held') kernelLock.release();
  };
  try {
    const text = yield* takeLockFile(directory, kernelLock.state === 'held', use);
    const { held, stop } = startRenewing(directory, text);
    // Until the file is open, a newcomer cannot tell a paused holder from a dead one, and may have replaced it.
    const loss = findLockLoss(held);
    if (loss !== undefined && isTakeover(loss)) {
      stop();
      throw createInUseError(directory, findLockHolder(directory));
    }
    let isReleased = false;
    const release = (): void => {
      if (isReleased) return;
      isReleased = true;
      try {
        if (findLockLoss(held) === undefined) removeOpenFile(`${directory}/${LOCK_FILE}`);
      } finally {
        stop();
        releaseKernelLock();
      }
    };
    return { held, release, ...(kernelLock.state === 'held' ? {} : { weakness: kernelLock.reason }) };
  } catch (error) {
    releaseKernelLock();
    throw diskError(error, 'lock', directory);
  }
}

/**
 * Locks `directory`: no other process, and no other thread of this one, gets it before `release`. It blocks for seconds if it has
 * to watch the file, so an application's thread calls `lockDirectoryInBackground`.
 */
export function lockDirectory(directory: string, use?: LockUse): TakenLock {
  const taking = takeLock(directory, use);
  for (let step = taking.next(); ; step = taking.next()) {
    if (step.done === true) return step.value;
    blockThread(WATCH_POLL_MS);
  }
}

/** Like `lockDirectory`. An abort ends the watch with DIRECTORY_IN_USE. */
export async function lockDirectoryInBackground(
  directory: string,
  use?: LockUse,
  signal?: AbortSignal,
): Promise<TakenLock> {
  const taking = takeLock(directory, use);
  let step = taking.next();
  while (step.done !== true) {
    await delay(WATCH_POLL_MS);
    step = signal?.aborted === true ? taking.throw(createInUseError(directory, undefined)) : taking.next();
  }
  return step.value;
}

/**
 * The live process that `LOCK` names. Undefined when there is none, or when it cannot be identified: process ids of another PID
 * namespace mean nothing here.
 */
export function findLockHolder(directory: string): number | undefined {
  const record = readLock(`${directory}/${LOCK_FILE}`);
  if (record === undefined || findLiveHolder(record) === undefined) return undefined;
  // Without a start time, only the kernel's lock tells the holder from a process that has got its id.
  return record.start === '' && record.hasKernelLock && !isLockedByKernel(directory) ? undefined : record.pid;
}

/**
 * Returns the process of a node that keeps the directory to itself. Unlike `findLockHolder`, it is safe to signal: the file may be
 * a copy, or its id may have been reused, so the process must have the kernel's lock too, or else the file open.
 */
export function findNodeProcess(directory: string): number | undefined {
  const record = readLock(`${directory}/${LOCK_FILE}`);
  if (record?.use !== '' || findLiveHolder(record) === undefined) return undefined;
  if (!record.hasKernelLock) return isLockFileOpen(directory, record) === false ? undefined : record.pid;
  // Trying the lock could make a start fail, so it comes last.
  if (record.start !== '') return findHeldFile(directory, record) === 'none' ? undefined : record.pid;
  return isLockedByKernel(directory) ? record.pid : undefined;
}

/** Returns whether the lock file is empty, as it is for a node that started on a full disk. */
export function isLockFileEmpty(directory: string): boolean {
  return statSync(`${directory}/${LOCK_FILE}`, { throwIfNoEntry: false })?.size === 0;
}

export interface LockState {
  /** It differs for each holder. */
  readonly text: string;
  readonly holder: number | undefined;
  /** Whether a live holder keeps the directory to itself. */
  readonly isUnshared: boolean;
}

export function inspectLock(directory: string): LockState {
  const record = readLock(`${directory}/${LOCK_FILE}`);
  const holder = record && findLiveHolder(record);
  return { text: record?.text ?? '', holder, isUnshared: holder !== undefined && record?.use !== 'shared' };
}

/** `holder` is undefined if the process that holds the lock cannot be identified. */
function createInUseError(directory: string, holder: number | undefined): QuoinError {
  if (holder === process.pid)
    return new QuoinError('DIRECTORY_IN_USE', `${directory} is already open in this process (id ${holder})`, {
      remedy:
        'Use the node or cluster that is running there, stop it first, or choose another directory. Threads share a store if each uses a Quoin without ports and without { shared: false }.',
    });
  const name =
    holder === undefined
      ? 'another process, which may run in another container'
      : `the process with id ${holder}`;
  return new QuoinError('DIRECTORY_IN_USE', `${directory} is in use by ${name}`);
}

/**
 * Frees the lock of a thread of this process that has died. To be called by the thread's starter after it has seen the thread
 * end. A file that comes with the kernel's lock stays: it keeps no process out, and may be that of another thread.
 */
export function freeLockOfDeadThread(directory: string): void {
  const path = `${directory}/${LOCK_FILE}`;
  const record = readLock(path);
  if (record?.pid === process.pid && record.start === readProcessStart(process.pid) && !record.hasKernelLock)
    removePath(path);
}
