/**
 * A part of a table: the records of a range of slots, in one file that grows at its end (`blocks.ts`).
 *
 * Invariant: the file is valid only up to the length that a checkpoint has recorded. Data after it, left by a process that died, is
 * overwritten.
 */
import { crc32 } from 'node:zlib';
import { type KeyPlaces, SPREAD } from '../../base/key-places.js';
import { firstTokenOfSlot } from '../../base/slots.js';
import type { Disk, DiskFile } from '../../env/env.js';
import type { DiskWrite, RecordSink } from '../types.js';
import {
  BLOCK_ALIGNMENT,
  type BlockHead,
  BlockKind,
  type BlockSpan,
  blockBytes,
  HEAD_BYTES,
  maxRecordBytes,
  readHead,
  readRecords,
  writeHead,
  writeRecord,
} from './blocks.js';

/** A block is closed when it has grown past this. */
const FULL_BLOCK_BYTES = 64 * 1024;
const FIRST_BUFFER_BYTES = 8 * 1024;
/** A value of at least this size is written without a copy, in a block of its own. */
const LARGE_VALUE_BYTES = 128 * 1024;
/** Blocks up to this size are read into one reused buffer: their records have to be copied by the sink. */
const REUSED_BUFFER_BYTES = 4 * FULL_BLOCK_BYTES;
/** Bytes read in one step in search of the next block after a damaged header. */
const SEARCHED_BYTES = 1 << 20;

export interface SlotRange {
  readonly fromSlot: number;
  /** Exclusive. */
  readonly toSlot: number;
}

interface Block extends BlockHead {
  readonly position: number;
}

export class Part implements SlotRange {
  /** The number of the file. */
  readonly file: number;
  readonly path: string;
  readonly fromSlot: number;
  readonly toSlot: number;
  /** The committed length of the file. */
  sizeBytes: number;
  readonly #disk: Disk;
  readonly #places: KeyPlaces;
  /** In the order of the file; undefined until they are first needed. */
  #blocks: Block[] | undefined;

  /** `places` maps the table's keys to their key hashes. */
  constructor(
    disk: Disk,
    file: number,
    path: string,
    { fromSlot, toSlot }: SlotRange,
    sizeBytes: number,
    places = SPREAD,
  ) {
    this.#disk = disk;
    this.#places = places;
    this.file = file;
    this.path = path;
    this.fromSlot = fromSlot;
    this.toSlot = toSlot;
    this.sizeBytes = sizeBytes;
    if (sizeBytes === 0) this.#blocks = [];
  }

  get fromToken(): number {
    return firstTokenOfSlot(this.fromSlot);
  }

  get toToken(): number {
    return firstTokenOfSlot(this.toSlot);
  }

  /** Called when appended blocks are durable and a checkpoint has recorded them. */
  grow(sizeBytes: number, blocks: readonly Block[]): void {
    this.sizeBytes = sizeBytes;
    if (this.#blocks !== undefined) for (const block of blocks) this.#blocks.push(block);
  }

  /** Description of the last block, which the next one repeats. */
  get lastSpan(): BlockSpan {
    const last = this.#blocks?.at(-1);
    return last === undefined ? this.#span() : spanOf(last);
  }

  #span(): BlockSpan {
    return { firstToken: this.fromToken, lastToken: this.toToken - 1, payloadBytes: 0 };
  }

