/**
 * Encodes calls and responses as bytes. Structured clone would be simpler, but it clones the whole buffer behind a small view: 8
 * KiB of Node.js's pool for a key, a whole segment of the memory engine for a value.
 *
 *   call    = id | command u8 | bucket text | r | w | count | part * count
 *   answer  = id | 0 (null) | 1 number f64 | 2 part | 3 count, answers without id | 4 code text, message text
 *   part    = size << 1 | 0, bytes in the frame; size << 1 | 1, the next of the attachments
 *
 * Integers are varints. r and w are 0 where the call uses its bucket's values. Parts of `ATTACHED_BYTES` and more are sent as
 * buffers of their own. Everything in a packet is transferred, not copied again.
 *
 * Invariants: bytes are copied when they are added, so the caller may change its own at once; a small part is returned as a copy,
 * so that keeping it does not keep the frame.
 */

import { ByteReader, ByteWriter, DecodeError } from '../base/encoding/bytes.js';
import type { PlainReply } from '../base/encoding/plain-reply.js';
import { RepeatedName } from '../base/encoding/repeated-name.js';
import { ERRORS, type ErrorCode } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import type { QuorumChoice } from '../replication/request.js';

/** Parts of at least this size are sent as buffers of their own. */
const ATTACHED_BYTES = 32 * 1024;

/** The value of r or w that selects the bucket's default. */
const BUCKET_DEFAULT = 0;

const NULL = 0;
const NUMBER = 1;
const PART = 2;
const LIST = 3;
const ERROR = 4;

/** Pseudo-command that waits for changes. Arguments: prefix, position (may be empty), milliseconds to wait. */
export const WATCH = 'watch';
/** Pseudo-command that waits for changed keys, for near caches. Arguments: position (may be empty), milliseconds to wait. */
export const CHANGED = 'changed';

/**
 * Pseudo-command that joins the wait queue of a lock or renews an entry. Arguments: name, token or 0, lease in milliseconds,
 * milliseconds to wait.
 */
export const JOIN_LOCK_QUEUE = 'take-place';
/** Pseudo-command that leaves the wait queue of a lock. Arguments: name, token. */
export const LEAVE_LOCK_QUEUE = 'leave-place';
/**
 * Pseudo-command that runs another command only while a fencing token holds its lock. Arguments: token, command name, the
 * command's arguments.
 */
export const FENCED = 'fenced';
/** Pseudo-commands that read and that change a collection. Arguments: command name, the command's arguments. */
export const READ_COLLECTION = 'read-collection';
export const WRITE_COLLECTION = 'write-collection';
/**
 * Pseudo-command that waits until a blocking command would get something. Arguments: milliseconds to wait, command name, the
 * command's arguments.
 */
export const WAIT_UNTIL_READY = 'await-turn';
/** Pseudo-command for an increment that gives a new key a time to live. Arguments: key, increment, milliseconds. */
export const INCREMENT_WITH_TTL = 'increment-with-ttl';
/** Pseudo-command that returns the fields of `BucketTraits` as numbers. It has no arguments. */
export const READ_TRAITS = 'read-traits';
/** Pseudo-command that returns the ids of the cluster, the node and its run. It has no arguments. */
export const READ_IDENTITY = 'read-identity';
/**
 * Pseudo-command for a read whose reply the application keeps (`local-reads/read-lease.ts`). Arguments: command name, the command's
 * arguments.
 */
export const READ_TO_KEEP = 'read-to-keep';
/** Pseudo-command for a `quoin.get` that any recent replica may answer. Arguments: key, maximum staleness in milliseconds. */
export const READ_RECENT = 'read-recent';

/** The store commands and pseudo-commands that a bucket handle sends. A call encodes its command as the index in this list. */
export const CALL_COMMANDS = [
  ...(['quoin.get', 'quoin.put', 'quoin.delete', 'quoin.list', 'quoin.range', 'quoin.exec'] as const),
  ...(['exists', 'getdel', 'incrby', 'persist', 'pexpire'] as const),
  ...([WATCH, JOIN_LOCK_QUEUE, LEAVE_LOCK_QUEUE, FENCED, CHANGED, READ_RECENT] as const),
  ...([READ_COLLECTION, WRITE_COLLECTION, WAIT_UNTIL_READY, INCREMENT_WITH_TTL, READ_TRAITS] as const),
  ...([READ_IDENTITY, READ_TO_KEEP] as const),
];
export type CommandName = (typeof CALL_COMMANDS)[number];

