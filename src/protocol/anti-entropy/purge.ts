/**
 * The initiator's side of a purge, which permanently drops tombstones (deleted and expired records) once all replicas hold them.
 *
 * A dead record hides older values of its key. It may be dropped when no older value can ever come back. The first replica of a
 * group looks for slots that hold dead records older than the grace period, and asks all others whether the slot has the same
 * digest there. When all n agree, it tells all to drop the dead records up to a time, on condition that the slot still has that
 * digest. Why nothing comes back:
 *
 * 1. Digests cover all records of a slot, including dead ones, so at the time of the responses every replica held exactly the same
 *    records: for each dead key its tombstone, and no older value. (Two different sets of records have equal 32-bit digests once
 *    in four billion.)
 * 2. The request and every response are sent only after the journal is synced, so the reported records survive a crash. Responses
 *    and the command also wait until the old ones are written back, since a damaged journal can lack a tombstone and keep the value
 *    before it. A replica that loses its disk comes back empty, not older.
 * 3. Records only ever get newer, so a replica whose digest has changed since holds for each of those keys the tombstone or
 *    something newer. It does not take part in this purge, and drops the remaining tombstones when it learns of the purge (5).
 * 4. Messages in flight are younger. A write lives no longer than its time-out, a hint no longer than `maxHintAge`, which is at
 *    most the grace period, and an older value is no younger than the tombstone that replaced it. Clocks may differ by the drift,
 *    so the grace period counts from `marginMs` earlier than configured.
 * 5. A replica that missed the purge command, or that came back with the tombstones from its disk, offers them to another one in a
 *    comparison. That one answers `purged` with the time, and the first drops them as well: it had reported the same digest. So
 *    purges need no journal. A tombstone that reaches a replica which forgot the purge is soon held again by all, and purged
 *    again.
 * 6. A live record of an absent key is never refused because of a purge. It is missing because it was evicted or because a disk
 *    was lost; by 1 it cannot be older than a purged tombstone of its key.
 *
 * With one unreachable replica nothing is purged: it may hold an older value. Nothing is purged either while the replicas of a slot
 * change.
 */
import { invariant } from '../../base/errors.js';
import type { NodeId } from '../quorum/types.js';
import type { RepairedBucket, RepairGroup } from './repair-groups.js';
import type { RepairOutbox } from './repair-outbox.js';
import type { AntiEntropyOptions, ReplicaContents } from './types.js';

/** Slots examined in one tick; a flag rules almost all of them out. */
const SLOTS_PER_TICK = 4096;
/** The maximum number of slots scanned per tick for the age of their dead records, and so of slots in one query. */
const WALKS_PER_TICK = 64;

/** One purge query to all other replicas. */
interface Round {
  readonly id: number;
  readonly bucketId: number;
  readonly throughMs: number;
  readonly others: readonly NodeId[];
  readonly slots: readonly number[];
  readonly digests: readonly number[];
  /** For each slot, the number of responses with the same digest. */
  readonly agreeing: number[];
  readonly waiting: Set<NodeId>;
  deadlineMs: number;
}

/** One bucket in one group of which this node is the first replica. */
interface Sweep {
  readonly group: RepairGroup;
  readonly bucket: RepairedBucket;
  readonly others: readonly NodeId[];
}

export interface PurgeOptions extends AntiEntropyOptions {
  readonly outbox: RepairOutbox;
  readonly isReachable: (peer: NodeId) => boolean;
  readonly nextId: () => number;
}

export class PurgeDriver {
  readonly #options: PurgeOptions;
  readonly #contents: ReplicaContents;
  #groups: readonly RepairGroup[] = [];
  /** The buckets and groups that remain in the current pass over all slots. */
  #sweeps: Sweep[] = [];
  /** Index among the slots of the first sweep's group. */
  #position = 0;
  /** When the next pass starts. If undefined, it starts one interval after the next tick. */
  #nextSweepMs: number | undefined;
  #round: Round | undefined;

  constructor(options: PurgeOptions) {
    this.#options = options;
    this.#contents = options.contents;
  }

  setGroups(groups: readonly RepairGroup[]): void {
    this.#groups = groups;
    this.#sweeps = [];
    this.#round = undefined;
  }

