/**
 * Answers reads on the application's thread, under a lease of the node (`docs/internals/local-reads.md`). The answer is an earlier
 * reply whose keys have not changed since, or comes from the data file if its keys have not changed since the last checkpoint.
 *
 * Invariants:
 * - a lease and its reply get the epoch, the revision and the time from before their call was sent. So a change that the reply lacks has
 *   a later revision, and the log's time is never later than the lease says;
 * - only the node finds that a record has expired, because it must first log that time;
 * - the epoch is checked after all else.
 */

import { encodeIndexPage } from '../../base/encoding/index-page.js';
import { RepeatedName } from '../../base/encoding/repeated-name.js';
import { getKeyMapping, type KeyMapping } from '../../base/key-mapping.js';
import { type RevisionReader, toKeyCell } from '../../base/key-revisions.js';
import { type Bytes, toBuffer } from '../../client/bucket/bucket.js';
import { type IndexQuery, toIndexedRowKey } from '../../commands/internal/quoin-read-index.js';
import { formatTableName } from '../../engine/disk/table-names.js';
import type { EngineRecord } from '../../engine/record.js';
import { isMarked } from '../../types/collections/stored-value.js';
import { type CallResult, type CommandName, READ_TO_KEEP } from '../packet.js';
import {
  describeRead,
  hashRead,
  hasReadId,
  type KeepableRead,
  listReplyCells,
  MAX_KEPT_REQUEST_BYTES,
  toReadId,
} from './keepable-reads.js';
import {
  type Dependencies,
  type KeptReplies,
  type KeptReply,
  ReplyBudget,
  type ReplyName,
  thawReply,
} from './kept-replies.js';
import { LoopYield } from './loop-yield.js';
import { decodeLeasedReply, type LeaseGrant } from './read-lease.js';

/** Another process takes a directory over only after its holder has been silent for four times as long. */
const LEASE_MS = 1000;
/** A greater step of the wall clock ends a lease, because replies give expiry by that clock. */
const MAX_WALL_STEP_MS = 50;
/** This covers the steps of the log's clock that end no epoch, and the rounding of a sleep's length. */
const EXPIRY_MARGIN_MS = 50;
/** One of this many reads of the file is kept. So a pass over cold keys displaces little, and hot keys soon get in. */
const READS_PER_KEPT = 16;
/** A request that comes again is kept anyway, so this is only for those that displace each other in the list of seen ones. */
const FIRST_REQUESTS_PER_KEPT = 256;
const SEEN_REQUESTS = 2 ** 15;

export interface CheckpointedBucket {
  readonly fileId: number;
  readonly table: string;
  readonly mapping: KeyMapping;
}

/** Sends a call to the node. */
type SendRead = (
  bucket: string,
  command: CommandName,
  args: readonly Buffer[],
  quorum?: undefined,
  signal?: AbortSignal,
) => Promise<CallResult>;

/** Reads the data file, as of the last finished commit or a later one. */
export interface CheckpointReader {
  /** Returns null for an absent key, and undefined if only the node can tell. The record belongs to the caller. */
  find(bucket: CheckpointedBucket, key: Buffer): EngineRecord | null | undefined;
  /** Gives the file up until the next call of `find`. With `isFinal`, that has happened when the call returns. */
  close(isFinal?: boolean): void;
}

export interface LocalReaderParts {
  readonly revisions: RevisionReader;
  readonly file: CheckpointReader;
  readonly maxKeyBytes: number;
  /** Its monotonic time must include the machine's sleeps. */
  readonly clock: { monotonicMs(): number; wallMs(): number };
  readonly defer: (callback: () => void) => void;
}

/** The moment before a call was sent. */
interface CallStart {
  readonly epoch: number;
  readonly revision: number;
  readonly monotonicMs: number;
  /** The wall clock minus the monotonic one. */
  readonly wallLeadMs: number;
}

interface Lease {
  readonly stored: CheckpointedBucket;
  readonly replies: KeptReplies;
  start: CallStart;
  grant: LeaseGrant;
}

/** A read that is put together from single records. */
interface Lookup extends Dependencies {
  readonly lease: Lease;
  readonly cells: number[];
  nextExpiryMs: number;
}

/** The reply of `quoin.get`. Its expiry is by the wall clock. */
type RecordReply = readonly [value: Buffer, version: number, expiresAtMs: number] | null;

const COMMAND_NAME = new RepeatedName();

export class LocalReader {
  readonly #parts: LocalReaderParts;
  readonly #revisions: RevisionReader;
  readonly #budget: ReplyBudget;
  readonly #loop: LoopYield;
  /** All leases belong to one epoch. They are found by the name of their bucket. */
  readonly #leases = new Map<string, Lease>();
  readonly #unsuitable = new Set<string>();
  readonly #seen = new Int32Array(SEEN_REQUESTS);
  #epoch = 0;
  #fileReads = 0;
  #firstRequests = 0;

