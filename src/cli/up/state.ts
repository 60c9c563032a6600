/**
 * `DIR/up.json`: identifies the `quoin up` that runs the cluster in a directory, for `quoin ps`, `restart` and `stop`. The system may
 * reuse a process id, so the start time of the process is recorded too.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { QuoinError } from '../../base/errors.js';
import { writeOwnedFile } from '../../env/real/permissions.js';
import { shortPath } from '../io.js';

const getStatePath = (dir: string): string => join(dir, 'up.json');

/** Returns the start time of a process in the notation of the system, or undefined when the process does not exist. */
function readStartTime(pid: number): string | undefined {
  try {
    if (process.platform !== 'linux')
      return execFileSync('ps', ['-o', 'lstart=', '-p', String(pid)], { encoding: 'utf8' }).trim();
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    // After the name, which may contain spaces, the first field is the state, and the twentieth the start time.
    const [state, ...fields] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    if (state === 'Z') return undefined;
    return `${readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()}/${fields[18]}`;
  } catch {
    return undefined;
  }
}

/** Windows has neither `ps` nor a signal that stops a node cleanly, so a running cluster would look as if it were stopped. */
export function checkProcessControl(): void {
  if (process.platform !== 'win32') return;
  throw new QuoinError('NOT_SUPPORTED', 'this command cannot find or stop processes on Windows', {
    remedy:
      'Run `quoin up` in a terminal, see its nodes with `quoin cluster status`, and end it with Ctrl-C. Or use WSL.',
  });
}

export function isRunning(pid: number): boolean {
  return readStartTime(pid) !== undefined;
}

/** Records that this process runs the cluster in `dir`. */
export function recordSupervisor(dir: string): void {
  writeOwnedFile(
    getStatePath(dir),
    `${JSON.stringify({ pid: process.pid, began: readStartTime(process.pid) })}\n`,
  );
}

export function forgetSupervisor(dir: string): void {
  rmSync(getStatePath(dir), { force: true });
}

export interface UpProcess {
  readonly pid: number;
  /** May still be true when the file is gone, because the process removes the file before it ends. */
  isAlive(): boolean;
}

/** Returns the `quoin up` that runs the cluster in `dir`, or undefined when there is none. */
export function findSupervisor(dir: string): UpProcess | undefined {
  try {
    const { pid, began } = JSON.parse(readFileSync(getStatePath(dir), 'utf8')) as {
      pid?: unknown;
      began?: unknown;
    };
    if (typeof pid !== 'number' || began === undefined) return undefined;
    const isAlive = (): boolean => readStartTime(pid) === began;
    return isAlive() ? { pid, isAlive } : undefined;
  } catch {
    return undefined;
  }
}

/** Throws when no `quoin up` is running to start the nodes. */
export function checkSupervisor(dir: string): void {
  checkProcessControl();
  if (findSupervisor(dir) !== undefined) return;
  throw new QuoinError('NOT_FOUND', `no quoin up runs the cluster in ${shortPath(dir)}`, {
    remedy:
      'Start it with `quoin up`. docs/operate/operating.md says what to do in a cluster on other machines.',
  });
}

/** Asks a process to stop. */
export function terminate(pid: number): void {
  try {
    process.kill(pid, 'SIGTERM');
  } catch (error) {
    // The process has already ended.
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return;
    const remedy = 'Stop it as the user who started it.';
    throw new QuoinError('NOT_PERMITTED', `process ${pid} cannot be stopped`, { cause: error, remedy });
  }
}
