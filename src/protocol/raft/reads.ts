/**
 * Linearizable reads without a log entry (thesis 6.4): read index, batched in heartbeat rounds, and leases (6.4.1).
 *
 * A read records the commit index. It is released once this node has proved that it still led after the read came in:
 * - a majority acknowledged a heartbeat round that was opened after it, or
 * - an entry that was proposed after it is held by a majority, which proves the same, or
 * - the lease holds (only with `leaseReads`), or this node alone is a majority.
 * And not before an entry of this term is committed: until then a new leader does not know which entries its predecessors have
 * committed. A read that comes from a follower may need none of this (`pair-reads.ts`).
 *
 * Invariants:
 * - waiting reads are released in the order they came, and a read no later than the effects that commit an entry proposed after it; both
 *   follow because rounds and last indices only grow along the queue;
 * - when leadership ends every waiting read is refused (index -1), in the same call.
 *
 * Departure: one round is in flight at a time; later reads share the next one. Under load that makes few, large rounds, as group
 * commit does for writes. The heartbeat timer repeats a round, so a lost one costs no more.
 */
import { LIMITS } from '../../base/limits.js';
import type { NodeId } from '../log-core.js';
import { NumberQueue } from './number-queue.js';
import type { RaftState } from './state.js';

/** After a read the lease is maintained for this time, for the next one. */
const LEASE_KEPT_MS = 10_000;

interface PendingRead {
  readonly id: number;
  /** The member that requested the read, or undefined for this node. */
  readonly from: NodeId | undefined;
  readonly index: number;
  /** Last index when the read came in: an entry with a later index was proposed after it. */
  readonly lastIndex: number;
  /** The round that covers it; undefined while it waits for one. */
  round: number | undefined;
}

/** The leader's side. */
export class LeaderReads {
  readonly #state: RaftState;
  #queue: PendingRead[] = [];
  /** Reads from this index on have no round yet. */
  #assigned = 0;
  #round = 0;
  #confirmedRound = 0;
  readonly #sentAtMs = new NumberQueue();
  readonly #sentAtWallMs = new NumberQueue();
  #leaseUntilMs = Number.NEGATIVE_INFINITY;
  #leaseUntilWallMs = Number.NEGATIVE_INFINITY;
  #leaseForfeited = false;
  /** Time of the last read, or of the beginning of leadership. */
  #lastReadMs = Number.NEGATIVE_INFINITY;
  readonly #acknowledgedRound = (id: NodeId): number =>
    id === this.#state.id ? this.#round : (this.#state.progress.get(id)?.acknowledgedRound ?? 0);

  constructor(state: RaftState) {
    this.#state = state;
  }

  /** The latest opened round, which heartbeats include. */
  get round(): number {
    return this.#round;
  }

  get waiting(): number {
    return this.#queue.length;
  }

  /** Whether a round should be opened now. */
  get wantsRound(): boolean {
    return this.#assigned < this.#queue.length && this.#confirmedRound === this.#round;
  }

  /** Registers a read of this node (`from` undefined) or of another member. */
  register(id: number, from: NodeId | undefined): void {
    const state = this.#state;
    const index = state.readIndex;
    this.#lastReadMs = state.nowMs;
    if (this.#knowsCommitted() && (state.selfIsQuorum || this.leaseHolds())) {
      this.#respond(id, from, index);
      return;
    }
    if (this.#queue.length >= LIMITS.maxPendingReads) {
      this.#respond(id, from, -1);
      return;
    }
    this.#queue.push({ id, from, index, lastIndex: state.log.lastIndex, round: undefined });
    state.sendPending = true;
  }

  /** Returns the index for a read that needs no further proof of leadership, or undefined while the commit index is not known. */
  admitConfirmed(): number | undefined {
    this.#lastReadMs = this.#state.nowMs;
    return this.#knowsCommitted() ? this.#state.readIndex : undefined;
  }

