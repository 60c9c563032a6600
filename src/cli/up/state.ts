/**
 * Finds the processes of a local cluster, for `quoin ps`, `restart` and `stop`. A node is named by the lock of its directory, and the
 * `quoin up` that runs it by `DIR/up.json`.
 *
 * Invariant: a process id alone proves nothing, because the system may reuse it. The process must have the recorded start time or,
 * where the system reports none, hold the kernel's lock on `up.json`.
 */
import { statSync } from 'node:fs';
import { uptime } from 'node:os';
import { join } from 'node:path';
import { QuoinError } from '../../base/errors.js';
import { findNodeProcess, isLockFileEmpty } from '../../env/real/directory-lock.js';
import { systemCode } from '../../env/real/disk-errors.js';
import { writeOwnedFile } from '../../env/real/permissions.js';
import { readWholeFile, removePath } from '../../env/real/platform/busy-files.js';
import { isLockedByKernel, lockByKernel } from '../../env/real/platform/kernel-lock.js';
import { sendStopRequest } from '../../env/real/platform/process-control.js';
import { isProcessAlive, readProcessStart } from '../../env/real/platform/processes.js';
import { shortPath } from '../io.js';
import type { LocalLayout } from './layout.js';
import { findListeningNode } from './listeners.js';

const getStatePath = (dir: string): string => join(dir, 'up.json');

/** Returns the process ids of the running nodes by node id. A node counts until it has closed its files. */
export function runningNodes({ nodes }: LocalLayout): ReadonlyMap<string, number> {
  const pids = new Map<string, number>();
  for (const node of nodes) {
    const pid = isLockFileEmpty(node.dir) ? findListeningNode(node) : findNodeProcess(node.dir);
    if (pid !== undefined) pids.set(node.id, pid);
  }
  return pids;
}

/** Records that this process runs the cluster in `dir`. Returns a function that removes the record. */
export function recordSupervisor(dir: string): () => void {
  const path = getStatePath(dir);
  const began = readProcessStart(process.pid);
  // Readers try the lock only if the file names a live process, so it is free now.
  writeOwnedFile(path, '');
  const lock = began === '' ? lockByKernel(path) : undefined;
  const isLocked = lock?.state === 'held';
  writeOwnedFile(path, `${JSON.stringify({ pid: process.pid, began, isLocked })}\n`);
  return () => {
    removePath(path);
    if (isLocked) lock.release();
  };
}

export interface UpProcess {
  readonly pid: number;
  /** May still be true when the file is gone, because the process removes the file before it ends. */
  isAlive(): boolean;
}

/** Returns the `quoin up` that runs the cluster in `dir`, or undefined when there is none. */
export function findSupervisor(dir: string): UpProcess | undefined {
  try {
    const path = getStatePath(dir);
    const { pid, began, isLocked } = JSON.parse(readWholeFile(path).toString()) as Record<string, unknown>;
    if (typeof pid !== 'number' || typeof began !== 'string') return undefined;
    const isAlive = (): boolean => isProcessAlive(pid, began);
    if (!isAlive()) return undefined;
    if (isLocked === true) return isLockedByKernel(path) ? { pid, isAlive } : undefined;
    // Not every file system has the lock. Without start times, the file must at least be of this boot.
    const isProved = readProcessStart(pid) === began && began !== '';
    return isProved || statSync(path).mtimeMs > Date.now() - 1000 * uptime() ? { pid, isAlive } : undefined;
  } catch {
    return undefined;
  }
}

/** Throws when no `quoin up` is running to start the nodes. */
export function checkSupervisor(dir: string): void {
  if (findSupervisor(dir) !== undefined) return;
  throw new QuoinError('NOT_FOUND', `no quoin up runs the cluster in ${shortPath(dir)}`, {
    remedy:
      'Start it with `quoin up`. docs/operate/operating.md says what to do in a cluster on other machines.',
  });
}

/** Asks the process that holds `dir` to stop. */
export function terminate(dir: string, pid: number): void {
  try {
    sendStopRequest(dir, pid);
  } catch (error) {
    // The process has already ended, and may have removed its directory.
    if (['ESRCH', 'ENOENT'].includes(systemCode(error))) return;
    const remedy = 'Stop it as the user who started it.';
    throw new QuoinError('NOT_PERMITTED', `process ${pid} cannot be stopped`, { cause: error, remedy });
  }
}
