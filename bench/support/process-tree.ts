/** The CPU time of processes with all their descendants, and whether they are idle. It reads `/proc`, so other systems report no usage. */
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';

const CLOCK_TICKS_A_SECOND = 100;
const WINDOW_MS = 20;
/** Heartbeats, and a checkpoint with little to write, stay below this share of a core. */
const IDLE_SHARE = 0.25;
const IDLE_TIMEOUT_MS = 120_000;

/** A process or thread can end at any time, and its files then vanish. */
function readUnlessEnded<Item>(read: () => Item[]): Item[] {
  try {
    return read();
  } catch (error) {
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return [];
    throw error;
  }
}

/** In `stat`, the fields begin after the program's name, which may contain spaces. */
const readFields = (path: string): string[] =>
  readUnlessEnded(
    () =>
      readFileSync(path, 'utf8')
        .replace(/^.*\) /s, '')
        .match(/\S+/g) ?? [],
  );

const listThreads = (pid: number): string[] =>
  readUnlessEnded(() => readdirSync(`/proc/${pid}/task`).map((thread) => `/proc/${pid}/task/${thread}`));

export const listChildProcesses = (pid: number): number[] =>
  readFields(`/proc/${pid}/task/${pid}/children`).map(Number);

const withDescendants = (pid: number): number[] => [pid, ...listChildProcesses(pid).flatMap(withDescendants)];

export class ProcessTree {
  readonly #roots: readonly number[];

  constructor(roots: readonly number[]) {
    this.#roots = roots;
  }

  /** The time includes children that have ended, such as the one in which Redis rewrites its log. */
  readCpuSeconds(): number {
    const ticks = this.#roots
      .flatMap(withDescendants)
      .flatMap((pid) => readFields(`/proc/${pid}/stat`).slice(11, 15));
    return ticks.reduce((sum, each) => sum + Number(each), 0) / CLOCK_TICKS_A_SECOND;
  }

  /** Returns for how many seconds the processes still computed or waited for the disk. The pauses of paced work do not count. */
  async waitUntilIdle(): Promise<number> {
    const deadlineMs = performance.now() + IDLE_TIMEOUT_MS;
    let busyMs = 0;
    while (performance.now() < deadlineMs) {
      const { windowMs, share } = await this.#observe();
      if (share < IDLE_SHARE) return busyMs / 1000;
      busyMs += windowMs * share;
    }
    throw new Error(`the servers are still busy ${IDLE_TIMEOUT_MS} ms after their load`);
  }

  /** Clock ticks are too coarse for one window, so this uses the scheduler's nanoseconds. */
  async #observe(): Promise<{ windowMs: number; share: number }> {
    const threads = this.#roots.flatMap(withDescendants).flatMap(listThreads);
    const readMs = (thread: string): number => Number(readFields(`${thread}/schedstat`)[0] ?? 0) / 1e6;
    const isInDiskWait = (thread: string): boolean => readFields(`${thread}/stat`)[0] === 'D';
    const [startedMs, before, waiting] = [
      performance.now(),
      threads.map(readMs),
      threads.filter(isInDiskWait),
    ];
    await delay(WINDOW_MS);
    const windowMs = performance.now() - startedMs;
    const cpuMs = threads.reduce((sum, thread, at) => sum + Math.max(0, readMs(thread) - before[at]!), 0);
    return { windowMs, share: waiting.some(isInDiskWait) ? 1 : Math.min(1, cpuMs / windowMs) };
  }
}
