/**
 * Reads of one group. They first wait until it is certain that no newer entry was committed elsewhere when they arrived, and then
 * until all entries committed by then are applied.
 *
 * Invariant: a read that arrives confirmed does not overtake a waiting read of the same node, which may be of the same pipeline.
 */
import { invariant } from '../../../../base/errors.js';
import type { Clock } from '../../../../env/env.js';
import type { NodeId } from '../../../../protocol/log-core.js';

/** The longest time for which reads are answered without a pause, because heartbeats, other groups and sockets have to wait. */
export const READING_MS_PER_ITERATION = 5;

/** A listener that is notified at the moment when a linearizable read could have been answered. */
export interface Barrier {
  passed(): void;
  /** Called when the group could not confirm the barrier, which then has to be requested again. */
  refused(): void;
}

interface ReadBatch<Read> {
  readonly reads: Read[];
  readonly barrier: Barrier | undefined;
}

interface WaitingReads<Read> extends ReadBatch<Read> {
  /** The confirmed reads that wait only for these. */
  readonly behind: ReadyReads<Read>[];
}

/** Reads that may be answered once the entry `index` is applied. Those before `next` are already answered. */
interface ReadyReads<Read> extends ReadBatch<Read> {
  readonly index: number;
  next: number;
}

/** The reads from `next` on are ready too. A server that answers some of them advances `next`. */
export type LaterReads<Read> = Pick<ReadyReads<Read>, 'reads' | 'next'>;

/** The replica that answers or rejects the reads. */
export interface ReadServer<Read> {
  serveRead(read: Read, later: LaterReads<Read>): void;
  refuseRead(read: Read): void;
}

export class PendingReads<Read> {
  readonly #clock: Clock;
  readonly #server: ReadServer<Read>;
  /** Waiting reads by the id that the core uses. */
  readonly #waiting = new Map<number, WaitingReads<Read>>();
  readonly #ready: ReadyReads<Read>[] = [];
  /** The id of the last reads from each node that needed one. */
  readonly #lastIds = new Map<NodeId, number>();
  /** The last entry that may be applied before each batch that `checkInvariants` has seen. */
  readonly #dueIndexes = new WeakMap<ReadyReads<Read>, number>();
  #nextId = 1;

  constructor(clock: Clock, server: ReadServer<Read>) {
    this.#clock = clock;
    this.#server = server;
  }

  /** Whether every read and barrier has its read index. */
  get isNoneWaiting(): boolean {
    return this.#waiting.size === 0;
  }

  /** Returns the id for `settle`. `senders` are the nodes that have forwarded some of the reads. */
  add(reads: Read[], senders: readonly NodeId[]): number {
    for (const sender of senders) this.#lastIds.set(sender, this.#nextId);
    return this.#wait(reads, undefined);
  }

  /** Returns the id for `settle`. */
  addBarrier(barrier: Barrier): number {
    return this.#wait([], barrier);
  }

  #wait(reads: Read[], barrier: Barrier | undefined): number {
    const id = this.#nextId++;
    this.#waiting.set(id, { reads, barrier, behind: [] });
    return id;
  }

  /** Adds a read whose index is already known. */
  addConfirmed(read: Read, sender: NodeId, index: number): void {
    const batches = this.#waiting.get(this.#lastIds.get(sender) ?? 0)?.behind ?? this.#ready;
    const last = batches.at(-1);
    if (last?.index === index) last.reads.push(read);
    else batches.push({ index, reads: [read], barrier: undefined, next: 0 });
  }

  /**
   * Records that the reads may be answered once `index` is applied. With -1 they are rejected, because this replica cannot answer
   * them.
   */
  settle(id: number, index: number): void {
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) return;
    this.#waiting.delete(id);
    const { reads, barrier, behind } = waiting;
    if (index >= 0) {
      this.#ready.push({ index, reads, barrier, next: 0 }, ...behind);
      return;
    }
    for (const batch of [waiting, ...behind]) this.#refuse(batch);
  }

  /** Part of `Replica.checkInvariants`. `isContinuous`: only entries have moved the applied index since the last call. */
  checkInvariants(appliedIndex: number, isContinuous: boolean): void {
    for (const batch of this.#ready) {
      const dueIndex = isContinuous ? this.#dueIndexes.get(batch) : undefined;
      if (dueIndex === undefined) this.#dueIndexes.set(batch, Math.max(batch.index, appliedIndex));
      else invariant(appliedIndex <= dueIndex, 'a read that is ready is answered before the next entry');
    }
  }

  /** Rejects the reads that wait for a later entry than this one. */
  refuseAfter(index: number): void {
    const ready = this.#ready.splice(0);
    for (const batch of ready) if (batch.index <= index || batch.next > 0) this.#ready.push(batch);
    for (const batch of ready) if (batch.index > index && batch.next === 0) this.#refuse(batch);
  }

  /** Rejects all reads and barriers, because this replica will neither confirm nor apply anything more. */
  refuseAll(): void {
    for (const { reads, next, barrier } of this.#ready.splice(0))
      this.#refuse({ reads: reads.slice(next), barrier });
    for (const id of [...this.#waiting.keys()]) this.settle(id, -1);
  }

  #refuse({ reads, barrier }: ReadBatch<Read>): void {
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
          this.#server.serveRead(reads[batch.next++]!, batch);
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
