/**
 * The messages that wait to be sent to one peer. They are encoded directly into the frame of the current loop iteration; `flush`
 * sends it. A message too large for a frame is split into chunks that are sent one by one between the frames, so that heartbeats
 * can pass. Lanes (kind and group) send their chunks round-robin, so a large read response does not hold up large log entries.
 *
 * Invariants:
 * - messages of one lane arrive in the order in which they were written: a message whose lane has pending chunks queues behind
 *   them. Large unordered messages have separate lanes, so no other message waits behind them;
 * - the queue is bounded: past `LIMITS.maxPeerQueueBytes` new messages are dropped, which every protocol above tolerates.
 */
import { ByteReader, ByteWriter } from '../base/encoding/bytes.js';
import { borrowFrameBuffer } from '../base/encoding/frame-buffers.js';
import { allocateWithHeadroom, offerHeadroom } from '../base/encoding/headroom.js';
import { LIMITS } from '../base/limits.js';
import type { Link } from '../env/env.js';
import {
  beginMessage,
  encodeFrameHeader,
  endMessage,
  type FrameHeader,
  MESSAGE,
  type MessageKind,
} from './frame.js';

interface LargeMessage {
  readonly kind: MessageKind;
  readonly group: number;
  /** The body, in order; each part belongs to the outbox or never changes. */
  readonly parts: readonly Buffer[];
  readonly lengthBytes: number;
  readonly id: number;
  sentBytes: number;
  /** The start of the next chunk: the index of a part, and an offset in it. */
  part: number;
  partSentBytes: number;
}

/** A frame is sent early once a loop iteration has accumulated this many bytes. */
const FRAME_FULL_BYTES = 4 * LIMITS.maxFrameBytes;

/** Bytes reserved for the headers in a chunk's frame. */
const CHUNK_HEADER_BYTES = 512;

const NO_BYTES = Buffer.alloc(0);

/** A placeholder for a link that is being opened. Nothing is written to it. */
const PENDING_LINK: Link = {
  remoteAddress: '',
  send: () => false,
  close: () => {},
};

/** The number of possible message kinds, since a kind is encoded as one byte. */
const KINDS = 256;
const toLane = (kind: MessageKind, group: number): number => group * KINDS + kind;
const toUnorderedLane = (kind: MessageKind, group: number): number => -1 - toLane(kind, group);

export class PeerOutbox {
  readonly #currentHeader: () => FrameHeader;
  /** The last written header, and its bytes: it changes only with the map. */
  #writtenHeader: FrameHeader | undefined;
  #header: Buffer = NO_BYTES;
  /** The buffer grows with use, because most peers of a large cluster never get a message. */
  readonly #frame = new ByteWriter(64);
  #headerBytes = 0;
  /** Queued large messages by lane. The next chunk comes from the first lane. */
  readonly #large = new Map<number, LargeMessage[]>();
  #largeBytes = 0;
  /** Finished frames that are held back by backpressure from the link. */
  #waiting: Buffer[] = [];
  #waitingBytes = 0;
  #nextId = 1;
  #link: Link | undefined;
  #blocked = false;
  #openPosition = 0;
  #openKind: MessageKind = MESSAGE.hello;
  #openGroup = 0;
  #openStart = 0;
  bytesSent = 0;
  framesSent = 0;
  messagesDropped = 0;

  constructor(header: () => FrameHeader) {
    this.#currentHeader = header;
  }

  /** Whether there is a link to send on. */
  get connected(): boolean {
    return this.#link !== undefined;
  }

  /** Uses a new link: messages queued for the old one are lost, like messages that the network loses. */
  attach(link: Link): void {
    this.detach();
    this.#link = link;
  }

  /** Queues messages until the link that is being opened is ready. */
  awaitLink(): void {
    this.attach(PENDING_LINK);
    this.#blocked = true;
  }

  /** Starts sending on the link that `awaitLink` waited for. */
  linkOpened(link: Link): void {
    this.#link = link;
    this.onDrain();
  }

  detach(): void {
    this.#link = undefined;
    this.#blocked = false;
    this.#waiting = [];
    this.#waitingBytes = 0;
    this.#large.clear();
    this.#largeBytes = 0;
    this.#frame.reset();
    this.#headerBytes = 0;
  }

  get queuedBytes(): number {
    return this.#frame.lengthBytes + this.#largeBytes + this.#waitingBytes;
  }

  /** Whether messages from earlier loop iterations are held back by backpressure. */
  get isBackpressured(): boolean {
    return this.#largeBytes + this.#waitingBytes > 0;
  }

