/**
 * Delays loop iterations of the Redis-protocol server while all processors are busy, as network cards do with interrupts.
 *
 * The first request wakes the node, which then takes the processor from clients that were about to send more. So each iteration
 * serves few requests, at the same fixed cost: system calls, timers, a batch for the replicas. A node that waits a moment before
 * it reads again serves more requests in fewer iterations. Measured with three nodes and 256 clients on two processors, in pairs of
 * runs: 8 % more GET from a linearizable bucket, 12 % more GET and 6 % more SET with r = w = 1.
 *
 * Waiting costs latency, and gains nothing when a processor is idle: a fixed delay made 8 % fewer SET to a linearizable bucket,
 * where processors are idle while disks write. So the delay follows the recent load of the processors, and a node waits only
 * - when its last iteration served few of the active clients: otherwise they are waiting for the node;
 * - for the rest of the delay: a long iteration, or one that synced the log, has already let other processes work.
 *
 * How busy the processors are is known on Linux only; elsewhere there is no delay.
 */
import { type ProcessorTimes, readProcessorTimes } from '../../../env/real/platform/processor.js';

/** Longest delay, since other work of the node waits too. */
const MAX_SPACING_MS = 1;
const SPACING_STEP_MS = 0.25;
/** Shorter delays are not worth the system call. */
const MIN_REST_MS = 0.02;
/** Processors are busy when they are idle for less than this share of their time. */
const IDLE_SHARE = 0.02;
const SAMPLE_INTERVAL_MS = 500;
/** No delay is added after an iteration that served at least this fraction of the active clients. */
const SERVED_SHARE = 1 / 8;

/** The part of a client that is needed here. */
export interface ThrottledClient {
  /** The number of the sampling interval in which the client last sent something. */
  activeIn: number;
}

/** The operating system; tests replace it. */
export interface SpacingHost {
  nowMs(): number;
  /** Returns undefined if this system does not provide the times. */
  processorTimes(): ProcessorTimes | undefined;
  /** Blocks the event loop. */
  rest(durationMs: number): void;
}

const NEVER_WOKEN = new Int32Array(new SharedArrayBuffer(4));

const THIS_MACHINE: SpacingHost = {
  nowMs: () => performance.now(),
  processorTimes: readProcessorTimes,
  rest: (durationMs) => {
    Atomics.wait(NEVER_WOKEN, 0, 0, durationMs);
  },
};

export class IterationThrottle {
  readonly #host: SpacingHost;
  #spacingMs = 0;
  #lastIterationMs = 0;
  /** The number of the current interval between two samples of the processor load. */
  #interval = 1;
  #nextSampleMs = 0;
  #times: ProcessorTimes | undefined;
  /** Clients that have sent something in this interval, and in the one before. */
  #clients = 0;
  #clientsBefore = 0;
  /** The number of `noteServed` calls since the last loop iteration ended. */
  #served = 0;
  readonly #rest = (): void => {
    const restMs = this.#lastIterationMs + this.#spacingMs - this.#host.nowMs();
    if (restMs >= MIN_REST_MS) this.#host.rest(restMs);
    this.#lastIterationMs = this.#host.nowMs();
  };

  constructor(host: SpacingHost = THIS_MACHINE) {
    this.#host = host;
  }

  /** Called for each client that is served in this loop iteration. */
  noteServed(client: ThrottledClient): void {
    this.#served++;
    if (client.activeIn === this.#interval) return;
    client.activeIn = this.#interval;
    this.#clients++;
  }

  /**
   * Called at the end of a loop iteration. If a delay is worthwhile, it starts after the node has done its own end-of-iteration
   * work.
   */
  endIteration(): void {
    const nowMs = this.#host.nowMs();
    if (nowMs >= this.#nextSampleMs) this.#sampleLoad(nowMs);
    const served = this.#served;
    this.#served = 0;
    if (this.#spacingMs > 0 && served > 0 && served < this.#clientsBefore * SERVED_SHARE)
      queueMicrotask(this.#rest);
    else this.#lastIterationMs = nowMs;
  }

  #sampleLoad(nowMs: number): void {
    // After an idle period the previous sample is too old to compare with.
    const isBehind = nowMs >= this.#nextSampleMs + SAMPLE_INTERVAL_MS;
    this.#nextSampleMs = nowMs + SAMPLE_INTERVAL_MS;
    this.#interval++;
    this.#clientsBefore = this.#clients;
    this.#clients = 0;
    const before = this.#times;
    const times = this.#host.processorTimes();
    this.#times = times;
    const areBusy =
      !isBehind &&
      times !== undefined &&
      before !== undefined &&
      times.idle - before.idle < (times.total - before.total) * IDLE_SHARE;
    if (areBusy) this.#spacingMs = Math.min(MAX_SPACING_MS, this.#spacingMs + SPACING_STEP_MS);
    else this.#spacingMs = this.#spacingMs > SPACING_STEP_MS ? this.#spacingMs / 2 : 0;
  }
}
