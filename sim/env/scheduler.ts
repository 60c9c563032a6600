/**
 * Virtual time: a binary heap of events, which are executed one at a time in the order of their times, and of scheduling if these
 * are equal.
 *
 * An event belongs to a process (one incarnation of a node) or to the simulator itself. A killed process executes nothing more. The
 * events of a process that is paused (SIGSTOP) or busy (work, or a blocking sync) are postponed until it continues.
 *
 * Invariants:
 * - time never goes back, and a callback never runs inside the call that scheduled it;
 * - one executed event is one step. Cancelled, orphaned and postponed events do not count.
 */
import type { Timer } from '../../src/env/env.js';
import type { Trace } from '../trace.js';

/** One incarnation of a node, from its start to its end. */
export class SimulatedProcess {
  readonly node: number;
  alive = true;
  /** No event of this process runs before this time. Setting it blocks the event loop without using the processor. */
  busyUntilMs = 0;
  /** The total time for which the event loop has waited in the run queue. */
  queuedMs = 0;
  /** When a process that starves may next run. */
  starvedUntilMs = 0;
  /** The pulse thread has events of its own, which continue while the event loop is busy. */
  pulseThread: SimulatedProcess | undefined;
  readonly #time: { readonly nowMs: number };
  /** The periods of work that may not have ended yet, and the total of the earlier ones. */
  readonly #work: { readonly fromMs: number; untilMs: number }[] = [];
  #earlierWorkMs = 0;

  constructor(node: number, time: { readonly nowMs: number } = { nowMs: 0 }) {
    this.node = node;
    this.#time = time;
  }

  /** Lets the event loop compute until this time, after whatever blocks it already. */
  workUntil(timeMs: number): void {
    const { nowMs } = this.#time;
    const fromMs = Math.max(nowMs, this.busyUntilMs);
    if (timeMs <= fromMs) return;
    if (this.busyUntilMs <= nowMs) {
      this.#earlierWorkMs = this.getProcessorMs(nowMs);
      this.#work.length = 0;
    }
    const last = this.#work.at(-1);
    if (last?.untilMs === fromMs) last.untilMs = timeMs;
    else this.#work.push({ fromMs, untilMs: timeMs });
    this.busyUntilMs = timeMs;
  }

  workFor(durationMs: number): void {
    this.workUntil(Math.max(this.#time.nowMs, this.busyUntilMs) + durationMs);
  }

  /** Returns the processor time of the event loop at a time that has not passed yet. */
  getProcessorMs(timeMs: number): number {
    let totalMs = this.#earlierWorkMs;
    for (const { fromMs, untilMs } of this.#work) totalMs += Math.max(0, Math.min(timeMs, untilMs) - fromMs);
    return totalMs;
  }

  /** Stops all threads, as SIGSTOP does. */
  pauseUntil(timeMs: number): void {
    this.busyUntilMs = Math.max(this.busyUntilMs, timeMs);
    this.pulseThread?.pauseUntil(timeMs);
  }
}

export class ScheduledEvent implements Timer {
  timeMs: number;
  order: number;
  readonly process: SimulatedProcess | undefined;
  callback: (() => void) | undefined;

  constructor(timeMs: number, order: number, process: SimulatedProcess | undefined, callback: () => void) {
    this.timeMs = timeMs;
    this.order = order;
    this.process = process;
    this.callback = callback;
  }

  cancel(): void {
    this.callback = undefined;
  }
}

/** Resolves when every promise that is ready has run, however long its chain is. */
export function settlePromises(): Promise<void> {
  // oxlint-disable-next-line no-restricted-properties -- A tick that a promise schedules runs when no other promise is ready.
  return new Promise((resolve) => void Promise.resolve().then(() => process.nextTick(resolve)));
}

/** Heap size from which cancelled events are removed. */
const SWEEP_FROM = 4096;

export class Scheduler {
  readonly trace: Trace;
  /** The process of the latest event. */
  running: SimulatedProcess | undefined;
  #nowMs = 0;
  #order = 0;
  #steps = 0;
  #heap: ScheduledEvent[] = [];
  #sweepAt = SWEEP_FROM;

  constructor(trace: Trace) {
    this.trace = trace;
  }

  /** Milliseconds since the simulation began. */
  get nowMs(): number {
    return this.#nowMs;
  }

  /** Events executed. */
  get steps(): number {
    return this.#steps;
  }

  /** Runs `callback` after `delayMs` as an event of `process`, or of the simulator if that is undefined. */
  schedule(delayMs: number, process: SimulatedProcess | undefined, callback: () => void): ScheduledEvent {
    const event = new ScheduledEvent(
      this.#nowMs + (delayMs > 0 ? delayMs : 0),
      this.#order++,
      process,
      callback,
    );
    if (this.#heap.length >= this.#sweepAt) this.#sweep();
    this.#push(event);
    return event;
  }

  /** Executes the next event. Returns false when there is none. */
  step(): boolean {
    for (;;) {
      const event = this.#pop();
      if (event === undefined) return false;
      const callback = event.callback;
      if (callback === undefined) continue;
      const process = event.process;
      if (process !== undefined) {
        if (!process.alive) continue;
        if (process.busyUntilMs > event.timeMs) {
          event.timeMs = process.busyUntilMs;
          this.#push(event);
          continue;
        }
      }
      this.#nowMs = event.timeMs;
      this.running = process;
      this.#steps++;
      event.callback = undefined;
      this.trace.addFloat(event.timeMs);
      this.trace.add(process === undefined ? -1 : process.node);
      callback();
      return true;
    }
  }

  static #before(a: ScheduledEvent, b: ScheduledEvent): boolean {
    return a.timeMs < b.timeMs || (a.timeMs === b.timeMs && a.order < b.order);
  }

  #push(event: ScheduledEvent): void {
    const heap = this.#heap;
    let at = heap.length;
    heap.push(event);
    while (at > 0) {
      const parent = (at - 1) >> 1;
      const above = heap[parent]!;
      if (!Scheduler.#before(event, above)) break;
      heap[at] = above;
      at = parent;
    }
    heap[at] = event;
  }

  #pop(): ScheduledEvent | undefined {
    const heap = this.#heap;
    const top = heap[0];
    const last = heap.pop();
    if (last !== undefined && last !== top) this.#sink(0, last);
    return top;
  }

  #sink(from: number, event: ScheduledEvent): void {
    const heap = this.#heap;
    const length = heap.length;
    let at = from;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= length) break;
      if (child + 1 < length && Scheduler.#before(heap[child + 1]!, heap[child]!)) child++;
      const below = heap[child]!;
      if (!Scheduler.#before(below, event)) break;
      heap[at] = below;
      at = child;
    }
    heap[at] = event;
  }

  /** Removes events that will never run, because timers are cancelled far more often than they fire. */
  #sweep(): void {
    const kept = this.#heap.filter(
      (event) => event.callback !== undefined && (event.process === undefined || event.process.alive),
    );
    this.#heap = kept;
    for (let at = (kept.length >> 1) - 1; at >= 0; at--) this.#sink(at, kept[at]!);
    this.#sweepAt = Math.max(SWEEP_FROM, kept.length * 2);
  }
}
