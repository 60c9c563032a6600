/**
 * The payload of a log entry: the batch of commands that one event loop iteration collected.
 *
 *   payload    = format u8 (3) | time u64 | sub-batch*
 *   sub-batch  = session 8 bytes | acknowledgedBelow u64 | count u32 | firstSequence varint | command * count
 *   command    = bucketId varint | commandId varint | argc varint | (length varint | bytes) * argc
 *
 * Integers are little-endian; `time` is the leader's clock in milliseconds since 1970. Consecutive sequences of one
 * session share a sub-batch. Session 0 belongs to no client: it carries the node's own maintenance commands, which are not
 * deduplicated. A payload without sub-batches is a tick: it only advances the group's time. Format 1 has the same bytes, but its
 * commands write other versions (`log-versions.ts`). Entries that begin with 2 migrate slots.
 *
 * A batch has the level of the node that proposes it. From level 2 on the marker of that level replaces the format. Its commands
 * run at that level, and the first batch of a level raises the level of the log.
 *
 * Invariants: the format is pinned by a golden test and numbers are append-only; malformed bytes give `DecodeError`,
 * which stops the replica, because skipping a command would let it diverge.
 */

import { ByteReader, ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import { wrapInPlace } from '../../base/encoding/headroom.js';
import { invariant } from '../../base/errors.js';
import type { KeyMapping } from '../../base/key-mapping.js';
import { decodeLevelMarker, encodeLevelMarker, FIRST_LEVEL } from '../../base/levels.js';
import { LIMITS } from '../../base/limits.js';
import type { CommandDefinition } from '../../commands/definition.js';
import { encodeInteger } from '../../keyspace/arguments.js';
import type { RequestId } from '../../keyspace/types.js';

const FORMAT = 3;
const COUNTING_FORMAT = 1;
export const COMMANDS_HEADER_BYTES = 9;
const SESSION_BYTES = 8;
/** Position of the number of commands in a sub-batch. */
export const SUB_BATCH_COUNT_AT = SESSION_BYTES + 8;
const TWO_TO_32 = 2 ** 32;
/** The session id of commands that are not deduplicated. */
const NO_SESSION = '0000000000000000';
const NO_SESSION_KEY = '\0'.repeat(SESSION_BYTES);
const SESSION_BUFFER = Buffer.alloc(SESSION_BYTES);

function hexDigit(code: number): number {
  if (code >= 0x30 && code <= 0x39) return code - 0x30;
  if (code >= 0x61 && code <= 0x66) return code - 0x57;
  return -1;
}

/** Collects commands into a payload. Each group has one, and reuses it. */
export class BatchBuilder {
  readonly #writer = new ByteWriter(4096);
  #commandCount = 0;
  /** The open sub-batch: its start, and the session and sequence that the next command needs to join it. */
  #subBatchAt = 0;
  #subBatchCount = 0;
  #session = '';
  #nextSequence = -1;
  #acknowledgedBelow = 0;
  /** An argument that is too large to be copied, and its position in the written bytes. */
  #large: Buffer | undefined;
  #largeAt = 0;

  get commandCount(): number {
    return this.#commandCount;
  }

  /** Size of the payload so far. */
  get sizeBytes(): number {
    return this.#commandCount === 0 ? 0 : this.#writer.lengthBytes + (this.#large?.length ?? 0);
  }

  /** True when the batch must be taken before more is added. */
  get isFull(): boolean {
    return this.#commandCount >= LIMITS.maxCommandsPerEntry || this.sizeBytes >= LIMITS.maxEntryBytes;
  }

  add(requestId: RequestId, bucketId: number, definition: CommandDefinition, args: readonly Buffer[]): void {
    this.#add(requestId.session, requestId.sequence, requestId.acknowledgedBelow, bucketId, definition, args);
  }

  /** Adds a command of the node itself. It must be idempotent, because no session deduplicates it. */
  addControl(bucketId: number, definition: CommandDefinition, args: readonly Buffer[]): void {
    this.#add(NO_SESSION, 0, 0, bucketId, definition, args);
  }

  #add(
    session: string,
    sequence: number,
    acknowledgedBelow: number,
    bucketId: number,
    definition: CommandDefinition,
    args: readonly Buffer[],
  ): void {
    invariant(
      this.#commandCount < LIMITS.maxCommandsPerEntry,
      'a batch holds at most maxCommandsPerEntry commands',
    );
    const writer = this.#writer;
    if (this.#commandCount === 0) this.#writeHeader();
    if (session !== this.#session || sequence !== this.#nextSequence) {
      this.#closeSubBatch();
      this.#openSubBatch(session, sequence);
    }
    if (acknowledgedBelow > this.#acknowledgedBelow) this.#acknowledgedBelow = acknowledgedBelow;
    // Commands without a session all carry sequence 0 and still share a sub-batch.
    this.#nextSequence = session === NO_SESSION ? 0 : sequence + 1;
    this.#subBatchCount++;
    this.#commandCount++;
    writer.varint(bucketId);
    writer.varint(definition.id);
    writer.varint(args.length);
    for (let i = 0; i < args.length; i++) {
      const argument = args[i]!;
      if (argument.length <= LIMITS.maxEntryBytes || this.#large !== undefined) writer.bytes(argument);
      else {
        writer.varint(argument.length);
        this.#large = argument;
        this.#largeAt = writer.lengthBytes;
      }
    }
  }

  #writeHeader(): void {
    this.#writer.u8(FORMAT);
    this.#writer.u32(0);
    this.#writer.u32(0);
  }

  #openSubBatch(session: string, firstSequence: number): void {
    invariant(session.length === 2 * SESSION_BYTES, 'a session is 16 hex digits');
    const writer = this.#writer;
    this.#subBatchAt = writer.lengthBytes;
    this.#session = session;
    this.#acknowledgedBelow = 0;
    for (let i = 0; i < 2 * SESSION_BYTES; i += 2) {
      const high = hexDigit(session.charCodeAt(i));
      const low = hexDigit(session.charCodeAt(i + 1));
      invariant(high >= 0 && low >= 0, 'a session is lower-case hex digits');
      writer.u8(high * 16 + low);
    }
    // `acknowledgedBelow` and the count are filled in when the sub-batch is closed.
    writer.u32(0);
    writer.u32(0);
    writer.u32(0);
    writer.varint(firstSequence);
  }

  #closeSubBatch(): void {
    if (this.#subBatchCount === 0) return;
    const at = this.#subBatchAt + SESSION_BYTES;
    this.#writer.patchU32(at, this.#acknowledgedBelow % TWO_TO_32);
    this.#writer.patchU32(at + 4, Math.floor(this.#acknowledgedBelow / TWO_TO_32));
    this.#writer.patchU32(at + 8, this.#subBatchCount);
    this.#subBatchCount = 0;
  }

  /** Returns the payload with the leader's time and level, and begins the next one. */
  take(nowMs: number, level = FIRST_LEVEL): Buffer {
    if (this.#commandCount === 0) this.#writeHeader();
    this.#closeSubBatch();
    this.#writer.patchU32(1, nowMs % TWO_TO_32);
    this.#writer.patchU32(5, Math.floor(nowMs / TWO_TO_32));
    this.#commandCount = 0;
    this.#session = '';
    this.#nextSequence = -1;
    const payload = this.#large === undefined ? this.#writer.take() : this.#takeLarge(this.#large);
    if (level !== FIRST_LEVEL) payload[0] = encodeLevelMarker(level);
    return payload;
  }

  #takeLarge(large: Buffer): Buffer {
    const written = this.#writer.take();
    const before = written.subarray(0, this.#largeAt);
    const after = written.subarray(this.#largeAt);
    this.#large = undefined;
    return wrapInPlace(large, before, after) ?? Buffer.concat([before, large, after]);
  }
}

/** Overwrites the timestamp of a delayed payload with the leader's later time. */
export function rewriteTimestamp(payload: Buffer, nowMs: number): void {
  payload.writeUInt32LE(nowMs % TWO_TO_32, 1);
  payload.writeUInt32LE(Math.floor(nowMs / TWO_TO_32), 5);
}

/** A payload that only advances the group's time and level. */
export function encodeTick(nowMs: number, level = FIRST_LEVEL): Buffer {
  return new BatchBuilder().take(nowMs, level);
}

/** Builds the arguments of `quoin.expire` and `quoin.evict` for the given keys. `keyMapping` maps the bucket's keys to their key hashes. */
export function expiryArguments(
  found: readonly { readonly key: Buffer; readonly version: number }[],
  keyMapping: KeyMapping,
): Buffer[] {
  const args: Buffer[] = [];
  // Sort by key hash, so that engines are read in one direction.
  const ordered = found.map((item) => ({ ...item, keyHash: keyMapping.computeKeyHash(item.key) }));
  ordered.sort((left, right) => left.keyHash - right.keyHash);
  for (const item of ordered) args.push(item.key, encodeInteger(item.version));
  return args;
}

/**
 * Reads the commands of a payload one by one. After `next()` has returned true the fields describe a command; its arguments are views
 * of the payload.
 */
export class BatchCursor {
  readonly #reader: ByteReader;
  readonly timeMs: number;
  readonly level: number;
  /** The payload has format 1: the versions of its commands are computed from its index. */
  readonly countsVersions: boolean;
  #remaining = 0;
  /**
   * The session's 8 bytes as two integers, to detect a repeated session cheaply. Consecutive sub-batches often have the same
   * session, because its commands for other groups leave gaps in the sequence.
   */
  #sessionLow = 0;
  #sessionHigh = 0;
  /** The same bytes as a latin-1 string, which is cheap to create and serves as a map key. */
  sessionKey = NO_SESSION_KEY;
  hasSession = false;
  /** True on the first and on the last command of a sub-batch. */
  startsSubBatch = false;
  endsSubBatch = false;
  firstSequence = 0;
  sequence = 0;
  acknowledgedBelow = 0;
  /** Number of commands in the current sub-batch. */
  count = 0;
  bucketId = 0;
  commandId = 0;
  args: Buffer[] = [];

  constructor(payload: Buffer) {
    const reader = new ByteReader(payload);
    this.#reader = reader;
    if (reader.remainingBytes < COMMANDS_HEADER_BYTES)
      throw new DecodeError('a batch is shorter than its header');
    const format = reader.u8();
    this.level = decodeLevelMarker(format) ?? FIRST_LEVEL;
    if (this.level === FIRST_LEVEL && format !== FORMAT && format !== COUNTING_FORMAT)
      throw new DecodeError(`batch format ${format} is not known`);
    this.countsVersions = format === COUNTING_FORMAT;
    this.timeMs = readU64(reader);
  }

  next(): boolean {
    const reader = this.#reader;
    if (this.#remaining === 0) {
      if (reader.remainingBytes === 0) return false;
      this.#readSession();
      this.acknowledgedBelow = readU64(reader);
      this.#remaining = reader.u32();
      if (this.#remaining === 0) throw new DecodeError('a sub-batch is empty');
      if (this.#remaining > LIMITS.maxCommandsPerEntry) throw new DecodeError('a sub-batch is too long');
      this.count = this.#remaining;
      this.firstSequence = reader.varint();
      this.sequence = this.firstSequence;
      this.startsSubBatch = true;
    } else {
      this.startsSubBatch = false;
      if (this.hasSession) this.sequence++;
    }
    this.#remaining--;
    this.endsSubBatch = this.#remaining === 0;
    this.bucketId = reader.varint();
    this.commandId = reader.varint();
    const argumentCount = reader.varint();
    // Each argument takes at least one byte. Checked before arguments are read, so that a forged count costs no memory.
    if (argumentCount > reader.remainingBytes) throw new DecodeError('more arguments than bytes');
    const args: Buffer[] = [];
    for (let i = 0; i < argumentCount; i++) args.push(reader.bytes());
    this.args = args;
    return true;
  }

  #readSession(): void {
    const low = this.#reader.u32();
    const high = this.#reader.u32();
    if (low === this.#sessionLow && high === this.#sessionHigh) return;
    this.#sessionLow = low;
    this.#sessionHigh = high;
    this.hasSession = low !== 0 || high !== 0;
    SESSION_BUFFER.writeUInt32LE(low, 0);
    SESSION_BUFFER.writeUInt32LE(high, 4);
    this.sessionKey = SESSION_BUFFER.toString('latin1');
  }
}

function readU64(reader: ByteReader): number {
  const low = reader.u32();
  const value = reader.u32() * TWO_TO_32 + low;
  if (value > Number.MAX_SAFE_INTEGER) throw new DecodeError('an integer is too large');
  return value;
}

/** Converts a `BatchCursor.sessionKey` to a session id in hex digits. */
export function sessionFromKey(sessionKey: string): string {
  return Buffer.from(sessionKey, 'latin1').toString('hex');
}

/** The key of a session, from its hex digits. */
export function sessionToKey(session: string): string {
  return Buffer.from(session, 'hex').toString('latin1');
}
