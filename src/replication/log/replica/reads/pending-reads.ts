/**
 * Reads of one group. They first wait until it is certain that no newer entry was committed elsewhere when they arrived, and then
 * until all entries committed by then are applied.
 */
import type { Clock } from '../../../../env/env.js';

/** The longest time for which reads are answered without a pause, because heartbeats, other groups and sockets have to wait. */
const READING_MS_PER_ITERATION = 5;

/** A listener that is notified at the moment when a linearizable read could have been answered. */
export interface Barrier {
  passed(): void;
  /** Called when the group could not confirm the barrier, which then has to be requested again. */
  refused(): void;
}

interface WaitingReads<Read> {
  readonly reads: readonly Read[];
  readonly barrier: Barrier | undefined;
}

/** Reads that may be answered once the entry `index` is applied. Those before `next` are already answered. */
interface ReadyReads<Read> extends WaitingReads<Read> {
  readonly index: number;
  next: number;
}

/** The replica that answers or rejects the reads. */
export interface ReadServer<Read> {
  serveRead(read: Read): void;
  refuseRead(read: Read): void;
}

export class PendingReads<Read> {
  readonly #clock: Clock;
  readonly #server: ReadServer<Read>;
  /** Waiting reads by the id that the core uses. */
  readonly #waiting = new Map<number, WaitingReads<Read>>();
  readonly #ready: ReadyReads<Read>[] = [];
  #nextId = 1;

  constructor(clock: Clock, server: ReadServer<Read>) {
    this.#clock = clock;
    this.#server = server;
  }

  /** Returns the id for `settle`. */
  add(reads: readonly Read[], barrier?: Barrier): number {
    const id = this.#nextId++;
    this.#waiting.set(id, { reads, barrier });
    return id;
  }

  /**
   * Records that the reads may be answered once `index` is applied. With -1 they are rejected, because this replica cannot answer
   * them.
   */
  settle(id: number, index: number): void {
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) return;
    this.#waiting.delete(id);
    const { reads, barrier } = waiting;
    if (index >= 0) {
      this.#ready.push({ index, reads, barrier, next: 0 });
      return;
    }
    for (const read of reads) this.#server.refuseRead(read);
    barrier?.refused();
  }

  get isNoneReady(): boolean {
    return this.#ready.length === 0;
  }

  /**
   * Answers the reads that are ready. Returns false if the time budget ran out first; the next loop iteration then answers the
   * rest before any further entry is applied.
   */
  serve(appliedIndex: number): boolean {
    const clock = this.#clock;
    const untilMs = clock.monotonicMs() + READING_MS_PER_ITERATION;
    const ready = this.#ready;
    let isInTime = true;
    let isDone = true;
    let kept = 0;
    for (const batch of ready) {
      const { index, reads } = batch;
      if (index <= appliedIndex) {
        while (isInTime && batch.next < reads.length) {
          this.#server.serveRead(reads[batch.next++]!);
          isInTime = clock.monotonicMs() < untilMs;
        }
        if (batch.next === reads.length) {
          batch.barrier?.passed();
          continue;
        }
        isDone = false;
      }
      ready[kept++] = batch;
    }
    ready.length = kept;
    return isDone;
  }
}
