/**
 * Records in transit between two replicas: collected into batches that fit into one frame, and merged on arrival.
 *
 * Invariants:
 * - a batch exceeds its bound only by the records of the key hash that filled it (one large record travels alone; keys with equal
 *   hashes cannot be told apart by ranges, so they stay together);
 * - collecting records for a range resumes at a key hash, so repeating a request always makes progress;
 * - a batch is journaled as it arrived, once any of it was applied, except for records that were refused though a replay would
 *   accept them.
 */
import { computeKeyHash, keyHashToSlot } from '../../base/slots.js';
import { forEachMutation, MutationEncoder } from '../quorum/codec.js';
import type { MutationBatch } from '../quorum/types.js';
import { highestVersionAt } from '../time/hybrid-clock.js';
import { rangeWidth } from './merkle.js';
import type { ListedRange, NamedRecord, PurgeNote, RangeName } from './messages.js';
import type { ReplicaContents } from './types.js';

/** Returns the first key hash of a range. */
export function rangeBegin(range: RangeName): number {
  return range.index * rangeWidth(range.level);
}

/** Returns the first key hash of a range that is not skipped. */
export function rangeStart(range: RangeName): number {
  return rangeBegin(range) + range.skip;
}

/** Returns the first key hash after a range. */
export function rangeEnd(range: RangeName): number {
  return (range.index + 1) * rangeWidth(range.level);
}

/** Returns the key hashes and versions of a range's records, and the sum of their digests. */
export function listRange(contents: ReplicaContents, range: RangeName): Omit<ListedRange, 'range'> {
  const keyHashes: number[] = [];
  const versions: number[] = [];
  let digest = 0;
  contents.scanVersions(
    range.bucketId,
    rangeStart(range),
    rangeEnd(range),
    (keyHash, _key, version, _expiry, added) => {
      keyHashes.push(keyHash);
      versions.push(version);
      digest = (digest + added) >>> 0;
      return true;
    },
  );
  return { keyHashes, versions, digest };
}

/** Gathers records into one batch of bounded size. */
export class RecordPacker {
  readonly #contents: ReplicaContents;
  readonly #encoder = new MutationEncoder();
  readonly #maxBytes: number;

  constructor(contents: ReplicaContents, maxBytes: number) {
    this.#contents = contents;
    this.#maxBytes = maxBytes;
  }

  get isFull(): boolean {
    return this.#encoder.sizeBytes >= this.#maxBytes;
  }

  get count(): number {
    return this.#encoder.count;
  }

  /**
   * Adds the records from `fromKeyHash` up to, but not including, `toKeyHash`, until the batch is full. Returns the key hash to
   * continue from, or `toKeyHash` if all were added.
   */
  addRange(bucketId: number, fromKeyHash: number, toKeyHash: number): number {
    const encoder = this.#encoder;
    let last = -1;
    let resume = toKeyHash;
    this.#contents.scanRange(bucketId, fromKeyHash, toKeyHash, (keyHash, key, record) => {
      if (keyHash !== last && this.isFull) {
        resume = keyHash;
        return false;
      }
      last = keyHash;
      encoder.add(bucketId, key, record.value, record.version, record.expiresAtMs);
      return true;
    });
    return resume;
  }

  take(): MutationBatch {
    return this.#encoder.take();
  }
}

/** The result of merging a batch of another replica's records. */
export interface MergeOutcome {
  readonly applied: number;
  /** Dead records that had already been purged here. */
  readonly refusedPurged: number;
  /** The slots of these records: their sender should purge them too. */
  readonly notes: readonly PurgeNote[];
  /** Buckets with records that are still missing here, because they were too far ahead of this node's clock or there was no space. */
  readonly untaken: ReadonlySet<number>;
  /** Buckets with records that were too far ahead of this node's clock. */
  readonly ahead: ReadonlySet<number>;
  /** Records that may have been replaced by removed ones, by bucket. */
  readonly replaced: ReadonlyMap<number, ReplacedRecords>;
  /**
   * Indexes of the rejected records that a journal replay would accept, since a replay knows neither the current time nor which
   * records may have been replaced.
   */
  readonly rejected: ReadonlySet<number>;
}

interface ReplacedRecords {
  readonly slots: Set<number>;
  readonly records: NamedRecord[];
}

/** Merges a batch of another replica's records. `seenMs` returns a bucket's argument for `ReplicaContents.mergeRepaired`. */
export function mergeRecords(
  contents: ReplicaContents,
  batch: MutationBatch,
  maxClockDriftMs: number,
  timeMs: number,
  seenMs: (bucketId: number) => number,
): MergeOutcome {
  const highestVersion = highestVersionAt(timeMs, maxClockDriftMs);
  const noted = new Set<string>();
  const untaken = new Set<number>();
  const ahead = new Set<number>();
  const seen = new Map<number, number>();
  const replaced = new Map<number, ReplacedRecords>();
  const rejected = new Set<number>();
  const notes: PurgeNote[] = [];
  let applied = 0;
  let refusedPurged = 0;
  forEachMutation(batch.bytes, (bucketId, key, value, version, expiresAtMs, position) => {
    if (version > highestVersion) {
      rejected.add(position);
      untaken.add(bucketId);
      ahead.add(bucketId);
      return;
    }
    const holderSeenMs = seen.get(bucketId) ?? seenMs(bucketId);
    seen.set(bucketId, holderSeenMs);
    const result = contents.mergeRepaired(bucketId, key, value, version, expiresAtMs, timeMs, holderSeenMs);
    if (result === 'applied') applied++;
    if (result === 'refused') untaken.add(bucketId);
    if (result === 'replaced') {
      rejected.add(position);
      const records = replaced.get(bucketId) ?? { slots: new Set(), records: [] };
      replaced.set(bucketId, records);
      records.slots.add(keyHashToSlot(computeKeyHash(key)));
      records.records.push({ key, version });
    }
    if (result !== 'purged') return;
    refusedPurged++;
    const slot = keyHashToSlot(computeKeyHash(key));
    const name = `${bucketId}/${slot}`;
    if (noted.has(name)) return;
    noted.add(name);
    notes.push({ bucketId, slot, throughMs: contents.purgedThroughMs(bucketId, slot) });
  });
  return { applied, refusedPurged, notes, untaken, ahead, replaced, rejected };
}

/** The part of a batch that is journaled. */
export function filterJournaled(batch: MutationBatch, { rejected }: MergeOutcome): MutationBatch {
  if (rejected.size === 0) return batch;
  const encoder = new MutationEncoder();
  forEachMutation(batch.bytes, (bucketId, key, value, version, expiresAtMs, position) => {
    if (!rejected.has(position)) encoder.add(bucketId, key, value, version, expiresAtMs);
  });
  return encoder.take();
}