  /** Opens a round that covers every read registered so far; the caller must send the heartbeats now. */
  openRound(): void {
    this.#round++;
    this.#sentAtMs.push(this.#state.nowMs);
    this.#sentAtWallMs.push(this.#wallMs());
    for (; this.#assigned < this.#queue.length; this.#assigned++)
      this.#queue[this.#assigned]!.round = this.#round;
  }

  /** A member has acknowledged a round. */
  roundAcknowledged(): void {
    const confirmed = this.#state.voters.committedIndex(this.#acknowledgedRound);
    if (confirmed <= this.#confirmedRound) return;
    let sentAtMs = Number.NEGATIVE_INFINITY;
    let sentAtWallMs = Number.NEGATIVE_INFINITY;
    for (; this.#confirmedRound < confirmed; this.#confirmedRound++) {
      sentAtMs = this.#sentAtMs.shift() ?? sentAtMs;
      sentAtWallMs = this.#sentAtWallMs.shift() ?? sentAtWallMs;
    }
    const { promisedMs, options } = this.#state;
    // Counted from when the round was sent: the followers' promise began no earlier than that.
    const leaseMs = promisedMs * (1 - options.maxClockDrift);
    this.#leaseUntilMs = sentAtMs + leaseMs;
    this.#leaseUntilWallMs = sentAtWallMs + leaseMs;
    if (this.wantsRound) this.#state.sendPending = true;
    this.release();
  }

  /** Returns whether leadership has been confirmed since the read arrived. */
  isConfirmed(read: { readonly round: number | undefined; readonly lastIndex: number }): boolean {
    if (this.#state.selfIsQuorum || read.lastIndex < this.#state.settledIndex) return true;
    return read.round !== undefined && read.round <= this.#confirmedRound;
  }

  /** Answers the reads whose leadership check has passed. To be called whenever a round or the commit index has advanced. */
  release(): void {
    if (this.#queue.length === 0 || !this.#knowsCommitted()) return;
    let count = 0;
    while (count < this.#queue.length && this.isConfirmed(this.#queue[count]!)) count++;
    if (count === 0) return;
    const released = this.#queue.splice(0, count);
    this.#assigned = Math.max(0, this.#assigned - count);
    for (const read of released) this.#respond(read.id, read.from, read.index);
  }

  /** True while no other leader can have been elected, because the followers have promised not to vote. */
  leaseHolds(): boolean {
    if (!this.#state.options.leaseReads || this.#leaseForfeited) return false;
    return this.#state.nowMs < this.#leaseUntilMs && !this.hasSlept();
  }

  /**
   * Returns whether the lease has expired by the wall clock, which also runs while this machine is suspended and the others keep
   * running.
   */
  hasSlept(): boolean {
    return this.#wallMs() >= this.#leaseUntilWallMs;
  }

  #wallMs(): number {
    return this.#state.options.wallMs?.() ?? this.#state.nowMs;
  }

  /** Whether the lease should be renewed, which it is only while there are recent reads. */
  get wantsLease(): boolean {
    const { options, nowMs } = this.#state;
    return options.leaseReads && nowMs - this.#lastReadMs < LEASE_KEPT_MS;
  }

  /**
   * Gives up the lease for the rest of this term, because a transfer lets another node campaign despite the lease, whenever the
   * request arrives.
   */
  forfeitLease(): void {
    this.#leaseForfeited = true;
  }

  /** Leadership begins or ends: refuses waiting reads and forgets all rounds. */
  reset(): void {
    const refused = this.#queue;
    this.#queue = [];
    this.#assigned = 0;
    this.#round = 0;
    this.#confirmedRound = 0;
    this.#sentAtMs.clear();
    this.#sentAtWallMs.clear();
    this.#leaseUntilMs = Number.NEGATIVE_INFINITY;
    this.#leaseForfeited = false;
    this.#lastReadMs = this.#state.nowMs;
    for (const read of refused) this.#respond(read.id, read.from, -1);
  }

  /**
   * Returns whether an entry of this leader's term is committed, so that its commit index covers everything that was ever
   * committed.
   */
  #knowsCommitted(): boolean {
    return this.#state.commitIndex >= this.#state.termStartIndex;
  }

  #respond(id: number, from: NodeId | undefined, index: number): void {
    const state = this.#state;
    if (from === undefined) {
      state.outbox.readReady(id, index);
      return;
    }
    state.outbox.send(from, { kind: 'read-index-response', term: state.term, id, index });
  }
}

interface ForwardedRead {
  readonly id: number;
  readonly expiresAtMs: number;
}

/**
 * The follower's side: reads forwarded to the leader.
 *
 * Request ids start at a random number, so that a response to a read from before a restart, which may be too old, is never
 * mistaken for a response to a current read.
 */
export class ForwardedReads {
  readonly #state: RaftState;
  readonly #pending = new Map<number, ForwardedRead>();
  #nextWireId: number;

  constructor(state: RaftState) {
    this.#state = state;
    this.#nextWireId = Math.floor(state.options.random() * 2 ** 48);
  }

  get waiting(): number {
    return this.#pending.size;
  }

  /** Forwards a read to the leader, or refuses it when none is known. */
  forward(id: number): void {
    const state = this.#state;
    if (state.leader === undefined || this.#pending.size >= LIMITS.maxPendingReads) {
      state.outbox.readReady(id, -1);
      return;
    }
    const wireId = this.#nextWireId++;
    this.#pending.set(wireId, { id, expiresAtMs: state.nowMs + state.options.electionTimeoutMs });
    state.outbox.send(state.leader, { kind: 'read-index-request', term: state.term, id: wireId });
  }

  onResponse(wireId: number, index: number): void {
    const read = this.#pending.get(wireId);
    if (read === undefined) return;
    // The index is valid for earlier reads too. They must not be overtaken while they wait for a round that this one did not need.
    if (index >= 0)
      for (const [earlierId, earlier] of this.#pending) {
        if (earlierId === wireId) break;
        this.#pending.delete(earlierId);
        this.#state.outbox.readReady(earlier.id, index);
      }
    this.#pending.delete(wireId);
    this.#state.outbox.readReady(read.id, index);
  }

  /** Rejects the reads whose response is overdue, because it may have been lost. */
  expire(): void {
    for (const [wireId, read] of this.#pending) {
      if (read.expiresAtMs > this.#state.nowMs) return;
      this.#pending.delete(wireId);
      this.#state.outbox.readReady(read.id, -1);
    }
  }

  /** Rejects all forwarded reads, because the leader is gone and will not respond. */
  refuseAll(): void {
    for (const read of this.#pending.values()) this.#state.outbox.readReady(read.id, -1);
    this.#pending.clear();
  }
}