  #writeHeader(writer: ByteWriter): void {
    const header = this.#currentHeader();
    if (header !== this.#writtenHeader) {
      const encoded = new ByteWriter(128);
      encodeFrameHeader(encoded, header);
      this.#header = encoded.take();
      this.#writtenHeader = header;
    }
    writer.raw(this.#header);
  }

  /** Starts a message; write its body to the returned writer, then call `end`. */
  begin(kind: MessageKind, group: number): ByteWriter {
    // A peer rejects a request of an outdated epoch, and one that was written under the new map would not be repeated.
    if (this.#currentHeader() !== this.#writtenHeader) this.#closeFrame();
    if (this.#frame.lengthBytes === 0) {
      this.#writeHeader(this.#frame);
      this.#headerBytes = this.#frame.lengthBytes;
    }
    this.#openStart = this.#frame.lengthBytes;
    this.#openKind = kind;
    this.#openGroup = group;
    this.#openPosition = beginMessage(this.#frame, kind, group);
    return this.#frame;
  }

  /**
   * Ends the open message. If `ordered` is false, it may be reordered with others of its kind and group. Returns false if the
   * message was dropped because there is no link or the queue is full.
   */
  end(ordered = true): boolean {
    const bodyStart = this.#openPosition + 4;
    const bodyBytes = this.#frame.lengthBytes - bodyStart;
    if (this.#link === undefined || this.queuedBytes > LIMITS.maxPeerQueueBytes) {
      this.#frame.truncate(this.#openStart);
      this.messagesDropped++;
      return false;
    }
    const lane = ordered
      ? toLane(this.#openKind, this.#openGroup)
      : toUnorderedLane(this.#openKind, this.#openGroup);
    // A node that does not know this one yet accepts its hello, but no chunks. The map in a hello is always far smaller than
    // `maxPeerMessageBytes`.
    const isWhole = this.#openKind === MESSAGE.hello;
    if (!isWhole && (bodyBytes > LIMITS.maxFrameBytes || (ordered && this.#large.has(lane)))) {
      this.#queue(lane, this.#openKind, this.#openGroup, [this.#takeBody(bodyStart)], bodyBytes);
      return true;
    }
    endMessage(this.#frame, this.#openPosition);
    if (this.#frame.lengthBytes > FRAME_FULL_BYTES) this.#closeFrame();
    return true;
  }

  /**
   * Queues a large message whose body is given in parts. The parts are not copied, so that a payload for several peers exists
   * only once, and must not change afterwards. `ordered` and the return value are as for `end`.
   */
  sendLarge(kind: MessageKind, group: number, parts: readonly Buffer[], ordered = true): boolean {
    const lengthBytes = sumLengths(parts);
    if (this.#link === undefined || this.queuedBytes + lengthBytes > LIMITS.maxPeerQueueBytes) {
      this.messagesDropped++;
      return false;
    }
    const lane = ordered ? toLane(kind, group) : toUnorderedLane(kind, group);
    this.#queue(lane, kind, group, parts, lengthBytes);
    return true;
  }

  #queue(
    lane: number,
    kind: MessageKind,
    group: number,
    parts: readonly Buffer[],
    lengthBytes: number,
  ): void {
    const message: LargeMessage = {
      kind,
      group,
      parts,
      lengthBytes,
      id: this.#nextId++,
      sentBytes: 0,
      part: 0,
      partSentBytes: 0,
    };
    const waiting = this.#large.get(lane);
    if (waiting === undefined) this.#large.set(lane, [message]);
    else waiting.push(message);
    this.#largeBytes += lengthBytes;
  }

  /** Removes the body of the open message from the frame. */
  #takeBody(bodyStart: number): Buffer {
    if (this.#frame.lengthBytes - bodyStart <= LIMITS.maxFrameBytes) {
      const body = Buffer.from(this.#frame.view().subarray(bodyStart));
      this.#frame.truncate(this.#openStart);
      return body;
    }
    // The large body keeps the buffer; the bytes before it are copied instead.
    const whole = this.#frame.take();
    this.#frame.raw(whole.subarray(0, this.#openStart));
    return whole.subarray(bodyStart);
  }

  #closeFrame(): void {
    if (this.#frame.lengthBytes <= this.#headerBytes) {
      this.#frame.reset();
      return;
    }
    this.#submit(this.#frame.take());
  }

  #submit(frame: Buffer): void {
    if (this.#blocked) {
      this.#waiting.push(frame);
      this.#waitingBytes += frame.length;
      return;
    }
    this.#write(frame);
  }

  #write(frame: Buffer): void {
    const link = this.#link;
    if (link === undefined) return;
    this.bytesSent += frame.length;
    this.framesSent++;
    if (!link.send(frame)) this.#blocked = true;
  }

  /** Whether `flush` has anything to send. */
  get hasBufferedData(): boolean {
    return this.#frame.lengthBytes > this.#headerBytes || (this.#large.size > 0 && !this.#blocked);
  }

  /** Sends everything accumulated in this loop iteration, then chunks of large messages while the link accepts them. */
  flush(): void {
    this.#closeFrame();
    while (!this.#blocked && this.#large.size > 0) this.#sendChunk();
  }

  onDrain(): void {
    this.#blocked = false;
    while (!this.#blocked && this.#waiting.length > 0) {
      const frame = this.#waiting.shift()!;
      this.#waitingBytes -= frame.length;
      this.#write(frame);
    }
    this.flush();
  }

  #sendChunk(): void {
    const [lane, waiting] = this.#large.entries().next().value!;
    const message = waiting[0]!;
    const size = Math.min(LIMITS.maxFrameBytes, message.lengthBytes - message.sentBytes);
    const writer = new ByteWriter(borrowFrameBuffer(size + CHUNK_HEADER_BYTES));
    this.#writeHeader(writer);
    const position = beginMessage(writer, MESSAGE.chunk, message.group);
    writer.varint(message.id);
    writer.u8(message.kind);
    writer.varint(message.lengthBytes);
    writer.varint(message.sentBytes);
    writeBody(writer, message, size);
    endMessage(writer, position);
    this.#large.delete(lane);
    if (message.sentBytes === message.lengthBytes) {
      waiting.shift();
      this.#largeBytes -= message.lengthBytes;
    }
    // Move this lane to the back, so that the other lanes go first.
    if (waiting.length > 0) this.#large.set(lane, waiting);
    this.#write(writer.view());
  }
}

function sumLengths(parts: readonly Buffer[]): number {
  let lengthBytes = 0;
  for (const part of parts) lengthBytes += part.length;
  return lengthBytes;
}

/** Appends the next `sizeBytes` of a message's body. */
function writeBody(writer: ByteWriter, message: LargeMessage, sizeBytes: number): void {
  message.sentBytes += sizeBytes;
  let left = sizeBytes;
  while (left > 0) {
    const part = message.parts[message.part]!;
    const from = message.partSentBytes;
    const bytes = part.subarray(from, from + left);
    writer.raw(bytes);
    left -= bytes.length;
    message.partSentBytes += bytes.length;
    if (message.partSentBytes < part.length) return;
    message.part++;
    message.partSentBytes = 0;
  }
}

/** A large message of which some chunks have arrived. */
interface Assembly {
  readonly body: Buffer;
  receivedBytes: number;
}

/** Reassembles large messages from one peer's chunks. A missing or mismatched chunk drops the message. */
export class ChunkAssembler {
  /** Incomplete messages by id, oldest first. */
  readonly #assemblies = new Map<number, Assembly>();
  #reservedBytes = 0;

  /** Adds a chunk. Returns the whole message if this was its last chunk. */
  add(chunk: Buffer): { readonly kind: MessageKind; readonly body: Buffer } | undefined {
    const reader = new ByteReader(chunk);
    const id = reader.varint();
    const kind = reader.u8() as MessageKind;
    const totalBytes = reader.varint();
    const offset = reader.varint();
    const bytes = reader.raw(reader.remainingBytes);
    if (offset === 0) this.#begin(id, totalBytes);
    const assembly = this.#assemblies.get(id);
    if (assembly === undefined) return undefined;
    const { body, receivedBytes } = assembly;
    if (offset !== receivedBytes || offset + bytes.length > body.length) {
      this.#drop(id);
      return undefined;
    }
    bytes.copy(body, offset);
    assembly.receivedBytes += bytes.length;
    if (assembly.receivedBytes < body.length) return undefined;
    this.#drop(id);
    // The arguments of a forwarded request become part of a log entry.
    if (kind === MESSAGE.forwardRequests) offerHeadroom(body);
    return { kind, body };
  }

  #begin(id: number, totalBytes: number): void {
    this.#drop(id);
    if (totalBytes > LIMITS.maxPeerQueueBytes) return;
    // A sender has no more in flight than its queue holds, so if this message does not fit, the oldest ones have lost a chunk.
    for (const oldest of this.#assemblies.keys()) {
      if (this.#reservedBytes + totalBytes <= LIMITS.maxPeerQueueBytes) break;
      this.#drop(oldest);
    }
    this.#assemblies.set(id, { body: allocateWithHeadroom(totalBytes), receivedBytes: 0 });
    this.#reservedBytes += totalBytes;
  }

  #drop(id: number): void {
    const assembly = this.#assemblies.get(id);
    if (assembly === undefined) return;
    this.#assemblies.delete(id);
    this.#reservedBytes -= assembly.body.length;
  }
}
