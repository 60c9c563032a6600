/**
 * The responder side of anti-entropy. It serves every request from this node's current records and keeps no state, so that
 * lost, repeated and late requests are harmless and any number of peers may ask.
 *
 * Invariants:
 * - a response is bounded: records fill at most one frame (`RecordPacker`), and the response says where to continue;
 * - ranges are compared only between nodes with the same members and slots for the group (`layout`).
 */

import type { MutationBatch, NodeId } from '../quorum/types.js';
import { childDigests, rootDigest } from './merkle.js';
import {
  type ComparedResponse,
  type ListedRange,
  type PurgeNote,
  type RangeName,
  type RepairRangeResponse,
  type RepairRequest,
  type RootOfBucket,
  WHOLE,
} from './messages.js';
import {
  filterJournaled,
  listRange,
  type MergeOutcome,
  mergeRecords,
  RecordPacker,
  rangeBegin,
  rangeEnd,
  rangeStart,
} from './records.js';
import type { RemovalKnowledge } from './removal-knowledge.js';
import type { RepairOutbox } from './repair-outbox.js';
import type { AntiEntropyOptions, ReplicaContents } from './types.js';

const NOTHING_COMPARED = { differing: [], skipped: [] };

/** Finds the slots of a group, if this node has the same layout. */
export type SlotLookup = (group: number, layout: number) => readonly number[] | undefined;

export class RepairResponder {
  readonly #contents: ReplicaContents;
  readonly #removals: RemovalKnowledge | undefined;
  readonly #maxClockDriftMs: number;
  readonly #outbox: RepairOutbox;
  readonly #findSlots: SlotLookup;
  readonly #maxRecordBytes: number;
  readonly #isFilling: () => boolean;
  readonly #isFull: () => boolean;

  constructor(
    options: AntiEntropyOptions,
    outbox: RepairOutbox,
    removals: RemovalKnowledge | undefined,
    findSlots: SlotLookup,
    maxRecordBytes: number,
  ) {
    this.#removals = removals;
    this.#contents = options.contents;
    this.#maxClockDriftMs = options.maxClockDriftMs;
    this.#outbox = outbox;
    this.#findSlots = findSlots;
    this.#maxRecordBytes = maxRecordBytes;
    this.#isFilling = () => options.filling?.isFilling() ?? false;
    this.#isFull = () => options.hasFreeSpace?.(options.self) === false;
  }

