/**
 * Limits the time that a replica spends on reads between two ticks. Reads whose work grows with the data are timed. Once they have
 * used up the budget, further ones wait here, so that heartbeats and writes go on between them and abandoned ones can be dropped.
 *
 * Invariants:
 * - a waiting read never sees the later writes of its pipeline: entries are applied only up to its `maxIndex`;
 * - stale and recent reads are served in their order, since the state may change between them.
 */
import type { ReadMachine } from '../../../../store/machine/roles.js';
import { DROPPED_READ } from '../../../abandoned-requests.js';
import type { PendingRequest } from '../pending.js';
import type { ReplicaView } from '../replica-view.js';
import type { RequestSizeLimits } from '../size-limits.js';

const BUDGET_MS = 50;
/** A write or an election takes several iterations. So after reads that took this long, the next ones wait for a moment. */
const LONG_MS = 100;
const BREAK_MS = 20;

type ReadingReplica = Pick<
  ReplicaView<ReadMachine>,
  'host' | 'core' | 'isReady' | 'appliedIndex' | 'markDirty'
>;

interface WaitingRead {
  readonly request: PendingRequest;
  readonly isStale: boolean;
  readonly maxIndex: number;
  readonly serve: () => void;
}

export class SlowReads {
  readonly #replica: ReadingReplica;
  readonly #sizeLimits: Pick<RequestSizeLimits, 'checkRead'>;
  /** The limits on requests in flight bound this queue. */
  #reads: WaitingRead[] = [];
  #maxIndex = Number.POSITIVE_INFINITY;
  #spentMs = 0;
  #breakUntilMs = Number.NEGATIVE_INFINITY;

  constructor(replica: ReadingReplica, sizeLimits: Pick<RequestSizeLimits, 'checkRead'>) {
    this.#replica = replica;
    this.#sizeLimits = sizeLimits;
  }

  get hasReads(): boolean {
    return this.#reads.length > 0;
  }

  mayApply(index: number): boolean {
    return index <= this.#maxIndex;
  }

  tick(nowMs: number): void {
    if (nowMs < this.#breakUntilMs) return;
    this.#spentMs = 0;
    if (this.hasReads) this.#replica.markDirty();
  }

  /** Calls `serve` now or in a later iteration, unless the read is too large or abandoned. */
  admit(request: PendingRequest, isStale: boolean, serve: () => void): void {
    if (!this.hasReads && this.#spentMs < BUDGET_MS) {
      this.#run(request, serve);
      return;
    }
    const { core, appliedIndex } = this.#replica;
    // Stale reads can arrive without end, so they must let the entries pass that were committed before them.
    const maxIndex = isStale ? Math.max(appliedIndex, core.status().commitIndex) : appliedIndex;
    this.#reads.push({ request, isStale, maxIndex, serve });
    this.#maxIndex = Math.min(this.#maxIndex, maxIndex);
    this.#replica.markDirty();
  }

  #run(request: PendingRequest, serve: () => void): void {
    const { env, busy } = this.#replica.host;
    const beganMs = env.clock.monotonicMs();
    const error = busy.abandoned.has(request.requestId) ? DROPPED_READ : this.#sizeLimits.checkRead(request);
    if (error === undefined) serve();
    else request.respond(error);
    const nowMs = env.clock.monotonicMs();
    this.#spentMs += nowMs - beganMs;
    if (this.#spentMs >= LONG_MS) this.#breakUntilMs = nowMs + BREAK_MS;
  }

  serveWaiting(): void {
    if (!this.#replica.isReady) this.rejectReads();
    if (this.#spentMs >= BUDGET_MS) return;
    while (this.hasReads && this.#spentMs < BUDGET_MS) {
      const { request, serve } = this.#reads.shift()!;
      this.#run(request, serve);
    }
    this.#keep(this.#reads);
  }

  /** Rejects the waiting reads, so that they are retried. */
  rejectReads({ keepsStale = false } = {}): void {
    const reads = this.#reads;
    this.#keep(reads.filter(({ isStale }) => keepsStale && isStale));
    // An entry may have waited for them.
    if (reads.length > 0) this.#replica.markDirty();
    for (const { request, isStale } of reads) if (!keepsStale || !isStale) request.refuse('not-leader');
  }

  #keep(reads: WaitingRead[]): void {
    this.#reads = reads;
    this.#maxIndex = reads.reduce(
      (least, { maxIndex }) => Math.min(least, maxIndex),
      Number.POSITIVE_INFINITY,
    );
  }
}