  /** Size of the blocks that may have records with these key hashes. */
  bytesBetween(fromToken: number, toToken: number): number {
    let bytes = 0;
    for (const block of this.#index())
      if (block.firstToken < toToken && block.lastToken >= fromToken) bytes += block.payloadBytes;
    return bytes;
  }

  /**
   * Passes all blocks that overlap this key hash range to the sink, in order. Blocks are passed whole, so they may include other
   * key hashes.
   */
  read(fromToken: number, toToken: number, sink: RecordSink): void {
    const blocks = this.blocks(fromToken, toToken, sink);
    while (blocks.next().done !== true);
  }

  /** `read`, one block at a time; yields the size of each. */
  *blocks(fromToken: number, toToken: number, sink: RecordSink): Generator<number, void> {
    if (this.sizeBytes === 0) return;
    const file = this.#open();
    if (file === undefined) {
      sink.unreadable(this.fromToken, this.toToken);
      return;
    }
    const reused = Buffer.allocUnsafeSlow(REUSED_BUFFER_BYTES);
    try {
      for (const block of this.#index(file)) {
        const { firstToken, lastToken, kind, payloadBytes, position } = block;
        if (firstToken >= toToken || lastToken < fromToken) continue;
        if (kind === BlockKind.records) {
          const into = payloadBytes <= REUSED_BUFFER_BYTES ? reused : undefined;
          readRecords(block, file.readAt(position + HEAD_BYTES, payloadBytes, into), this.#places, sink);
        } else if (kind === BlockKind.cleared) sink.clear(firstToken, lastToken + 1);
        else sink.unreadable(firstToken, lastToken + 1);
        yield payloadBytes;
      }
    } finally {
      file.close();
    }
  }

  #open(): DiskFile | undefined {
    return this.#disk.exists(this.path) ? this.#disk.open(this.path, { create: false }) : undefined;
  }

  #index(opened?: DiskFile): readonly Block[] {
    if (this.#blocks !== undefined) return this.#blocks;
    const file = opened ?? this.#open();
    if (file === undefined) return [];
    try {
      this.#blocks = this.#walk(file);
      return this.#blocks;
    } finally {
      if (opened === undefined) file.close();
    }
  }

  #walk(file: DiskFile): Block[] {
    const blocks: Block[] = [];
    let position = 0;
    while (position < this.sizeBytes) {
      const head = this.#headAt(file, position);
      if (head !== undefined) {
        blocks.push({ ...head, position });
        position += blockBytes(head.payloadBytes);
        continue;
      }
      const next = this.#search(file, position + BLOCK_ALIGNMENT);
      const before = next?.head.before;
      const isNeighbour =
        before !== undefined && next!.position - blockBytes(before.payloadBytes) === position;
      const { firstToken, lastToken } = isNeighbour ? before : this.#span();
      blocks.push({
        ...{ kind: BlockKind.unreadable, firstToken, lastToken, position },
        ...{ payloadBytes: 0, payloadChecksum: 0, records: 0, before: this.#span() },
      });
      position = next?.position ?? this.sizeBytes;
    }
    return blocks;
  }

  #headAt(file: DiskFile, position: number): BlockHead | undefined {
    const head = readHead(file.readAt(position, HEAD_BYTES));
    return head !== undefined && position + blockBytes(head.payloadBytes) <= this.sizeBytes
      ? head
      : undefined;
  }

  /** Finds the next valid block header. */
  #search(file: DiskFile, from: number): { readonly position: number; readonly head: BlockHead } | undefined {
    for (let start = from; start < this.sizeBytes; start += SEARCHED_BYTES) {
      const bytes = file.readAt(start, Math.min(SEARCHED_BYTES, this.sizeBytes - start));
      for (let at = 0; at < bytes.length; at += BLOCK_ALIGNMENT) {
        const head = readHead(bytes.subarray(at, at + HEAD_BYTES));
        if (head !== undefined) return { position: start + at, head };
      }
    }
    return undefined;
  }
}

function spanOf({ firstToken, lastToken, payloadBytes }: BlockSpan): BlockSpan {
  return { firstToken, lastToken, payloadBytes };
}

/** Appends to a part. The appended data takes effect once `finish` has made it durable and `grow` has been called on the part. */
export class PartWriter {
  readonly part: Part;
  readonly blocks: Block[] = [];
  readonly #disk: Disk;
  readonly #file: DiskFile;
  #isClosed = false;
  #isDurable = false;
  #position: number;
  #before: BlockSpan;
  #buffer: Buffer | undefined;
  #length = HEAD_BYTES;
  #records = 0;
  #firstToken = Number.POSITIVE_INFINITY;
  #lastToken = 0;

  constructor(disk: Disk, part: Part) {
    this.part = part;
    this.#disk = disk;
    this.#file = disk.open(part.path, { create: part.sizeBytes === 0 });
    this.#position = part.sizeBytes;
    this.#before = part.lastSpan;
  }

