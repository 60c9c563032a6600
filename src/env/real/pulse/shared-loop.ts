/** The memory that an event loop shares with its pulse thread, and the loop's processor time as that thread reads it. */
import { openSync, readlinkSync, readSync } from 'node:fs';
import { performance as realPerformance } from 'node:perf_hooks';
import { isBunOrDeno } from '../../../base/runtime.js';
import { MIN_PROGRESS_MS } from '../../pulse-sender.js';

const DUE = 0;
const WORKED = 1;

const toNanoseconds = (ms: number): bigint => BigInt(Math.round(ms * 1e6));
const toMs = (nanoseconds: bigint): number => Number(nanoseconds) / 1e6;

/** Bun and Deno give each thread its own `hrtime`. The wall clock may jump, but each side reads it only as the thread starts. */
const readCommonMs = (): number => (isBunOrDeno() ? Date.now() : toMs(process.hrtime.bigint()));

/** Returns the common time at which this thread's clock showed 0. A preemption can spoil one measurement. */
function measureOriginMs(): number {
  const measure = (): number => readCommonMs() - realPerformance.now();
  return Math.max(measure(), measure(), measure());
}

export class SharedLoop {
  readonly cells: BigInt64Array<SharedArrayBuffer>;
  readonly #originMs = measureOriginMs();

  constructor(cells = new BigInt64Array(new SharedArrayBuffer(2 * BigInt64Array.BYTES_PER_ELEMENT))) {
    this.cells = cells;
  }

  planTick(dueMs: number): void {
    Atomics.store(this.cells, DUE, toNanoseconds(this.#originMs + dueMs));
  }

  readDueMs(): number {
    return toMs(Atomics.load(this.cells, DUE)) - this.#originMs;
  }

  addWork(durationMs: number): void {
    Atomics.add(this.cells, WORKED, toNanoseconds(durationMs));
  }

  readWorkedMs(): number {
    return toMs(Atomics.load(this.cells, WORKED));
  }
}

/** Returns the file in which Linux counts the processor time of the calling thread, or undefined on other systems. */
export function findThreadStatistics(): string | undefined {
  try {
    return `/proc/${readlinkSync('/proc/thread-self')}/schedstat`;
  } catch {
    return undefined;
  }
}

function readProcessMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

/** The process's time includes the pulse thread's own sampling, so small steps are left out: they would add up to progress. */
function openProcessTime(): () => number {
  let lastMs = readProcessMs();
  let totalMs = 0;
  return () => {
    const stepMs = readProcessMs() - lastMs;
    lastMs += stepMs;
    if (stepMs >= MIN_PROGRESS_MS) totalMs += stepMs;
    return totalMs;
  };
}

/** Returns a reader of a thread's processor time, or of the whole process's where the kernel does not count that. */
export function openProcessorTime(statisticsPath: string | undefined): () => number {
  if (statisticsPath === undefined) return openProcessTime();
  try {
    // The file stays open, since descriptors may run out. Node.js closes it with the calling worker.
    const descriptor = openSync(statisticsPath, 'r');
    const buffer = Buffer.alloc(64);
    const readThreadMs = (): number => {
      const length = readSync(descriptor, buffer, 0, buffer.length, 0);
      return Number.parseInt(buffer.toString('latin1', 0, length), 10) / 1e6;
    };
    return readThreadMs() > 0 ? readThreadMs : openProcessTime();
  } catch {
    return openProcessTime();
  }
}
