/** The memory that an event loop shares with its pulse thread, and the loop's processor time as that thread reads it. */
import { openSync, readlinkSync, readSync } from 'node:fs';
import { performance as realPerformance } from 'node:perf_hooks';
import { isBunOrDeno } from '../../../base/runtime.js';
import { MIN_PROGRESS_MS } from '../../pulse-sender.js';
import type { ProcessTimes } from '../../starvation-meter.js';
import { measureSleptMs } from '../platform/sleep-time.js';
import { mayHaveProcessFiles } from '../platform/system.js';

const DUE = 0;
const WORKED = 1;
const STARVED = 2;
/** This is a few time slices of the kernel's scheduler. */
const LONG_WAIT_MS = 15;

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

  constructor(cells = new BigInt64Array(new SharedArrayBuffer(3 * BigInt64Array.BYTES_PER_ELEMENT))) {
    this.cells = cells;
  }

  /** The common time minus this thread's clock. Only that clock counts sleeps, and only those since the thread started. */
  get #offsetMs(): number {
    return this.#originMs - measureSleptMs(realPerformance.now());
  }

  planTick(dueMs: number): void {
    Atomics.store(this.cells, DUE, toNanoseconds(this.#offsetMs + dueMs));
  }

  readDueMs(): number {
    return toMs(Atomics.load(this.cells, DUE)) - this.#offsetMs;
  }

  addWork(durationMs: number): void {
    Atomics.add(this.cells, WORKED, toNanoseconds(durationMs));
  }

  readWorkedMs(): number {
    return toMs(Atomics.load(this.cells, WORKED));
  }

  setStarvedMs(durationMs: number): void {
    Atomics.store(this.cells, STARVED, toNanoseconds(durationMs));
  }

  readStarvedMs(): number {
    return toMs(Atomics.load(this.cells, STARVED));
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

interface ThreadStatistics {
  readonly processorMs: number;
  readonly queuedMs: number;
  /** How often the thread has got a processor. */
  readonly runs: number;
}

/** Returns a reader of a thread's statistics, or undefined if the kernel does not count them. */
function openStatistics(path: string | undefined): (() => ThreadStatistics) | undefined {
  if (path === undefined) return undefined;
  try {
    // The file stays open, since descriptors may run out. Node.js closes it with the calling worker.
    const descriptor = openSync(path, 'r');
    const buffer = Buffer.alloc(64);
    const read = (): ThreadStatistics => {
      const length = readSync(descriptor, buffer, 0, buffer.length, 0);
      const [processorNs = 0, queuedNs = 0, runs = 0] = buffer
        .toString('latin1', 0, length)
        .split(' ')
        .map(Number);
      return { processorMs: processorNs / 1e6, queuedMs: queuedNs / 1e6, runs };
    };
    return read().processorMs > 0 ? read : undefined;
  } catch {
    return undefined;
  }
}

/** Returns a reader of a thread's processor time, or of the whole process's where the kernel does not count that. */
export function openProcessorTime(statisticsPath: string | undefined): () => number {
  const read = openStatistics(statisticsPath);
  return read === undefined ? openProcessTime() : () => read().processorMs;
}

export function openProcessTimes(isEmbedded: boolean): ProcessTimes {
  // This file counts the main thread alone, whichever thread opens it.
  const readApplication =
    isEmbedded && mayHaveProcessFiles() ? openStatistics('/proc/self/schedstat') : undefined;
  return { isEmbedded, readAllThreadsMs: () => readProcessMs() - (readApplication?.().processorMs ?? 0) };
}

/**
 * Returns a reader of a thread's long waits in the run queue, which stays 0 where the kernel does not count them. On a busy machine
 * a thread that wakes often waits briefly each time. That adds up, although the thread gets all the CPU time that it needs.
 */
export function openQueuedTime(statisticsPath: string | undefined): () => number {
  const read = openStatistics(statisticsPath);
  if (read === undefined) return () => 0;
  let last = read();
  let totalMs = 0;
  return () => {
    const before = last;
    last = read();
    const queuedMs = last.queuedMs - before.queuedMs;
    if (queuedMs >= LONG_WAIT_MS * (last.runs - before.runs)) totalMs += queuedMs;
    return totalMs;
  };
}
