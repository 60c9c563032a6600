/**
 * Measures, on the pulse thread, for how long the event loop has been starved: it was ready to run, and got almost no CPU time.
 *
 * Two signs show that CPU time was denied. The kernel counts the loop's time in the run queue, and a quota or a frozen machine makes
 * the pulse thread's own timers late. A loop that waits for the disk shows neither, and one that computes has its CPU time.
 *
 * A quota covers all threads. So the time of those that work for the loop, such as the garbage collector's, counts as its own.
 *
 * Invariants:
 * - one pause, however long, counts for at most `MAX_PAUSE_MS`;
 * - the number of samples is bounded.
 */

/** The loop starves while it is denied this share of the time, and its node gets less than the other. */
const MIN_DENIED_SHARE = 0.8;
const MAX_PROCESSOR_SHARE = 0.1;
/** In an application's process the other threads may work for the application, so they count for this multiple of the loop at most. */
const MAX_EMBEDDED_BACKGROUND_FACTOR = 2;
const MAX_PAUSE_MS = 500;
const SAMPLE_DISTANCE_MS = 100;
const HISTORY_MS = 5000;

/** A timer misses the part of a pause that comes before it is due. So after one that was this late, the thread wakes often for a while. */
const SUSPECT_LATE_MS = 20;
const PROBE_INTERVAL_MS = 5;
const PROBE_FOR_MS = 120;

export interface LoopTimes {
  readProcessorMs(): number;
  /** Returns the total time of the loop's long waits in the run queue, or 0 where the kernel does not count that. */
  readQueuedMs(): number;
  /** It is absent if the loop does all the work of its node. */
  readonly process?: ProcessTimes;
}

export interface ProcessTimes {
  /** Whether the node shares its process with an application. */
  readonly isEmbedded: boolean;
  /** Returns the CPU time of all threads, except the main thread of an application. */
  readAllThreadsMs(): number;
}

/** Totals since the thread has started. */
interface Sample {
  elapsedMs: number;
  lateMs: number;
  queuedMs: number;
  processorMs: number;
  allThreadsMs: number;
}

export class StarvationMeter {
  readonly #loop: LoopTimes;
  readonly #samples: Sample[] = [];
  readonly #total: Sample = { elapsedMs: 0, lateMs: 0, queuedMs: 0, processorMs: 0, allThreadsMs: 0 };
  #lastQueuedMs = 0;
  #sleep: { readonly sinceMs: number; readonly forMs: number } | undefined;
  #probesUntilMs = Number.NEGATIVE_INFINITY;

  constructor(loop: LoopTimes) {
    this.#loop = loop;
  }

  /** Returns for how long the thread sleeps, which is at most `wantedMs`. */
  planSleep(nowMs: number, wantedMs: number): number {
    const forMs = nowMs < this.#probesUntilMs ? Math.min(wantedMs, PROBE_INTERVAL_MS) : wantedMs;
    this.#sleep = { sinceMs: nowMs, forMs };
    return forMs;
  }

  /** Called when the thread wakes. Returns the longest time until now over which the loop has starved, up to `HISTORY_MS`. */
  measure(nowMs: number): number {
    const { sinceMs, forMs } = this.#sleep ?? { sinceMs: nowMs, forMs: 0 };
    const lateMs = Math.min(Math.max(0, nowMs - sinceMs - forMs), MAX_PAUSE_MS);
    if (lateMs >= SUSPECT_LATE_MS) this.#probesUntilMs = nowMs + PROBE_FOR_MS;
    const total = this.#total;
    const queuedMs = this.#loop.readQueuedMs();
    total.elapsedMs += forMs + lateMs;
    total.lateMs += lateMs;
    total.queuedMs += Math.min(queuedMs - this.#lastQueuedMs, MAX_PAUSE_MS);
    total.processorMs = this.#loop.readProcessorMs();
    total.allThreadsMs = this.#loop.process?.readAllThreadsMs() ?? total.processorMs;
    this.#lastQueuedMs = queuedMs;
    const samples = this.#samples;
    while (total.elapsedMs - (samples[0]?.elapsedMs ?? total.elapsedMs) > HISTORY_MS) samples.shift();
    const starvedMs = total.elapsedMs - (samples.find(this.#hasStarvedSince) ?? total).elapsedMs;
    const last = samples.at(-1);
    if (last === undefined || total.elapsedMs - last.elapsedMs >= SAMPLE_DISTANCE_MS)
      samples.push({ ...total });
    return starvedMs;
  }

  readonly #hasStarvedSince = (sample: Sample): boolean => {
    const total = this.#total;
    const elapsedMs = total.elapsedMs - sample.elapsedMs;
    // Under a quota both signs show the same time.
    const deniedMs = Math.max(total.lateMs - sample.lateMs, total.queuedMs - sample.queuedMs);
    return (
      deniedMs >= MIN_DENIED_SHARE * elapsedMs &&
      this.#measureWorkMs(sample) < MAX_PROCESSOR_SHARE * elapsedMs
    );
  };

  /** Returns the CPU time that the node has had since a sample. */
  #measureWorkMs(sample: Sample): number {
    const loopMs = this.#total.processorMs - sample.processorMs;
    const backgroundMs = Math.max(0, this.#total.allThreadsMs - sample.allThreadsMs - loopMs);
    if (this.#loop.process?.isEmbedded !== true) return loopMs + backgroundMs;
    return loopMs + Math.min(backgroundMs, MAX_EMBEDDED_BACKGROUND_FACTOR * loopMs);
  }
}
