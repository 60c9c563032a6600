/** What the system says about the process that a file names. Without `/proc` it says only whether the id is in use. */
import { fstatSync, readdirSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { systemCode } from '../disk-errors.js';
import { readBootId } from './boot-id.js';
import { mayHaveProcessFiles } from './system.js';

/** Positions of fields in `/proc/PID/stat`, counted after the command name: state (field 3), session (field 6) and start time (field 22). */
const STATE = 0;
const SESSION = 3;
const START = 19;

function checkProcessFiles(): void {
  if (!mayHaveProcessFiles()) throw new Error('this system does not show processes as files');
}

function readProcessStat(pid: number): readonly string[] {
  checkProcessFiles();
  // The file of the first thread has the same fields. QEMU replaces a process's own `/proc/PID/stat` with one that has another start time.
  const stat = readFileSync(`/proc/${pid}/task/${pid}/stat`, 'utf8');
  // The command's name stands in parentheses and may contain spaces.
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
}

/** Returns the boot id and the start time of a process, or '' if the system does not report them. */
export function readProcessStart(pid: number): string {
  try {
    return `${readBootId()}/${readProcessStat(pid)[START] ?? ''}`;
  } catch {
    return '';
  }
}

/** Returns the id of this process's session, or undefined if the system does not report it. */
export function readSessionId(): number | undefined {
  try {
    return Number(readProcessStat(process.pid)[SESSION]);
  } catch {
    return undefined;
  }
}

/** Returns the name of this process's PID namespace, or '' if the system has none. */
export function readPidNamespace(): string {
  try {
    checkProcessFiles();
    return readlinkSync('/proc/self/ns/pid');
  } catch {
    return '';
  }
}

/** A zombie has exited, but its parent has not reaped it yet. In containers that can take long. */
function isZombie(pid: number): boolean {
  try {
    // The first thread may end before the others, which may still be writing.
    return readProcessStat(pid)[STATE] === 'Z' && readdirSync(`/proc/${pid}/task`).length === 1;
  } catch {
    return false;
  }
}

/** Ids are reused, in containers even at once. So a process with another `start` (`readProcessStart`) does not count. */
export function isProcessAlive(pid: number, start = ''): boolean {
  if (!Number.isSafeInteger(pid) || pid <= 0) return false;
  try {
    process.kill(pid, 0);
  } catch (error) {
    if (systemCode(error) !== 'EPERM') return false;
  }
  if (isZombie(pid)) return false;
  const actual = readProcessStart(pid);
  return start === '' || actual === '' || start === actual;
}

/** Returns whether this process has a file open, or undefined if the system does not list descriptors. */
export function isOpenHere(path: string): boolean | undefined {
  try {
    checkProcessFiles();
    const file = statSync(path, { bigint: true });
    return readdirSync('/dev/fd').some((descriptor) => {
      try {
        const { dev, ino } = fstatSync(Number(descriptor), { bigint: true });
        return dev === file.dev && ino === file.ino;
      } catch {
        // The descriptor has been closed since it was listed.
        return false;
      }
    });
  } catch {
    return undefined;
  }
}

/** Returns links to the files of this name that a process has open. Throws without `/proc`, and for another user's process. */
export function findOpenFiles(pid: number, name: string): string[] {
  checkProcessFiles();
  if (readlinkSync('/proc/self') !== String(process.pid))
    throw new Error('/proc shows another PID namespace');
  const links = readdirSync(`/proc/${pid}/fd`).map((descriptor) => `/proc/${pid}/fd/${descriptor}`);
  return links.filter((link) => {
    try {
      return readlinkSync(link).endsWith(`/${name}`);
    } catch (error) {
      if (systemCode(error) === 'ENOENT') return false;
      throw error;
    }
  });
}