  respond(from: NodeId, request: RepairRequest, timeMs: number): void {
    const { id } = request;
    switch (request.kind) {
      case 'roots': {
        this.#removals?.comparisonStarted(request.group, from, id);
        const slots = this.#findSlots(request.group, request.layout);
        const filling = this.#isFilling();
        const agreed = slots !== undefined;
        const compared = agreed ? this.#compareRoots(slots, request) : NOTHING_COMPARED;
        this.#outbox.send(from, { kind: 'roots-answer', id, agreed, filling, ...compared });
        return;
      }
      case 'compare': {
        const slots = this.#findSlots(request.group, request.layout);
        const ranges = slots === undefined ? [] : this.#compare(slots, request);
        this.#outbox.send(from, { kind: 'compare-answer', id, ranges });
        return;
      }
      case 'list': {
        const packer = new RecordPacker(this.#contents, this.#maxRecordBytes);
        const ranges = request.ranges.map((listed) => this.#respondToList(listed, packer));
        this.#outbox.send(from, { kind: 'records', id, batch: packer.take(), ranges });
        return;
      }
      case 'want': {
        const packer = new RecordPacker(this.#contents, this.#maxRecordBytes);
        const ranges = request.ranges.map((range) => respondToWant(range, packer));
        this.#outbox.send(from, { kind: 'records', id, batch: packer.take(), ranges });
        return;
      }
      case 'push':
        if (this.#isFull()) {
          // The sender may be waiting to be filled, so its session must end although the records are dropped.
          this.#removals?.cancelComparisons(from);
          this.#outbox.send(from, { kind: 'pushed', id, notes: [] });
          return;
        }
        this.applyNotes(request.notes);
        this.#outbox.send(from, { kind: 'pushed', id, notes: this.merge(from, request.batch, timeMs).notes });
        return;
      case 'purge-query': {
        const { bucketId, slots, digests } = request;
        const equal: number[] = [];
        for (let i = 0; i < slots.length; i++)
          if (this.#contents.digestOfSlot(bucketId, slots[i]!) === digests[i]) equal.push(i);
        this.#outbox.sendAfterPersist(from, { kind: 'purge-answer', id, equal });
        return;
      }
    }
  }

  /** Merges records of another replica. */
  merge(from: NodeId, batch: MutationBatch, timeMs: number): MergeOutcome {
    const removals = this.#removals;
    const outcome = mergeRecords(
      this.#contents,
      batch,
      this.#maxClockDriftMs,
      timeMs,
      (bucketId) => removals?.seenMs(from, bucketId) ?? Number.POSITIVE_INFINITY,
    );
    if (outcome.applied > 0) this.#outbox.journal(filterJournaled(batch, outcome));
    this.#outbox.counters.keysMended += outcome.applied;
    this.#outbox.counters.refusedPurged += outcome.refusedPurged;
    for (const bucketId of outcome.ahead) removals?.missed(from, bucketId);
    for (const [bucketId, { slots, records }] of outcome.replaced)
      removals?.refuse(from, bucketId, slots, records);
    return outcome;
  }

  /**
   * Drops records that another replica has already purged. All replicas held these tombstones when it did (see `purge.ts`); this
   * one missed the purge command, or reloaded them from its disk.
   */
  applyNotes(notes: readonly PurgeNote[]): void {
    for (const { bucketId, slot, throughMs } of notes)
      this.#outbox.counters.purged += Math.max(0, this.#contents.purge(bucketId, slot, undefined, throughMs));
  }

  #compareRoots(
    slots: readonly number[],
    request: { readonly salt: number; readonly buckets: readonly RootOfBucket[] },
  ): { differing: number[]; skipped: number[] } {
    const own = new Map(this.#contents.buckets().map((bucket) => [bucket.bucketId, bucket]));
    const differing: number[] = [];
    const skipped: number[] = [];
    request.buckets.forEach((root, position) => {
      const bucket = own.get(root.bucketId);
      if (bucket === undefined || bucket.flushedThrough !== root.flushedThrough) {
        skipped.push(position);
        return;
      }
      const { low, high } = rootDigest(this.#contents, root.bucketId, slots, request.salt);
      if (low !== root.low || high !== root.high) differing.push(position);
    });
    return { differing, skipped };
  }

  #compare(
    slots: readonly number[],
    request: Extract<RepairRequest, { kind: 'compare' }>,
  ): ComparedResponse[] {
    return request.ranges.map(({ bucketId, level, index, digests }) => {
      const own = childDigests(this.#contents, bucketId, slots, level, index, request.salt);
      let differing = 0;
      const counts: number[] = [];
      for (let child = 0; child < digests.length; child++) {
        if (own.digests[child] === digests[child]) continue;
        differing |= 1 << child;
        if (own.counts.length > 0) counts.push(own.counts[child]!);
      }
      return { differing, counts };
    });
  }

  /**
   * Compares a list with the records here. Records that are newer here or missing there go into the packer; records that are
   * newer there are requested. Keys with the same hash are told apart only by their versions: when these differ, all of them go
   * both ways.
   */
  #respondToList(listed: ListedRange, packer: RecordPacker): RepairRangeResponse {
    const { range, keyHashes, versions } = listed;
    const { bucketId } = range;
    const toKeyHash = rangeEnd(range);
    const own = listRange(this.#contents, range);
    const wanted: number[] = [];
    let different = false;
    let theirs = 0;
    let ours = 0;
    while (theirs < keyHashes.length || ours < own.keyHashes.length) {
      const keyHash = Math.min(keyHashes[theirs] ?? toKeyHash, own.keyHashes[ours] ?? toKeyHash);
      let theirEnd = theirs;
      while (keyHashes[theirEnd] === keyHash) theirEnd++;
      let ourEnd = ours;
      while (own.keyHashes[ourEnd] === keyHash) ourEnd++;
      const needs = compareKeyHash(versions, theirs, theirEnd, own.versions, ours, ourEnd);
      if (needs !== NEITHER) different = true;
      if (needs === OURS || needs === BOTH) {
        if (packer.isFull) return { wanted, resume: keyHash - rangeBegin(range) };
        packer.addRange(bucketId, keyHash, keyHash + 4);
      }
      if (needs === THEIRS || needs === BOTH)
        for (let position = theirs; position < theirEnd; position++) wanted.push(position);
      theirs = theirEnd;
      ours = ourEnd;
    }
    if (different || own.digest === listed.digest) return { wanted, resume: WHOLE };
    return exchangeAll(listed, packer);
  }
}

const NEITHER = 0;
const OURS = 1;
const THEIRS = 2;
const BOTH = 3;

/** Returns whose records of one key hash must be sent to the other side, judging by their versions (both in key order). */
function compareKeyHash(
  theirs: readonly number[],
  theirStart: number,
  theirEnd: number,
  ours: readonly number[],
  ourStart: number,
  ourEnd: number,
): number {
  const theirCount = theirEnd - theirStart;
  const ourCount = ourEnd - ourStart;
  if (theirCount === 0) return OURS;
  if (ourCount === 0) return THEIRS;
  if (theirCount === 1 && ourCount === 1) {
    const theirVersion = theirs[theirStart]!;
    const ourVersion = ours[ourStart]!;
    if (theirVersion === ourVersion) return NEITHER;
    return ourVersion > theirVersion ? OURS : THEIRS;
  }
  if (theirCount !== ourCount) return BOTH;
  for (let i = 0; i < ourCount; i++) if (theirs[theirStart + i] !== ours[ourStart + i]) return BOTH;
  return NEITHER;
}

/** All versions are equal but the records are not: both sides exchange theirs, and merging decides. */
function exchangeAll(listed: ListedRange, packer: RecordPacker): RepairRangeResponse {
  const { range, keyHashes } = listed;
  const toKeyHash = rangeEnd(range);
  const next = packer.addRange(range.bucketId, rangeStart(range), toKeyHash);
  const wanted: number[] = [];
  for (let position = 0; position < keyHashes.length && keyHashes[position]! < next; position++)
    wanted.push(position);
  return { wanted, resume: next === toKeyHash ? WHOLE : next - rangeBegin(range) };
}

function respondToWant(range: RangeName, packer: RecordPacker): RepairRangeResponse {
  const toKeyHash = rangeEnd(range);
  const next = packer.addRange(range.bucketId, rangeStart(range), toKeyHash);
  return { wanted: [], resume: next === toKeyHash ? WHOLE : next - rangeBegin(range) };
}
