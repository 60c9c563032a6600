/**
 * Buckets that evict remove records without a tombstone. A replica that was away may then be the only one to hold a key, with a
 * value that was replaced meanwhile. This module distinguishes such a record from one that others have merely missed or evicted
 * themselves.
 *
 * Each replica keeps, for each slot, the highest version that it has removed, and when that record was last used
 * (`src/store/eventual/removal-bounds.ts`). After every comparison the two replicas tell each other for which buckets they have
 * *learned* everything that the other had at its beginning. A record of an absent key, offered by another replica, is then
 *
 * - taken when it is above the bound of its slot, or when that replica has learned of everything that was removed there;
 * - refused otherwise, and its holder is told how long ago the removed records were last used. The holder
 *   - keeps it if it has since learned from enough others that one of them must have any write it missed,
 *   - keeps it for now if it learns from them regularly: the next comparison with them decides,
 *   - drops it otherwise, since it was away.
 *
 * Why nothing replaced comes back. Let a write be acknowledged by w of n replicas, and X hold something older. X can have learned
 * everything from one of these w, M, only while M had the write, or had removed it: then X would have got it, or would have been
 * refused and have dropped its record. With n - w > 1 another replica may have got the older record from X after it had learned
 * from M; so in that case the minimum over all replicas counts, and a replica that accepted a late record learns nothing from
 * comparisons in progress.
 *
 * All times are of this process's monotonic clock; between nodes only durations are sent, and a delay in transit errs on the safe
 * side.
 */

import type { NodeId } from '../quorum/types.js';
import { COUNTERS_PER_MS, MAX_ORDINALS } from '../time/hybrid-clock.js';
import type { NamedRecord, RemovalState } from './messages.js';
import { listRepairPeers, type RepairGroup } from './repair-groups.js';
import type { RepairOutbox } from './repair-outbox.js';
import type { RemovalContents, RemovingBucket } from './types.js';

/** A replica learns regularly when it has done so within this number of intervals between comparisons. */
const REGULAR_INTERVALS = 3;
const NEVER_MS = Number.NEGATIVE_INFINITY;

/** The state of one bucket between this node and one other replica. */
interface Known {
  /** The other replica has learned everything that this node had at this time. */
  seenMs: number;
  /** This node has learned everything that the other replica had at this time. */
  learnedMs: number;
  /** The highest version that the other replica had at `learnedMs`. */
  learnedVersion: number;
  /**
   * The last time that a record could not be reconciled with the other replica: it may have been replaced, or was too far ahead
   * of this node's clock.
   */
  mismatchMs: number;
}

/** The latest comparison, begun by either side. */
interface StartedComparison {
  readonly id: number;
  readonly atMs: number;
  /** The highest versions here at that time, by bucket. */
  readonly versions: ReadonlyMap<number, number>;
}

interface Pair {
  readonly group: RepairGroup;
  readonly peer: NodeId;
  readonly known: Map<number, Known>;
  begun: StartedComparison | undefined;
}

export interface RemovalKnowledgeOptions {
  readonly self: NodeId;
  readonly contents: RemovalContents;
  readonly outbox: RepairOutbox;
  readonly intervalMs: number;
  readonly responseTimeoutMs: number;
  readonly maxClockDriftMs: number;
}

export class RemovalKnowledge {
  readonly #options: RemovalKnowledgeOptions;
  #pairs: Pair[] = [];
  #nowMs = 0;
  /** The time of the first `noteTime` call. Records removed by an earlier process were last used before it. */
  #startedMs: number | undefined;

  constructor(options: RemovalKnowledgeOptions) {
    this.#options = options;
  }

  noteTime(nowMs: number): void {
    this.#startedMs ??= nowMs;
    this.#nowMs = nowMs;
  }

  setGroups(groups: readonly RepairGroup[]): void {
    const { self } = this.#options;
    const before = new Map(this.#pairs.map((pair) => [formatKey(pair), pair]));
    this.#pairs = [];
    for (const group of groups) {
      if (!group.members.includes(self)) continue;
      for (const peer of group.members) {
        if (peer === self) continue;
        const known = before.get(formatKey({ group, peer }))?.known ?? new Map<number, Known>();
        this.#pairs.push({ group, peer, known, begun: undefined });
      }
    }
    this.#applyAll();
  }

  /** The link to this peer broke, or it restarted: it may have fallen back to the records on its disk. */
  peerReset(peer: NodeId): void {
    for (const pair of this.#pairs) {
      if (pair.peer !== peer) continue;
      pair.begun = undefined;
      for (const known of pair.known.values()) known.seenMs = NEVER_MS;
    }
    this.#applyAll();
  }

  #getKnown(pair: Pair, bucketId: number): Known {
    let known = pair.known.get(bucketId);
    if (known === undefined) {
      known = { seenMs: NEVER_MS, learnedMs: NEVER_MS, learnedVersion: 0, mismatchMs: NEVER_MS };
      pair.known.set(bucketId, known);
    }
    return known;
  }

