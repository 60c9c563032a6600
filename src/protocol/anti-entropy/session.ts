/**
 * The initiator side of one comparison between this node and one other replica of a group, over all buckets of the group.
 *
 * It descends the Merkle tree only where the two differ. Where one side has nothing, the other's records move at once; where both
 * have few, a list of key hashes and versions decides which records move, and in which direction; otherwise the sixteen children
 * are compared. Remaining work is on stacks, the deepest first, so that they stay short however much differs. Several requests
 * are in flight at a time, each about many ranges; every one is answered or the session ends.
 *
 * Invariants:
 * - at most `WINDOW` requests are in flight, each bounded in bytes and in scanned records;
 * - sent and received bytes count against the node's rate limit (`ByteBudget`); when that is used up the session waits.
 */
import { LIMITS } from '../../base/limits.js';
import type { MutationBatch, NodeId } from '../quorum/types.js';
import { childDigests, countChildren, KEY_HASH_LEVEL, rangeWidth, rootDigest, SLOT_LEVEL } from './merkle.js';
import {
  type PurgeNote,
  type RangeName,
  type RepairRequest,
  type RepairResponse,
  WHOLE,
} from './messages.js';
import { listRange, RecordPacker, rangeBegin, rangeEnd, rangeStart } from './records.js';
import type { RepairedBucket } from './repair-groups.js';
import type { RepairOutbox } from './repair-outbox.js';
import type { RepairResponder } from './responder.js';
import type { ReplicaContents } from './types.js';

/** The maximum number of requests in flight: enough to hide a round trip, few enough to keep the responder's bursts of work short. */
const WINDOW = 4;
/** The maximum number of ranges in one `compare` request. Their digests take a few kilobytes. */
const MAX_COMPARED_RANGES = 128;
/** Records scanned for one request. A single range may have more. */
const MAX_WALKED_RECORDS = 8192;
/** The maximum number of records in one `list` request, on the order of ten kilobytes. */
const MAX_LISTED_RECORDS = 2048;
/** The maximum number of ranges in one `want` request. */
const MAX_WANTED_RANGES = 1024;
/** Up to this number of records on both sides a list costs no more than sixteen digests. */
const LIST_RECORDS = 8;
/** Key hashes with more records than this are exchanged without a list. */
const MAX_KEY_HASH_RECORDS = 1024;

/** Bytes of records in one message: half a frame, so that the message fits into one. A single larger record is sent alone. */
export const MAX_RECORD_BYTES = LIMITS.maxFrameBytes / 2;

/** A differing range, with its known properties. */
interface Differing {
  readonly bucketId: number;
  readonly level: number;
  readonly index: number;
  /** The number of local records in the range when the difference was found. */
  readonly ownCount: number;
}

/** A request that awaits its response. */
type PendingRequest =
  | { readonly kind: 'roots'; readonly sentAtMs: number; readonly bucketIds: readonly number[] }
  | {
      readonly kind: 'compare';
      readonly sentAtMs: number;
      readonly ranges: readonly Differing[];
      /** The local record counts of each range's children. Empty above the slot level. */
      readonly counts: readonly (readonly number[])[];
    }
  | {
      readonly kind: 'list';
      readonly sentAtMs: number;
      readonly ranges: readonly RangeName[];
      readonly keyHashes: readonly (readonly number[])[];
    }
  | { readonly kind: 'want'; readonly sentAtMs: number; readonly ranges: readonly RangeName[] }
  | { readonly kind: 'push'; readonly sentAtMs: number };

/** Bytes that a node's sessions may still transfer; the owner of the session refills it over time. */
export interface ByteBudget {
  bytes: number;
}

export interface SessionOptions {
  readonly peer: NodeId;
  readonly group: number;
  readonly layout: number;
  readonly slots: readonly number[];
  readonly buckets: readonly RepairedBucket[];
  readonly contents: ReplicaContents;
  readonly outbox: RepairOutbox;
  /** Merges the received records. */
  readonly responder: RepairResponder;
  readonly budget: ByteBudget;
  readonly hasTime?: (() => boolean) | undefined;
  /** Returns whether this node's disk is full. */
  readonly isFull: () => boolean;
  readonly salt: number;
  /** Returns the id for the next request. */
  readonly nextId: () => number;
}

