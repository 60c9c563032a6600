/**
 * A lock file while it is held. A thread of its own renews it and looks its path up, so that a long command stops no renewal, and
 * a look-up that hangs stops no command.
 *
 * A renewal sets the file's access time, and with it the change time. That needs no space and no sync, and watchers such as
 * nodemon's ignore it, because the modification time stays.
 *
 * Invariant: a renewal goes through the descriptor, so it never touches the file of another holder.
 */
import { closeSync, ftruncateSync, futimesSync, openSync, statSync } from 'node:fs';
import { Worker } from 'node:worker_threads';
import { QuoinError } from '../../../base/errors.js';
import { systemCode } from '../disk-errors.js';
import { probeDescriptors } from '../open-files.js';
import { retryWhileBusy } from '../platform/busy-files.js';
import { findLiveHolder, isMissingPath, LOCK_FILE, readLock } from './lock-file.js';

export const RENEWAL_INTERVAL_MS = 250;
/** Node.js aborts if a new thread finds no descriptors, and the log needs some too. */
const MIN_FREE_DESCRIPTORS = 32;

/** The code of the cause of a loss in which others have written to the directory itself. */
export const TAKEOVER = 'TAKEOVER';

/** What a path led to at one time. */
export interface LockIdentity {
  readonly directory: string;
  readonly directoryInode: bigint;
  readonly device: bigint;
  readonly inode: bigint;
  /** Some mounts derive inodes from paths. */
  readonly text: string;
}

/** Any thread of the holder's process can use this until the lock is released. */
export interface HeldLockFile extends LockIdentity {
  /** The open file also keeps its inode from being reused. */
  readonly descriptor: number;
  readonly modifiedSeconds: number;
  /** Holds 1 while the renewing thread runs and has found the path unchanged. */
  readonly isConfirmed: Int32Array<SharedArrayBuffer>;
}

export function readLockIdentity(directory: string): LockIdentity {
  const path = `${directory}/${LOCK_FILE}`;
  const { dev, ino } = statSync(path, { bigint: true });
  const directoryInode = statSync(directory, { bigint: true }).ino;
  return { directory, directoryInode, device: dev, inode: ino, text: readLock(path)?.text ?? '' };
}

/** Returns DIRECTORY_LOST if the path now leads to another lock file, or to none. */
export function findLockLoss({
  directory,
  directoryInode,
  device,
  inode,
  text,
}: LockIdentity): QuoinError | undefined {
  const toLoss = (change: string, options?: ErrorOptions): QuoinError =>
    new QuoinError('DIRECTORY_LOST', `${directory} ${change} while it was open`, options);
  const toTakeover = (change: string): QuoinError =>
    toLoss(change, { cause: Object.assign(new Error(TAKEOVER), { code: TAKEOVER }) });
  let missing = 'was removed or renamed';
  try {
    if (statSync(directory, { bigint: true }).ino !== directoryInode) return toLoss('was replaced');
    missing = `was emptied, or its file ${LOCK_FILE} was removed,`;
    const path = `${directory}/${LOCK_FILE}`;
    const { dev, ino } = statSync(path, { bigint: true });
    const found = readLock(path);
    if (found === undefined) return toLoss(missing);
    if (dev === device && ino === inode && found.text === text) return undefined;
    if (found.text === text) return toTakeover('was overwritten by a copy');
    const holder = findLiveHolder(found);
    return toTakeover(
      `was taken over by ${holder === undefined ? 'another process' : `the process with id ${holder}`}`,
    );
  } catch (error) {
    // Any other error is a fault of the disk, which the next write reports.
    return isMissingPath(error) ? toLoss(missing) : undefined;
  }
}

/** Returns whether an error of `findLockLoss` says that others have written to the directory itself. */
export function isTakeover({ cause }: Error): boolean {
  return systemCode(cause) === TAKEOVER;
}