/** Commands that a node without peers usually answers in the loop iteration in which it gets them. */
const PLAIN_READS = new Set<CommandName>([
  'quoin.get',
  'quoin.list',
  'quoin.range',
  'exists',
  READ_COLLECTION,
  READ_RECENT,
  READ_TO_KEEP,
]);

/**
 * Commands whose loss leaves no unknown outcome. The lock commands count as reads, because a queue entry that its client does not
 * know of expires by itself.
 */
const READS: ReadonlySet<CommandName> = new Set([
  ...PLAIN_READS,
  ...([WATCH, JOIN_LOCK_QUEUE, LEAVE_LOCK_QUEUE, CHANGED, WAIT_UNTIL_READY, READ_TRAITS] as const),
  READ_IDENTITY,
]);

export function isPlainRead(command: CommandName): boolean {
  return PLAIN_READS.has(command);
}

export function isWrite(command: CommandName): boolean {
  return !READS.has(command);
}

export interface WorkerFailure {
  readonly code: ErrorCode;
  readonly message: string;
  readonly remedy?: string | undefined;
  /** The name of the system's error behind the failure, such as `EMFILE`, or `TAKEOVER`. */
  readonly causeCode?: string | undefined;
}

export interface Packet {
  readonly frame: Uint8Array<ArrayBuffer>;
  readonly attachments: readonly Uint8Array<ArrayBuffer>[];
}

export interface EmbeddedCall {
  readonly id: number;
  readonly bucket: string;
  readonly command: CommandName;
  readonly args: readonly Buffer[];
  /** Quorums for this call, or undefined for the bucket's defaults. */
  readonly quorum?: QuorumChoice | undefined;
}

/** A reply between the threads: bytes, numbers, null and lists of these. */
export type CallResult = PlainReply;

export function toPacket(frame: Uint8Array<ArrayBuffer>): Packet {
  return { frame, attachments: [] };
}

/** The buffers of a packet, to be transferred with it. */
export function listTransferables(packet: Packet): ArrayBuffer[] {
  return [packet.frame.buffer, ...packet.attachments.map((attachment) => attachment.buffer)];
}

function copyBytes(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  const copy = new Uint8Array(bytes.byteLength);
  copy.set(bytes);
  return copy;
}

class PacketWriter {
  protected readonly writer = new ByteWriter(4096);
  #attachments: Uint8Array<ArrayBuffer>[] = [];

  get empty(): boolean {
    return this.writer.lengthBytes === 0;
  }

  protected part(bytes: Uint8Array): void {
    const size = bytes.byteLength;
    if (size < ATTACHED_BYTES) {
      this.writer.varint(size * 2);
      this.writer.raw(bytes);
    } else {
      this.writer.varint(size * 2 + 1);
      this.#attachments.push(copyBytes(bytes));
    }
  }

  /** Returns a view of the frame if the whole packet fits into the mailbox. It is valid until the next change. */
  peek(): Buffer | undefined {
    const fits = this.#attachments.length === 0 && this.writer.lengthBytes <= LIMITS.maxMailboxBytes;
    return fits ? this.writer.view() : undefined;
  }

  clear(): void {
    this.writer.reset();
    this.#attachments = [];
  }

  take(): Packet {
    const packet = { frame: copyBytes(this.writer.view()), attachments: this.#attachments };
    this.clear();
    return packet;
  }
}

class PacketReader {
  readonly reader: ByteReader;
  readonly #attachments: readonly Uint8Array[];
  #next = 0;

  constructor({ frame, attachments }: Packet) {
    this.reader = new ByteReader(
      Buffer.isBuffer(frame) ? frame : Buffer.from(frame.buffer, frame.byteOffset, frame.byteLength),
    );
    this.#attachments = attachments;
  }