export class RepairSession {
  readonly peer: NodeId;
  readonly group: number;
  /** The other side has lost its disk and is being filled. */
  peerIsFilling = false;
  /** The session has ended at the first records that it received, because this node's disk is full. */
  lackedSpace = false;
  startedAtMs = 0;
  /** Identifies the comparison at both replicas. */
  id = 0;
  readonly #options: SessionOptions;
  readonly #pending = new Map<number, PendingRequest>();
  readonly #compares: Differing[] = [];
  readonly #lists: RangeName[] = [];
  readonly #wants: RangeName[] = [];
  readonly #pushes: RangeName[] = [];
  #notes: PurgeNote[] = [];
  #abandoned = false;
  #foundDifferences = false;
  /** Buckets for which the other side may still have newer records. */
  readonly #incomplete = new Set<number>();
  readonly #untaken = new Set<number>();

  constructor(options: SessionOptions) {
    this.peer = options.peer;
    this.group = options.group;
    this.#options = options;
  }

  /** True once all differences have been dealt with. */
  get isDone(): boolean {
    return this.#abandoned || this.lackedSpace || (this.#pending.size === 0 && !this.#hasWork());
  }

  get wasAbandoned(): boolean {
    return this.#abandoned;
  }

  get foundDifferences(): boolean {
    return this.#foundDifferences;
  }

  /** Buckets whose records were compared to the end. */
  get comparedBuckets(): readonly number[] {
    if (this.lackedSpace) return [];
    return this.#options.buckets
      .map(({ bucketId }) => bucketId)
      .filter((bucketId) => !this.#incomplete.has(bucketId));
  }

  /** Compared buckets with received records that this node could not accept. */
  get untakenBuckets(): ReadonlySet<number> {
    return this.#untaken;
  }

  /** When the oldest request in flight was sent, or Infinity if there is none. */
  get waitingSinceMs(): number {
    let since = Number.POSITIVE_INFINITY;
    for (const pending of this.#pending.values()) since = Math.min(since, pending.sentAtMs);
    return since;
  }

  start(nowMs: number): void {
    const { group, layout, salt, buckets, contents, slots } = this.#options;
    this.startedAtMs = nowMs;
    const roots = buckets.map(({ bucketId, flushedThrough }) => ({
      bucketId,
      flushedThrough,
      ...rootDigest(contents, bucketId, slots, salt),
    }));
    const id = this.#options.nextId();
    this.id = id;
    this.#pending.set(id, { kind: 'roots', sentAtMs: nowMs, bucketIds: roots.map((root) => root.bucketId) });
    this.#sendCompared({ kind: 'roots', id, group, layout, salt, buckets: roots });
  }

  abandon(): void {
    this.#abandoned = true;
    this.#pending.clear();
  }

  /** Handles a response. Returns false if it does not belong to a request of this session. */
  handleResponse(message: RepairResponse, sizeBytes: number, nowMs: number, timeMs: number): boolean {
    const pending = this.#pending.get(message.id);
    if (pending === undefined) return false;
    this.#pending.delete(message.id);
    const { counters } = this.#options.outbox;
    this.#options.budget.bytes -= sizeBytes;
    counters.bytesMoved += sizeBytes;
    counters.bytesCompared += sizeBytes;
    if (message.kind === 'roots-answer' && pending.kind === 'roots') {
      if (!message.agreed) {
        this.abandon();
        return true;
      }
      this.peerIsFilling = message.filling;
      for (const position of message.skipped) {
        const bucketId = pending.bucketIds[position];
        if (bucketId !== undefined) this.#incomplete.add(bucketId);
      }
      this.#foundDifferences = message.differing.length > 0;
      for (const position of message.differing) {
        const bucketId = pending.bucketIds[position];
        if (bucketId !== undefined) this.#compares.push({ bucketId, level: 0, index: 0, ownCount: 0 });
      }
    } else if (message.kind === 'compare-answer' && pending.kind === 'compare') {
      if (message.ranges.length !== pending.ranges.length) {
        this.abandon();
        return true;
      }
      message.ranges.forEach((response, position) => {
        this.#descend(
          pending.ranges[position]!,
          pending.counts[position]!,
          response.differing,
          response.counts,
        );
      });
    } else if (message.kind === 'records' && (pending.kind === 'list' || pending.kind === 'want')) {
      counters.bytesCompared -= message.batch.bytes.length;
      if (message.batch.count > 0 && this.#options.isFull()) {
        this.lackedSpace = true;
        return true;
      }
      this.#merge(message.batch, timeMs);
      this.#resume(pending, message);
    } else if (message.kind === 'pushed' && pending.kind === 'push') {
      this.#options.responder.applyNotes(message.notes);
    }
    this.sendRequests(nowMs);
    return true;
  }

  #merge(batch: MutationBatch, timeMs: number): void {
    this.#options.outbox.counters.keysMoved += batch.count;
    const { notes, untaken } = this.#options.responder.merge(this.peer, batch, timeMs);
    for (const note of notes) this.#notes.push(note);
    for (const bucketId of untaken) this.#untaken.add(bucketId);
  }