  constructor(parts: LocalReaderParts) {
    this.#parts = parts;
    this.#revisions = parts.revisions;
    this.#budget = new ReplyBudget((sizeBytes) => parts.revisions.reportKeptBytes(sizeBytes));
    this.#loop = new LoopYield(parts.defer);
  }

  /** Resolves to what `decode` makes of the reply of `quoin.get`. */
  get<Result>(
    send: SendRead,
    bucket: string,
    key: Bytes,
    decode: (reply: CallResult) => Result,
  ): Promise<Result> {
    const lease = this.#leases.get(bucket);
    // An ASCII key is its own id, so a kept reply is found without making a buffer.
    const isAscii = typeof key === 'string' && Buffer.byteLength(key) === key.length;
    let kept = isAscii ? lease?.replies.find(key) : undefined;
    let answer = kept && this.#answerKept(lease!, kept, decode);
    if (answer !== undefined) return answer;
    const bytes = toBuffer(key);
    if (bytes.length > MAX_KEPT_REQUEST_BYTES || this.#unsuitable.has(bucket))
      return send(bucket, 'quoin.get', [bytes]).then(decode);
    const cell = toKeyCell(bytes);
    if (lease !== undefined) {
      if (!isAscii) {
        kept = lease.replies.find(bytes.toString('latin1'));
        answer = kept && this.#answerKept(lease, kept, decode);
      }
      answer ??= this.#getFromFile(lease, bytes, cell, decode);
      if (answer !== undefined) return answer;
      if (kept === undefined && this.#isFirstRequest(lease, cell, cell))
        return send(bucket, 'quoin.get', [bytes]).then(decode);
    }
    return this.#fetch(send, bucket, 'quoin.get', [bytes], {
      name: toKeyName(bytes),
      read: { cells: [cell] },
      decode,
    });
  }

  /** Runs a call for which `mayBeKept` holds, and passes it to `send` unless it is answered here. */
  call(
    send: SendRead,
    bucket: string,
    command: CommandName,
    args: readonly Buffer[],
    signal: AbortSignal | undefined,
  ): Promise<CallResult> {
    const handle = this.#unsuitable.has(bucket) ? undefined : hashRead(command, args);
    if (handle === undefined) return send(bucket, command, args, undefined, signal);
    const lease = this.#leases.get(bucket);
    const kept = lease?.replies.find(handle);
    const answer =
      kept && hasReadId(kept.name.id, command, args) && this.#answerKept(lease!, kept, keepAsItIs);
    if (answer) return answer;
    const read = describeRead(command, args);
    if (read === undefined) return send(bucket, command, args, undefined, signal);
    const createName = (): ReplyName => ({ handle, id: toReadId(command, args) });
    if (lease !== undefined) {
      const { index, cells } = read;
      const lookup = command === 'exists' || (index && !index.range) ? this.#beginLookup(lease) : undefined;
      const reply = lookup && (index ? this.#followEntry(lookup, index) : this.#countKeys(lookup, args));
      const found =
        lookup && reply !== undefined && this.#answerLookup(lookup, createName, reply, keepAsItIs);
      if (found) return found;
      if (this.#isFirstRequest(lease, handle, cells[0]!))
        return send(bucket, command, args, undefined, signal);
    }
    return this.#fetch(send, bucket, command, args, { name: createName(), read, decode: keepAsItIs, signal });
  }

  /** Frees the kept replies and the data file. With `isFinal`, the file is closed when the call returns. */
  release(isFinal = false): void {
    this.#leases.clear();
    this.#unsuitable.clear();
    this.#budget.clear();
    this.#parts.file.close(isFinal);
  }

  /**
   * Keeping a reply costs a part of its call. That is spent only on a request that has come before, with the same revision of its
   * cell, or if the lease must be renewed. Requests that share a place here get in by chance.
   */
  #isFirstRequest(lease: Lease, hash: number, cell: number): boolean {
    const at = hash % SEEN_REQUESTS;
    const mark = hash ^ this.#revisions.getRevision(cell);
    const isRepeated = this.#seen[at] === mark;
    this.#seen[at] = mark;
    if (isRepeated || ++this.#firstRequests % FIRST_REQUESTS_PER_KEPT === 0) return false;
    // No reply depends on this, so a stepped wall clock is left to the next renewal.
    const { epoch, monotonicMs } = lease.start;
    return epoch === this.#revisions.epoch && this.#parts.clock.monotonicMs() - monotonicMs < LEASE_MS;
  }

  /** A reply that still holds takes the latest revision, so that its cells need no look until the next write. */
  #isUnchanged(dependencies: Dependencies): boolean {
    const { cells, revision } = dependencies;
    const { now } = this.#revisions;
    if (now === revision) return true;
    for (const cell of cells) if (!this.#revisions.isUnchanged(cell, revision)) return false;
    dependencies.revision = now;
    return true;
  }

  #hasSameWallClock({ wallLeadMs }: CallStart, nowMs: number): boolean {
    return Math.abs(this.#parts.clock.wallMs() - nowMs - wallLeadMs) < MAX_WALL_STEP_MS;
  }

  #isInForce({ start }: Lease, nowMs: number): boolean {
    return nowMs - start.monotonicMs < LEASE_MS && this.#hasSameWallClock(start, nowMs);
  }

  /** Returns whether a reply is the node's at `nowMs`, which was read before this call. */
  #holds(lease: Lease, dependencies: Dependencies, nowMs: number): boolean {
    const { start, grant } = lease;
    const { nextExpiryMs } = dependencies;
    const logTimeMs = grant.timeMs + (nowMs - start.monotonicMs);
    if (nextExpiryMs !== 0 && logTimeMs + EXPIRY_MARGIN_MS >= nextExpiryMs) return false;
    return (
      this.#isInForce(lease, nowMs) &&
      this.#isUnchanged(dependencies) &&
      this.#revisions.epoch === start.epoch
    );
  }