  /** Returns the time up to which records are purged, rounded down to whole seconds so that it is compact. */
  #throughMs(timeMs: number): number {
    const { graceMs, maxClockDriftMs, responseTimeoutMs } = this.#options;
    const marginMs = 2 * maxClockDriftMs + responseTimeoutMs;
    return Math.max(0, Math.floor((timeMs - graceMs - marginMs) / 1000) * 1000);
  }

  get isSweeping(): boolean {
    return this.#round !== undefined || this.#sweeps.length > 0;
  }

  tick(nowMs: number, timeMs: number): void {
    const round = this.#round;
    if (round !== undefined) {
      if (nowMs >= round.deadlineMs) this.#endSweep(nowMs);
      return;
    }
    if (this.#sweeps.length === 0) {
      this.#nextSweepMs ??= nowMs + this.#options.intervalMs;
      if (nowMs < this.#nextSweepMs) return;
      this.#begin();
    }
    this.#scan(nowMs, this.#throughMs(timeMs));
    if (this.#sweeps.length === 0 && this.#round === undefined) this.#endSweep(nowMs);
  }

  #endSweep(nowMs: number): void {
    this.#round = undefined;
    this.#sweeps = [];
    this.#position = 0;
    this.#nextSweepMs = nowMs + this.#options.intervalMs;
  }

  #begin(): void {
    const { self } = this.#options;
    this.#position = 0;
    for (const group of this.#groups) {
      if (group.members[0] !== self || group.changing !== undefined) continue;
      for (const bucket of this.#contents.buckets()) {
        if (!bucket.antiEntropy) continue;
        const others = group.members.slice(1, bucket.n);
        if (others.every((peer) => this.#options.isReachable(peer)))
          this.#sweeps.push({ group, bucket, others });
      }
    }
  }

  /**
   * Scans further slots until the tick's budget is used up or a bucket ends with purgeable slots, and queries the other replicas
   * about those.
   */
  #scan(nowMs: number, throughMs: number): void {
    let walks = 0;
    const slots: number[] = [];
    for (let scanned = 0; scanned < SLOTS_PER_TICK && walks < WALKS_PER_TICK; scanned++) {
      const sweep = this.#sweeps[0];
      if (sweep === undefined) return;
      const slot = sweep.group.slots[this.#position];
      if (slot === undefined) {
        // A query covers one bucket, so the slots found so far are queried before moving on.
        if (slots.length > 0) break;
        this.#sweeps.shift();
        this.#position = 0;
        continue;
      }
      this.#position++;
      const { bucketId } = sweep.bucket;
      if (!this.#contents.deadInSlot(bucketId, slot)) continue;
      walks++;
      if (this.#contents.deadBefore(bucketId, slot, throughMs)) slots.push(slot);
      if (this.#options.hasTime?.() === false) break;
    }
    const sweep = this.#sweeps[0];
    if (slots.length > 0 && sweep !== undefined) this.#sendQuery(sweep, slots, throughMs, nowMs);
  }

  #sendQuery(sweep: Sweep, slots: readonly number[], throughMs: number, nowMs: number): void {
    const { outbox, responseTimeoutMs, nextId } = this.#options;
    const { bucketId } = sweep.bucket;
    const { others } = sweep;
    const id = nextId();
    const digests = slots.map((slot) => this.#contents.digestOfSlot(bucketId, slot));
    this.#round = {
      id,
      bucketId,
      throughMs,
      others,
      slots,
      digests,
      agreeing: slots.map(() => 0),
      waiting: new Set(others),
      deadlineMs: nowMs + responseTimeoutMs,
    };
    for (const peer of others)
      outbox.sendAfterPersist(peer, { kind: 'purge-query', id, bucketId, slots, digests });
    if (others.length === 0) this.#order();
  }

  /** Handles a response to the current query, and ignores any other. */
  handleResponse(from: NodeId, id: number, equal: readonly number[]): void {
    const round = this.#round;
    if (round === undefined || round.id !== id || !round.waiting.delete(from)) return;
    for (const position of equal) if (position < round.agreeing.length) round.agreeing[position]!++;
    if (round.waiting.size > 0) return;
    // This replica's own write-back gets as much time as the others'.
    round.deadlineMs += this.#options.responseTimeoutMs;
    const { whenWrittenBack = (order) => order() } = this.#options;
    whenWrittenBack(() => {
      if (this.#round === round) this.#order();
    });
  }

  /** Abandons the purges that involve an unreachable replica: it may miss the purge command, or have other records when it is back. */
  unreachable(peer: NodeId, nowMs: number): void {
    if (this.#round?.others.includes(peer)) this.#endSweep(nowMs);
    this.#sweeps = this.#sweeps.filter((sweep, position) => position === 0 || !sweep.others.includes(peer));
    if (this.#sweeps[0]?.others.includes(peer)) {
      this.#sweeps.shift();
      this.#position = 0;
    }
  }

  #order(): void {
    const round = this.#round;
    invariant(round !== undefined, 'a purge is ordered without a query');
    this.#round = undefined;
    const { bucketId, throughMs, others } = round;
    const slots: number[] = [];
    const digests: number[] = [];
    for (let i = 0; i < round.slots.length; i++) {
      if (!this.mayPurge(round.agreeing[i]!, others.length)) continue;
      slots.push(round.slots[i]!);
      digests.push(round.digests[i]!);
    }
    if (slots.length === 0) return;
    for (const peer of others)
      this.#options.outbox.send(peer, { kind: 'purge', bucketId, throughMs, slots, digests });
    this.execute(bucketId, throughMs, slots, digests);
  }

  /** True when all n replicas, this one and the others, have reported the same digest. */
  mayPurge(agreeing: number, others: number): boolean {
    return agreeing === others;
  }

  /** Drops the dead records of slots whose digest is still the reported one. */
  execute(bucketId: number, throughMs: number, slots: readonly number[], digests: readonly number[]): void {
    for (let i = 0; i < slots.length; i++) {
      const dropped = this.#contents.purge(bucketId, slots[i]!, digests[i], throughMs);
      if (dropped > 0) this.#options.outbox.counters.purged += dropped;
    }
  }
}