  /** Decides how to handle each child that differs. */
  #descend(
    range: Differing,
    ownCounts: readonly number[],
    differing: number,
    counts: readonly number[],
  ): void {
    const { bucketId } = range;
    const level = range.level + 1;
    const children = countChildren(range.level);
    let next = 0;
    for (let child = 0; child < children; child++) {
      if ((differing & (1 << child)) === 0) continue;
      const index = range.index * children + child;
      if (level < SLOT_LEVEL) {
        this.#compares.push({ bucketId, level, index, ownCount: 0 });
        continue;
      }
      const ownCount = ownCounts[child] ?? 0;
      const theirCount = counts[next++] ?? 0;
      const name = { bucketId, level, index, skip: 0 };
      if (theirCount === 0) this.#pushes.push(name);
      else if (ownCount === 0) this.#wants.push(name);
      else if (level === KEY_HASH_LEVEL && Math.max(ownCount, theirCount) > MAX_KEY_HASH_RECORDS) {
        this.#pushes.push(name);
        this.#wants.push(name);
      } else if (level === KEY_HASH_LEVEL || Math.max(ownCount, theirCount) <= LIST_RECORDS)
        this.#lists.push(name);
      else this.#compares.push({ bucketId, level, index, ownCount });
    }
  }

  /** Records that the other side wants are pushed; unfinished ranges are requested again from where they ended. */
  #resume(
    pending: Extract<PendingRequest, { kind: 'list' | 'want' }>,
    message: Extract<RepairResponse, { kind: 'records' }>,
  ): void {
    message.ranges.forEach((response, position) => {
      const range = pending.ranges[position];
      if (range === undefined) return;
      if (pending.kind === 'list') {
        for (const wanted of response.wanted) {
          const keyHash = pending.keyHashes[position]![wanted];
          if (keyHash !== undefined) this.#pushKeyHash(range.bucketId, keyHash);
        }
      }
      if (
        response.resume === WHOLE ||
        response.resume < range.skip ||
        response.resume >= rangeWidth(range.level)
      )
        return;
      const rest = { ...range, skip: response.resume };
      if (pending.kind === 'list') this.#lists.push(rest);
      else this.#wants.push(rest);
    });
  }

  #pushKeyHash(bucketId: number, keyHash: number): void {
    const index = keyHash / 4;
    const last = this.#pushes.at(-1);
    // Keys with the same hash are adjacent in the list and are pushed together.
    if (last?.level === KEY_HASH_LEVEL && last.index === index && last.bucketId === bucketId) return;
    this.#pushes.push({ bucketId, level: KEY_HASH_LEVEL, index, skip: 0 });
  }

  #hasWork(): boolean {
    return (
      this.#pushes.length > 0 ||
      this.#wants.length > 0 ||
      this.#lists.length > 0 ||
      this.#compares.length > 0 ||
      this.#notes.length > 0
    );
  }

  /** Sends as many requests as the window and the rate limit permit. */
  sendRequests(nowMs: number): void {
    while (
      !this.#abandoned &&
      this.#pending.size < WINDOW &&
      this.#options.budget.bytes > 0 &&
      this.#hasWork() &&
      this.#options.hasTime?.() !== false
    ) {
      if (this.#pushes.length > 0 || this.#notes.length > 0) this.#sendPush(nowMs);
      else if (this.#wants.length > 0) this.#sendWant(nowMs);
      else if (this.#lists.length > 0) this.#sendList(nowMs);
      else this.#sendCompare(nowMs);
    }
  }

  /** Sends a request that carries only digests, range names or versions. */
  #sendCompared(request: RepairRequest): void {
    const { outbox, budget } = this.#options;
    const sizeBytes = outbox.send(this.peer, request);
    outbox.counters.rounds++;
    outbox.counters.bytesMoved += sizeBytes;
    outbox.counters.bytesCompared += sizeBytes;
    budget.bytes -= sizeBytes;
  }

  #sendCompare(nowMs: number): void {
    const { contents, slots, salt, group, layout } = this.#options;
    const ranges: Differing[] = [];
    const counts: (readonly number[])[] = [];
    const compared = [];
    let walked = 0;
    while (ranges.length < MAX_COMPARED_RANGES) {
      const range = this.#compares.at(-1);
      if (range === undefined) break;
      if (ranges.length > 0 && walked + range.ownCount > MAX_WALKED_RECORDS) break;
      this.#compares.pop();
      walked += range.ownCount;
      const { bucketId, level, index } = range;
      const children = childDigests(contents, bucketId, slots, level, index, salt);
      ranges.push(range);
      counts.push(children.counts);
      compared.push({ bucketId, level, index, digests: children.digests });
    }
    const id = this.#options.nextId();
    this.#pending.set(id, { kind: 'compare', sentAtMs: nowMs, ranges, counts });
    this.#sendCompared({ kind: 'compare', id, group, layout, salt, ranges: compared });
  }

  #sendList(nowMs: number): void {
    const { contents } = this.#options;
    const ranges: RangeName[] = [];
    const keyHashes: (readonly number[])[] = [];
    const lists = [];
    let listed = 0;
    while (listed < MAX_LISTED_RECORDS) {
      const range = this.#lists.pop();
      if (range === undefined) break;
      const list = listRange(contents, range);
      // A range that has been emptied in the meantime counts too, because its name is sent.
      listed += list.keyHashes.length + 1;
      ranges.push(range);
      keyHashes.push(list.keyHashes);
      lists.push({ range, ...list });
    }
    const id = this.#options.nextId();
    this.#pending.set(id, { kind: 'list', sentAtMs: nowMs, ranges, keyHashes });
    this.#sendCompared({ kind: 'list', id, ranges: lists });
  }

  #sendWant(nowMs: number): void {
    const ranges = this.#wants.splice(-MAX_WANTED_RANGES);
    const id = this.#options.nextId();
    this.#pending.set(id, { kind: 'want', sentAtMs: nowMs, ranges });
    this.#sendCompared({ kind: 'want', id, ranges });
  }

  #sendPush(nowMs: number): void {
    const { contents, outbox, budget } = this.#options;
    const packer = new RecordPacker(contents, MAX_RECORD_BYTES);
    while (!packer.isFull) {
      const range = this.#pushes.pop();
      if (range === undefined) break;
      const toKeyHash = rangeEnd(range);
      const next = packer.addRange(range.bucketId, rangeStart(range), toKeyHash);
      if (next < toKeyHash) this.#pushes.push({ ...range, skip: next - rangeBegin(range) });
    }
    const notes = this.#notes;
    this.#notes = [];
    if (packer.count === 0 && notes.length === 0) return;
    const id = this.#options.nextId();
    this.#pending.set(id, { kind: 'push', sentAtMs: nowMs });
    const batch = packer.take();
    const sizeBytes = outbox.send(this.peer, { kind: 'push', id, batch, notes });
    outbox.counters.rounds++;
    outbox.counters.keysMoved += batch.count;
    outbox.counters.bytesMoved += sizeBytes;
    outbox.counters.bytesCompared += sizeBytes - batch.bytes.length;
    budget.bytes -= sizeBytes;
  }
}