  // Comparisons

  /** A comparison begins, requested by this node or by the peer. */
  comparisonStarted(group: number, peer: NodeId, id: number): void {
    const pair = this.#pairs.find((one) => one.group.group === group && one.peer === peer);
    if (pair === undefined) return;
    const { contents } = this.#options;
    const versions = new Map(
      contents.removingBuckets().map(({ bucketId }) => [bucketId, contents.highestVersion(bucketId)]),
    );
    pair.begun = versions.size === 0 ? undefined : { id, atMs: this.#nowMs, versions };
    this.#applyAll();
  }

  /** Called when records of the peer were neither merged nor refused, so that neither side learns from the comparison. */
  cancelComparisons(peer: NodeId): void {
    for (const pair of this.#pairs) if (pair.peer === peer) pair.begun = undefined;
    this.#applyAll();
  }

  /** A comparison requested by this node is complete for these buckets. */
  ended(peer: NodeId, id: number, bucketIds: readonly number[]): void {
    const pair = this.#findStartedPair(peer, id);
    if (pair === undefined) return;
    const states = this.#listStates(pair, new Set(bucketIds));
    if (states.length > 0)
      this.#options.outbox.sendAfterPersist(peer, { kind: 'compared', id, buckets: states });
  }

  /**
   * Handles the peer's report of what it learned from a comparison. If `mustReply` is true, the peer initiated the comparison and
   * expects the same report in return.
   */
  compared(peer: NodeId, id: number, buckets: readonly RemovalState[], mustReply: boolean): void {
    const pair = this.#findStartedPair(peer, id);
    if (pair?.begun === undefined) return;
    const { atMs } = pair.begun;
    const own = new Map(
      this.#listStates(pair, new Set(buckets.map(({ bucketId }) => bucketId))).map((state) => [
        state.bucketId,
        state,
      ]),
    );
    for (const { bucketId, hasLearned, version } of buckets) {
      const state = own.get(bucketId);
      if (state === undefined) continue;
      const known = this.#getKnown(pair, bucketId);
      if (hasLearned) known.seenMs = atMs;
      if (!state.hasLearned) continue;
      known.learnedMs = atMs;
      known.learnedVersion = Math.max(known.learnedVersion, version);
    }
    if (mustReply)
      this.#options.outbox.sendAfterPersist(peer, {
        kind: 'compared-answer',
        id,
        buckets: [...own.values()],
      });
    pair.begun = undefined;
    this.#applyAll();
  }

  #findStartedPair(peer: NodeId, id: number): Pair | undefined {
    return this.#pairs.find((pair) => pair.peer === peer && pair.begun?.id === id);
  }

  /** What this node has learned by the latest comparison. */
  #listStates(pair: Pair, bucketIds: ReadonlySet<number>): RemovalState[] {
    const { begun: comparisonStarted } = pair;
    if (comparisonStarted === undefined) return [];
    const states: RemovalState[] = [];
    for (const [bucketId, version] of comparisonStarted.versions) {
      if (!bucketIds.has(bucketId)) continue;
      const sinceMs = Math.max(
        this.#getKnown(pair, bucketId).mismatchMs,
        this.#options.contents.takenLateMs(bucketId),
      );
      states.push({ bucketId, hasLearned: sinceMs < comparisonStarted.atMs, version });
    }
    return states;
  }

  /** Records that a newer record from the peer was rejected because it is too far ahead of this node's clock. */
  missed(peer: NodeId, bucketId: number): void {
    this.#noteMismatch(peer, bucketId);
  }

  #noteMismatch(peer: NodeId, bucketId: number): void {
    for (const pair of this.#pairs)
      if (pair.peer === peer) this.#getKnown(pair, bucketId).mismatchMs = this.#nowMs;
  }

  #applyAll(): void {
    for (const bucket of this.#options.contents.removingBuckets()) this.#apply(bucket);
  }

  /** Tells the store the consequences for reads, for late records, and for further removals. */
  #apply(bucket: RemovingBucket): void {
    const { bucketId } = bucket;
    let learnedVersion = Number.POSITIVE_INFINITY;
    for (const { group } of this.#listPairs(bucket)) {
      const versions = this.#listPairs(bucket)
        .filter((pair) => pair.group === group)
        .map((pair) => this.#getKnown(pair, bucketId).learnedVersion);
      learnedVersion = Math.min(learnedVersion, nthHighest(versions, countMissable(bucket, group)) ?? 0);
    }
    if (learnedVersion === Number.POSITIVE_INFINITY) learnedVersion = 0;
    // Writes in progress may have a version from a clock that is behind.
    const margin = this.#options.maxClockDriftMs * COUNTERS_PER_MS * MAX_ORDINALS;
    this.#options.contents.noteKnowledge(bucketId, {
      seenByAllMs: this.#seenByAllMs(bucket),
      learnedVersion: Math.max(0, learnedVersion - margin),
      isBeingCompared: this.#listPairs(bucket).some(
        ({ begun: comparisonStarted }) => comparisonStarted !== undefined,
      ),
    });
  }

  #listPairs(bucket: RemovingBucket): Pair[] {
    const { self } = this.#options;
    return this.#pairs.filter(({ group, peer }) => {
      const replicas = listRepairPeers(group, bucket);
      return replicas.includes(self) && replicas.includes(peer);
    });
  }

  #seenByAllMs(bucket: RemovingBucket): number {
    const times = this.#listPairs(bucket).map((pair) => this.#getKnown(pair, bucket.bucketId).seenMs);
    return Math.min(...times);
  }

  // Records that only one side holds

  /**
   * Returns the time up to which the peer has seen all removals on this node, for judging the records that it offers. Infinite if
   * the bucket has no removals.
   */
  seenMs(peer: NodeId, bucketId: number): number {
    const bucket = this.#removing(bucketId);
    if (bucket === undefined) return Number.POSITIVE_INFINITY;
    const pairs = this.#listPairs(bucket).filter((pair) => pair.peer === peer);
    if (pairs.some(({ group }) => countMissable(bucket, group) > 1)) return this.#seenByAllMs(bucket);
    return Math.min(...pairs.map((pair) => this.#getKnown(pair, bucketId).seenMs));
  }

  #removing(bucketId: number): RemovingBucket | undefined {
    return this.#options.contents.removingBuckets().find((bucket) => bucket.bucketId === bucketId);
  }

  /** Tells the peer that these records, which it offered for one bucket and these slots, may have been replaced. */
  refuse(peer: NodeId, bucketId: number, slots: Iterable<number>, records: readonly NamedRecord[]): void {
    const { contents, outbox } = this.#options;
    let usedMs = this.#startedMs ?? this.#nowMs;
    for (const slot of slots) usedMs = Math.max(usedMs, contents.removedUsedMs(bucketId, slot));
    const unusedMs = Math.max(0, Math.floor(this.#nowMs - usedMs));
    outbox.send(peer, { kind: 'replaced', bucketId, unusedMs, records });
  }

  /**
   * Handles the peer's rejection of these records: it has none for their keys, and may have removed newer ones that were last
   * used `unusedMs` ago.
   */
  refused(peer: NodeId, bucketId: number, unusedMs: number, records: readonly NamedRecord[]): void {
    const bucket = this.#removing(bucketId);
    if (bucket === undefined) return;
    const { contents, intervalMs, responseTimeoutMs } = this.#options;
    const learnedMs = this.#learnedFromOthersMs(bucket, peer);
    if (learnedMs > this.#nowMs - unusedMs + responseTimeoutMs) return;
    if (learnedMs > this.#nowMs - REGULAR_INTERVALS * intervalMs) this.#noteMismatch(peer, bucketId);
    else for (const { key, version } of records) contents.dropRecord(bucketId, key, version);
  }

  /**
   * Returns the time up to which this node has learned everything from enough replicas, other than this peer, that one of them
   * has any write it missed.
   */
  #learnedFromOthersMs(bucket: RemovingBucket, peer: NodeId): number {
    const { bucketId } = bucket;
    const pairs = this.#listPairs(bucket);
    let learnedMs = Number.POSITIVE_INFINITY;
    for (const { group } of pairs.filter((pair) => pair.peer === peer)) {
      const times = pairs
        .filter((pair) => pair.group === group && pair.peer !== peer)
        .map((pair) => this.#getKnown(pair, bucketId).learnedMs);
      learnedMs = Math.min(learnedMs, nthHighest(times, countMissable(bucket, group)) ?? NEVER_MS);
    }
    return learnedMs > this.#options.contents.takenLateMs(bucketId) ? learnedMs : NEVER_MS;
  }
}

/** Number of replicas in a group that an acknowledged write may have missed. */
function countMissable(bucket: RemovingBucket, group: RepairGroup): number {
  const replicas = listRepairPeers(group, bucket).length;
  return replicas - Math.min(bucket.w, replicas);
}

/** Returns the nth highest value, counting from 1. Returns infinity for 0, and undefined if there are fewer values. */
function nthHighest(values: readonly number[], nth: number): number | undefined {
  if (nth === 0) return Number.POSITIVE_INFINITY;
  return [...values].sort((one, other) => other - one)[nth - 1];
}

function formatKey({ group, peer }: Pick<Pair, 'group' | 'peer'>): string {
  return `${group.group}/${group.members.join(',')}/${peer}`;
}
