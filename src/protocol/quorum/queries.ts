/**
 * Queries to peers: one message has all queries of one loop iteration to one peer. When a response takes longer than the peer's
 * usual p99, its reads query one more replica ("The Tail at Scale", Dean and Barroso 2013; Cassandra's rapid read protection).
 */
import { LIMITS } from '../../base/limits.js';
import type { QuorumContext } from './context.js';
import { type PendingRead, QueryBatch, type ReplicaPeer } from './in-flight.js';

/** The outcome of queries. */
export interface QueryEvents {
  /** The response is late, so one more replica should be queried. */
  late(read: PendingRead, member: number): void;
  /** No response will come. */
  onNoResponse(read: PendingRead, member: number): void;
}

/** The size of the filter for the keys of one loop iteration, large enough that few of them share a bit. */
const FILTER_BITS = 16_384;

/** Hashes only the length and the last bytes of a key, where keys differ most. */
function toFilterBit(key: Buffer): number {
  const { length } = key;
  let hash = length;
  for (let position = Math.max(0, length - 5); position < length; position++)
    hash = (hash * 31 + key[position]!) & 0xfffffff;
  return hash & (FILTER_BITS - 1);
}

export class Queries {
  readonly #context: QuorumContext;
  readonly #open: ReplicaPeer[] = [];
  /** One bit for each key that an open batch asks for. */
  readonly #keyFilter = new Uint8Array(FILTER_BITS / 8);

  constructor(context: QuorumContext) {
    this.#context = context;
  }

  get hasOpen(): boolean {
    return this.#open.length > 0;
  }

  query(peer: ReplicaPeer, read: PendingRead, member: number, knownVersion: number): void {
    let batch = peer.openQueries;
    if (batch === undefined) {
      batch = new QueryBatch();
      batch.sentMs = this.#context.nowMs;
      peer.openQueries = batch;
      peer.lastQueriedMs = this.#context.nowMs;
      this.#open.push(peer);
    }
    const { bucketId, key } = read.read;
    const bit = toFilterBit(key);
    this.#keyFilter[bit >> 3]! |= 1 << (bit & 7);
    batch.queries.push({ bucketId, key, knownVersion });
    batch.reads.push(read);
    batch.members.push(member);
    if (batch.queries.length >= LIMITS.maxCommandsPerEntry) {
      this.#context.closeWrites();
      this.#open.splice(this.#open.indexOf(peer), 1);
      this.#close(peer);
    }
  }

  /** Returns whether there may be an unsent query for this key. */
  mayHaveOpenQuery(key: Buffer): boolean {
    if (this.#open.length === 0) return false;
    const bit = toFilterBit(key);
    return (this.#keyFilter[bit >> 3]! & (1 << (bit & 7))) !== 0;
  }

  closeOpen(): void {
    if (this.#open.length === 0) return;
    for (const peer of this.#open) this.#close(peer);
    this.#open.length = 0;
    this.#keyFilter.fill(0);
  }

  #close(peer: ReplicaPeer): void {
    const batch = peer.openQueries;
    if (batch === undefined) return;
    peer.openQueries = undefined;
    const context = this.#context;
    const { speculationQuantile, minSpeculationMs } = context.timing;
    const usualMs = peer.latency.quantileMs(speculationQuantile);
    // A peer that has become unreachable in this loop iteration counts as late.
    batch.lateMs = batch.sentMs + (peer.reachable ? Math.max(usualMs, minSpeculationMs) : 0);
    const id = context.nextMessageId();
    peer.queries.set(id, batch);
    context.outbox.send(peer.id, { kind: 'read', id, queries: batch.queries });
  }

  /** Removes and returns the batch of queries that a response belongs to. */
  onResponse(peer: ReplicaPeer, id: number): QueryBatch | undefined {
    const batch = peer.queries.get(id);
    if (batch === undefined) return undefined;
    peer.queries.delete(id);
    peer.latency.record(this.#context.nowMs - batch.sentMs);
    return batch;
  }

  /** Treats all queries to this peer as late, so that no read waits for them. */
  markLate(peer: ReplicaPeer): void {
    for (const batch of peer.queries.values()) batch.lateMs = this.#context.nowMs;
  }

  /** All unanswered queries to this peer are lost, whether they were sent or not. */
  lost(peer: ReplicaPeer, events: QueryEvents): void {
    const lost = [...peer.queries.values()];
    peer.queries.clear();
    if (peer.openQueries !== undefined) {
      lost.push(peer.openQueries);
      peer.openQueries = undefined;
      this.#open.splice(this.#open.indexOf(peer), 1);
    }
    for (const batch of lost) this.#notifyNoResponse(batch, events);
  }

  tick(events: QueryEvents): void {
    const { nowMs, timing } = this.#context;
    for (const peer of this.#context.peers.all()) {
      if (peer.queries.size === 0) continue;
      for (const [id, batch] of peer.queries) {
        if (nowMs >= batch.sentMs + timing.timeoutMs) {
          peer.queries.delete(id);
          peer.latency.record(timing.timeoutMs);
          this.#notifyNoResponse(batch, events);
        } else if (!batch.late && nowMs >= batch.lateMs) {
          batch.late = true;
          for (let i = 0; i < batch.reads.length; i++) events.late(batch.reads[i]!, batch.members[i]!);
        }
      }
    }
  }

  #notifyNoResponse(batch: QueryBatch, events: QueryEvents): void {
    for (let i = 0; i < batch.reads.length; i++) events.onNoResponse(batch.reads[i]!, batch.members[i]!);
  }

  /** Returns when the next response becomes late, or Infinity if none is expected. */
  nextDeadlineMs(): number {
    let next = Number.POSITIVE_INFINITY;
    for (const peer of this.#context.peers.all()) {
      if (peer.queries.size === 0) continue;
      for (const batch of peer.queries.values()) if (!batch.late && batch.lateMs < next) next = batch.lateMs;
    }
    return next;
  }
}