export function renewLock({ descriptor, modifiedSeconds, text }: HeldLockFile): void {
  try {
    try {
      futimesSync(descriptor, Math.max(Date.now() / 1000, modifiedSeconds + 1), modifiedSeconds);
    } catch {
      // Only the owner may set times, and some mounts give all files to one user. This sets them too.
      ftruncateSync(descriptor, Buffer.byteLength(text));
    }
  } catch {
    // A disk that refuses both takes no writes from a newcomer either.
  }
}

/**
 * The thread's short forms of `findLockLoss` and `renewLock`. It only reports a suspicion, which `DirectoryGuard` then checks. As
 * text it needs no file, so no bundler can leave it out.
 */
const THREAD_SOURCE = `
const { ftruncateSync, futimesSync, statSync } = require('node:fs');
const { directory, directoryInode, device, inode, text, descriptor, modifiedSeconds, isConfirmed, descriptorMutex } =
  require('node:worker_threads').workerData;
setInterval(() => {
  try {
    const { dev, ino, mtimeMs } = statSync(directory + '/${LOCK_FILE}', { bigint: true });
    const isSameFile = dev === device && ino === inode && Number(mtimeMs) === 1000 * modifiedSeconds;
    Atomics.store(isConfirmed, 0, isSameFile && statSync(directory, { bigint: true }).ino === directoryInode ? 1 : 0);
  } catch ({ code }) {
    if (code === 'ENOENT' || code === 'ENOTDIR') Atomics.store(isConfirmed, 0, 0);
  }
  if (Atomics.exchange(descriptorMutex, 0, 1) === 1) return;
  try {
    try {
      futimesSync(descriptor, Math.max(Date.now() / 1000, modifiedSeconds + 1), modifiedSeconds);
    } catch {
      ftruncateSync(descriptor, Buffer.byteLength(text));
    }
  } catch {}
  Atomics.store(descriptorMutex, 0, 0);
}, ${RENEWAL_INTERVAL_MS});`;

/** Returns undefined if no thread can start. The holder's `DirectoryGuard` then renews the lock between commands. */
function startRenewingThread(lock: HeldLockFile, descriptorMutex: Int32Array): Worker | undefined {
  if (probeDescriptors(MIN_FREE_DESCRIPTORS) === undefined) return undefined;
  try {
    // Without flags and variables, the thread loads none of the modules that an application preloads.
    const worker = new Worker(THREAD_SOURCE, {
      name: 'quoin lock',
      eval: true,
      execArgv: [],
      env: {},
      stdout: true,
      stderr: true,
      workerData: { ...lock, descriptorMutex },
      resourceLimits: { maxYoungGenerationSizeMb: 1 },
    });
    worker.on('error', () => undefined).unref();
    return worker;
  } catch {
    // Node.js's permission model refuses threads.
    return undefined;
  }
}

/** Renews the lock file that this process has just put into `directory`, until `stop`. */
export function startRenewing(directory: string, text: string): { held: HeldLockFile; stop: () => void } {
  const identity = { ...readLockIdentity(directory), text };
  const held: HeldLockFile = {
    ...identity,
    descriptor: retryWhileBusy(() => openSync(`${directory}/${LOCK_FILE}`, 'r+')),
    modifiedSeconds: Math.floor(Date.now() / 1000),
    isConfirmed: new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT)),
  };
  renewLock(held);
  const descriptorMutex = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  let worker = startRenewingThread(held, descriptorMutex);
  worker?.once('exit', () => {
    worker = undefined;
    Atomics.store(held.isConfirmed, 0, 0);
  });
  const close = (): void => closeSync(held.descriptor);
  const stop = (): void => {
    // Windows cannot remove a directory with an open file, so the file is closed at once if possible.
    if (worker === undefined || Atomics.exchange(descriptorMutex, 0, 1) === 0) close();
    // The descriptor's number must not be reused during a renewal.
    else worker.once('exit', close);
    void worker?.terminate();
  };
  return { held, stop };
}