  get sizeBytes(): number {
    return this.#position;
  }

  /** Returns the approximate size of the written record. */
  add(write: DiskWrite, isDamaged = false): number {
    const { token, key, value } = write;
    const isLarge = value !== undefined && value.length >= LARGE_VALUE_BYTES;
    if (isLarge) this.#flush();
    const neededBytes = maxRecordBytes(key) + (value === undefined || isLarge ? 0 : value.length);
    const buffer = this.#room(neededBytes);
    const start = this.#length;
    this.#length = writeRecord(buffer, start, write, isDamaged);
    this.#records++;
    if (token < this.#firstToken) this.#firstToken = token;
    if (token > this.#lastToken) this.#lastToken = token;
    if (isLarge) this.#flush(value);
    else if (value !== undefined) {
      buffer.set(value, this.#length);
      this.#length += value.length;
    }
    const sizeBytes = this.#length - start + (isLarge ? value.length : 0);
    if (this.#length >= FULL_BLOCK_BYTES) this.#flush();
    return sizeBytes;
  }

  #room(neededBytes: number): Buffer {
    const length = this.#length + neededBytes;
    if (this.#buffer !== undefined && this.#buffer.length >= length) return this.#buffer;
    const grown = Buffer.allocUnsafeSlow(
      Math.max(length, Math.min(2 * (this.#buffer?.length ?? FIRST_BUFFER_BYTES / 2), 2 * FULL_BLOCK_BYTES)),
    );
    this.#buffer?.copy(grown, 0, 0, this.#length);
    this.#buffer = grown;
    return grown;
  }

  /** Marks whole slots as cleared, or a range as unreadable. */
  mark(
    kind: typeof BlockKind.cleared | typeof BlockKind.unreadable,
    fromToken: number,
    toToken: number,
  ): void {
    this.#flush();
    this.#room(0);
    this.#firstToken = fromToken;
    this.#lastToken = toToken - 1;
    this.#write(kind);
  }

  #flush(largeValue?: Buffer): void {
    if (this.#records > 0) this.#write(BlockKind.records, largeValue);
  }

  #write(kind: number, largeValue?: Buffer): void {
    const buffer = this.#buffer!;
    const payload = buffer.subarray(HEAD_BYTES, this.#length);
    const checksum = crc32(payload);
    const head = {
      kind,
      payloadBytes: payload.length + (largeValue?.length ?? 0),
      payloadChecksum: largeValue === undefined ? checksum : crc32(largeValue, checksum),
      records: this.#records,
      firstToken: this.#firstToken,
      lastToken: this.#lastToken,
      before: this.#before,
    };
    writeHead(buffer, head);
    this.#file.writeAt(this.#position, buffer.subarray(0, this.#length));
    if (largeValue !== undefined) this.#file.writeAt(this.#position + this.#length, largeValue);
    this.blocks.push({ ...head, position: this.#position });
    this.#position += blockBytes(head.payloadBytes);
    this.#before = spanOf(head);
    this.#length = HEAD_BYTES;
    this.#records = 0;
    this.#firstToken = Number.POSITIVE_INFINITY;
    this.#lastToken = 0;
  }

  /** Writes the buffered records to the file, because no more follow for now. */
  rest(): void {
    this.#flush();
    this.#buffer = undefined;
  }

  /** Makes all appended data durable. */
  finish(): Promise<void> {
    this.rest();
    return new Promise((resolve, reject) => {
      this.#file.sync((error) => {
        this.close();
        this.#isDurable = error === undefined;
        if (error === undefined) resolve();
        else reject(error);
      });
    });
  }

  close(): void {
    if (!this.#isClosed) this.#file.close();
    this.#isClosed = true;
  }

  /** Discards the appended, uncommitted data and frees its space. */
  abandon(): void {
    if (this.#isClosed && !this.#isDurable) return;
    const { path, sizeBytes } = this.part;
    const file = this.#isClosed ? this.#disk.open(path, { create: false }) : this.#file;
    file.truncate(sizeBytes);
    file.close();
    this.#isClosed = true;
  }
}