  #answerKept<Result>(
    lease: Lease,
    kept: KeptReply,
    decode: (reply: CallResult) => Result,
  ): Promise<Result> | undefined {
    const nowMs = this.#parts.clock.monotonicMs();
    if (!this.#holds(lease, kept, nowMs)) return undefined;
    this.#revisions.countRead(lease.grant.counter);
    return this.#loop.resolve(decode(thawReply(kept.reply)), nowMs);
  }

  #beginLookup(lease: Lease): Lookup {
    return { lease, cells: [], revision: this.#revisions.durable, nextExpiryMs: 0 };
  }

  /** Returns undefined if only the node can tell. The reply counts only if `#answerLookup` accepts it. */
  #readFile(lookup: Lookup, key: Buffer, cell = toKeyCell(key)): RecordReply | undefined {
    const { stored, grant, start } = lookup.lease;
    if (stored.fileId === 0 || key.length > this.#parts.maxKeyBytes) return undefined;
    if (!this.#revisions.isInFile(cell, lookup.revision) || this.#revisions.epoch !== start.epoch)
      return undefined;
    const record = this.#parts.file.find(stored, key);
    lookup.cells.push(cell);
    if (record === undefined || record === null) return record;
    const { value, version, expiresAtMs } = record;
    if (isMarked(value)) return undefined;
    noteExpiry(lookup, expiresAtMs);
    return [value, version, expiresAtMs === 0 ? 0 : expiresAtMs - grant.aheadMs];
  }

  /** Like `#readFile`, for a record that many reads need. `#answerLookup` also accepts it only if it has not changed since the checkpoint. */
  #readShared(lookup: Lookup, key: Buffer): RecordReply | undefined {
    const { replies } = lookup.lease;
    const name = toKeyName(key);
    const kept = replies.find(name.handle);
    if (kept !== undefined && kept.nextExpiryMs === 0 && this.#isUnchanged(kept)) {
      lookup.cells.push(...kept.cells);
      return thawReply(kept.reply) as RecordReply;
    }
    const own = { ...lookup, cells: [], nextExpiryMs: 0 };
    const reply = this.#readFile(own, key);
    if (reply === undefined) return undefined;
    replies.keep(name, reply, own);
    lookup.cells.push(...own.cells);
    noteExpiry(lookup, own.nextExpiryMs);
    return reply;
  }

  #answerLookup<Result>(
    lookup: Lookup,
    createName: () => ReplyName,
    reply: CallResult,
    decode: (reply: CallResult) => Result,
  ): Promise<Result> | undefined {
    const { lease } = lookup;
    const nowMs = this.#parts.clock.monotonicMs();
    if (!this.#holds(lease, lookup, nowMs)) return undefined;
    if (++this.#fileReads % READS_PER_KEPT === 0) lease.replies.keep(createName(), reply, lookup);
    this.#revisions.countRead(lease.grant.counter);
    return this.#loop.resolve(decode(reply), nowMs);
  }

  #getFromFile<Result>(
    lease: Lease,
    key: Buffer,
    cell: number,
    decode: (reply: CallResult) => Result,
  ): Promise<Result> | undefined {
    const lookup = this.#beginLookup(lease);
    const reply = this.#readFile(lookup, key, cell);
    return reply === undefined ? undefined : this.#answerLookup(lookup, () => toKeyName(key), reply, decode);
  }

  #countKeys(lookup: Lookup, keys: readonly Buffer[]): number | undefined {
    const replies = keys.map((key) => this.#readFile(lookup, key));
    return replies.includes(undefined) ? undefined : replies.filter((reply) => reply !== null).length;
  }

  /** Makes the reply of `quoin.read-index` for one entry. */
  #followEntry(lookup: Lookup, index: IndexQuery): CallResult | undefined {
    const { key, catalogKey } = index;
    const entry = lookup.lease.stored.mapping.areTogether ? this.#readFile(lookup, key) : undefined;
    const rowKey = entry && toIndexedRowKey(index.rowPrefix, entry[0]);
    const row = rowKey && this.#readFile(lookup, rowKey);
    const catalog = row === undefined ? undefined : this.#readShared(lookup, catalogKey);
    if (catalog === undefined) return undefined;
    const entries = entry ? [{ key, entry: toRecord(entry), row: row ? toRecord(row) : undefined }] : [];
    return [
      encodeIndexPage({ catalog: catalog ? toRecord(catalog) : undefined, next: undefined, entries }),
      0,
    ];
  }

  /** Has the node answer a read, and takes the lease that comes with the reply. */
  #fetch<Result>(
    send: SendRead,
    bucket: string,
    command: CommandName,
    args: readonly Buffer[],
    { name, read, decode, signal }: Fetch<Result>,
  ): Promise<Result> {
    const { clock } = this.#parts;
    const [epoch, revision, monotonicMs] = [this.#revisions.epoch, this.#revisions.now, clock.monotonicMs()];
    const start = { epoch, revision, monotonicMs, wallLeadMs: clock.wallMs() - monotonicMs };
    const encoded = COMMAND_NAME.encode(command);
    return send(bucket, READ_TO_KEEP, [encoded, ...args], undefined, signal).then((response) => {
      const [reply, offer] = decodeLeasedReply(response);
      if (offer === undefined || this.#revisions.epoch !== epoch) return decode(reply);
      if (this.#epoch !== epoch) this.release();
      this.#epoch = epoch;
      if (offer === 'unsuitable') this.#unsuitable.add(bucket);
      else {
        const lease = this.#renew(bucket, start, offer);
        const cells = lease && listReplyCells(read, reply);
        if (cells !== undefined)
          lease?.replies.keep(name, reply, { cells, revision, nextExpiryMs: offer.nextExpiryMs });
      }
      return decode(reply);
    });
  }

  /** Returns undefined if the grant's reply may give its expiry by another wall clock than the lease does. */
  #renew(bucket: string, start: CallStart, grant: LeaseGrant): Lease | undefined {
    if (!this.#hasSameWallClock(start, this.#parts.clock.monotonicMs())) return undefined;
    this.#budget.maxBytes = grant.maxKeptBytes;
    const lease = this.#leases.get(bucket) ?? this.#addLease(bucket, start, grant);
    const isSameClock = grant.aheadMs === lease.grant.aheadMs;
    if (start.monotonicMs < lease.start.monotonicMs) return isSameClock ? lease : undefined;
    if (!isSameClock) lease.replies.clear();
    lease.start = start;
    lease.grant = grant;
    return lease;
  }

  #addLease(bucket: string, start: CallStart, grant: LeaseGrant): Lease {
    const { bucketId: id, slot, fileId } = grant;
    const described = slot === undefined ? { id } : { id, slot };
    const stored = { fileId, table: formatTableName(described), mapping: getKeyMapping(described) };
    const lease = { stored, replies: this.#budget.openBucket(), start, grant };
    this.#leases.set(bucket, lease);
    return lease;
  }
}

interface Fetch<Result> {
  readonly name: ReplyName;
  readonly read: KeepableRead;
  readonly decode: (reply: CallResult) => Result;
  readonly signal?: AbortSignal | undefined;
}

function keepAsItIs(reply: CallResult): CallResult {
  return reply;
}

function noteExpiry(lookup: Lookup, expiresAtMs: number): void {
  if (expiresAtMs !== 0 && (lookup.nextExpiryMs === 0 || expiresAtMs < lookup.nextExpiryMs))
    lookup.nextExpiryMs = expiresAtMs;
}

function toRecord([value, version, expiresAtMs]: NonNullable<RecordReply>): EngineRecord {
  return { value, version, expiresAtMs };
}

function toKeyName(key: Buffer): ReplyName {
  const id = key.toString('latin1');
  return { handle: id, id };
}