  /** A view into the packet. */
  part(): Buffer {
    const header = this.reader.varint();
    const sizeBytes = Math.floor(header / 2);
    if (header % 2 === 0) return this.reader.raw(sizeBytes);
    const attachment = this.#attachments[this.#next++];
    if (attachment?.byteLength !== sizeBytes) throw new DecodeError('an attachment is missing');
    return Buffer.from(attachment.buffer, attachment.byteOffset, attachment.byteLength);
  }

  /** Returns a part that is safe to keep: a small one is copied, so that it does not retain the frame. */
  keptPart(): Buffer {
    const part = this.part();
    return part.length < ATTACHED_BYTES ? Buffer.from(part) : part;
  }
}

const BUCKET_NAME = new RepeatedName();

export class CallWriter extends PacketWriter {
  add(call: EmbeddedCall): void {
    const { writer } = this;
    writer.varint(call.id);
    writer.u8(CALL_COMMANDS.indexOf(call.command));
    writer.bytes(BUCKET_NAME.encode(call.bucket));
    writer.varint(call.quorum?.r ?? BUCKET_DEFAULT);
    writer.varint(call.quorum?.w ?? BUCKET_DEFAULT);
    writer.varint(call.args.length);
    for (const bytes of call.args) this.part(bytes);
  }
}

function quorumFrom(r: number, w: number): QuorumChoice | undefined {
  if (r === BUCKET_DEFAULT && w === BUCKET_DEFAULT) return undefined;
  return { r: r === BUCKET_DEFAULT ? undefined : r, w: w === BUCKET_DEFAULT ? undefined : w };
}

/** Visits the calls of a packet. The arguments are views into it. */
export function readCalls(packet: Packet, visit: (call: EmbeddedCall) => void): void {
  const source = new PacketReader(packet);
  const { reader } = source;
  while (reader.remainingBytes > 0) {
    const id = reader.varint();
    const command = CALL_COMMANDS[reader.u8()];
    if (command === undefined) throw new DecodeError('a call of an unknown command');
    const bucket = BUCKET_NAME.decode(reader.bytes());
    const quorum = quorumFrom(reader.varint(), reader.varint());
    const args: Buffer[] = [];
    for (let left = reader.varint(); left > 0; left--) args.push(source.part());
    visit({ id, command, bucket, args, quorum });
  }
}

export class ResponseWriter extends PacketWriter {
  value(id: number, value: CallResult): void {
    this.writer.varint(id);
    this.#writeResult(value);
  }

  error(id: number, failure: WorkerFailure): void {
    const { writer } = this;
    writer.varint(id);
    writer.u8(ERROR);
    writer.string(failure.code);
    writer.string(failure.message);
  }

  #writeResult(value: CallResult): void {
    const { writer } = this;
    if (value === null) writer.u8(NULL);
    else if (typeof value === 'number') {
      writer.u8(NUMBER);
      writer.f64(value);
    } else if (Buffer.isBuffer(value)) {
      writer.u8(PART);
      this.part(value);
    } else {
      writer.u8(LIST);
      writer.varint(value.length);
      for (const member of value) this.#writeResult(member);
    }
  }
}

export interface ResponseVisitor {
  value(id: number, value: CallResult): void;
  error(id: number, failure: WorkerFailure): void;
}

/** Visits the responses of a packet. */
export function readResponses(packet: Packet, visitor: ResponseVisitor): void {
  const source = new PacketReader(packet);
  const { reader } = source;
  while (reader.remainingBytes > 0) {
    const id = reader.varint();
    const kind = reader.u8();
    if (kind === ERROR) visitor.error(id, { code: readCode(reader), message: reader.string() });
    else visitor.value(id, readResult(source, kind));
  }
}

function readCode(reader: ByteReader): ErrorCode {
  const code = reader.string();
  if (!Object.hasOwn(ERRORS, code)) throw new DecodeError(`an error of unknown code ${code}`);
  return code as ErrorCode;
}

function readResult(source: PacketReader, kind: number): CallResult {
  const { reader } = source;
  switch (kind) {
    case NULL:
      return null;
    case NUMBER:
      return reader.f64();
    case PART:
      return source.keptPart();
    case LIST: {
      const members: CallResult[] = [];
      for (let left = reader.varint(); left > 0; left--) members.push(readResult(source, reader.u8()));
      return members;
    }
    default:
      throw new DecodeError('an answer of unknown kind');
  }
}
