/**
 * A part of a table: the records of a range of slots, in one file that grows at its end (`blocks.ts`).
 *
 * Invariant: the file is valid only up to the length that a checkpoint has recorded. Data after it, left by a process that died, is
 * overwritten.
 */
import { crc32 } from 'node:zlib';
import { type KeyMapping, SPREAD } from '../../base/key-mapping.js';
import { slotToFirstKeyHash } from '../../base/slots.js';
import type { Disk, DiskFile } from '../../env/env.js';
import type { DiskWrite, RecordSink } from '../types.js';
import {
  BLOCK_ALIGNMENT,
  BLOCK_HEADER_BYTES,
  type BlockHeader,
  BlockKind,
  type BlockSpan,
  blockBytes,
  maxRecordBytes,
  readBlockHeader,
  readRecords,
  writeBlockHeader,
  writeBlockRecord,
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

export interface PartSlotRange {
  readonly fromSlot: number;
  /** Exclusive. */
  readonly toSlot: number;
}

interface Block extends BlockHeader {
  readonly position: number;
}

export class Part implements PartSlotRange {
  /** The number of the file. */
  readonly file: number;
  readonly path: string;
  readonly fromSlot: number;
  readonly toSlot: number;
  /** The committed length of the file. */
  sizeBytes: number;
  readonly #disk: Disk;
  readonly #keyMapping: KeyMapping;
  /** In the order of the file; undefined until they are first needed. */
  #blocks: Block[] | undefined;

  /** `keyMapping` maps the table's keys to their key hashes. */
  constructor(
    disk: Disk,
    file: number,
    path: string,
    { fromSlot, toSlot }: PartSlotRange,
    sizeBytes: number,
    keyMapping = SPREAD,
  ) {
    this.#disk = disk;
    this.#keyMapping = keyMapping;
    this.file = file;
    this.path = path;
    this.fromSlot = fromSlot;
    this.toSlot = toSlot;
    this.sizeBytes = sizeBytes;
    if (sizeBytes === 0) this.#blocks = [];
  }

  get fromKeyHash(): number {
    return slotToFirstKeyHash(this.fromSlot);
  }

  get toKeyHash(): number {
    return slotToFirstKeyHash(this.toSlot);
  }

  /** Called when appended blocks are durable and a checkpoint has recorded them. */
  grow(sizeBytes: number, blocks: readonly Block[]): void {
    this.sizeBytes = sizeBytes;
    if (this.#blocks !== undefined) for (const block of blocks) this.#blocks.push(block);
  }

  /** Description of the last block, which the next one repeats. */
  get lastSpan(): BlockSpan {
    const last = this.#blocks?.at(-1);
    return last === undefined ? this.#span() : toBlockSpan(last);
  }

  #span(): BlockSpan {
    return { firstKeyHash: this.fromKeyHash, lastKeyHash: this.toKeyHash - 1, payloadBytes: 0 };
  }

  /** Size of the blocks that may have records with these key hashes. */
  bytesBetween(fromKeyHash: number, toKeyHash: number): number {
    let bytes = 0;
    for (const block of this.#index())
      if (block.firstKeyHash < toKeyHash && block.lastKeyHash >= fromKeyHash) bytes += block.payloadBytes;
    return bytes;
  }

  /**
   * Passes all blocks that overlap this key hash range to the sink, in order. Blocks are passed whole, so they may include other
   * key hashes.
   */
  read(fromKeyHash: number, toKeyHash: number, sink: RecordSink): void {
    const blocks = this.blocks(fromKeyHash, toKeyHash, sink);
    while (blocks.next().done !== true);
  }

  get blockCount(): number {
    return this.#index().length;
  }

  /** `read`, one block at a time, from the block with the index `first` on; yields the size of each. */
  *blocks(fromKeyHash: number, toKeyHash: number, sink: RecordSink, first = 0): Generator<number, void> {
    if (this.sizeBytes === 0) return;
    const file = this.#open();
    if (file === undefined) {
      sink.unreadable(this.fromKeyHash, this.toKeyHash);
      return;
    }
    const reused = Buffer.allocUnsafeSlow(REUSED_BUFFER_BYTES);
    try {
      const blocks = this.#index(file);
      for (let index = first; index < blocks.length; index++) {
        const block = blocks[index]!;
        const { firstKeyHash, lastKeyHash, kind, payloadBytes, position } = block;
        if (firstKeyHash >= toKeyHash || lastKeyHash < fromKeyHash) continue;
        if (kind === BlockKind.records) {
          const into = payloadBytes <= REUSED_BUFFER_BYTES ? reused : undefined;
          readRecords(
            block,
            file.readAt(position + BLOCK_HEADER_BYTES, payloadBytes, into),
            this.#keyMapping,
            sink,
          );
        } else if (kind === BlockKind.cleared) sink.clear(firstKeyHash, lastKeyHash + 1);
        else sink.unreadable(firstKeyHash, lastKeyHash + 1);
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
      const header = this.#readHeaderAt(file, position);
      if (header !== undefined) {
        blocks.push({ ...header, position });
        position += blockBytes(header.payloadBytes);
        continue;
      }
      const next = this.#search(file, position + BLOCK_ALIGNMENT);
      const before = next?.header.before;
      const isNeighbour =
        before !== undefined && next!.position - blockBytes(before.payloadBytes) === position;
      const { firstKeyHash, lastKeyHash } = isNeighbour ? before : this.#span();
      blocks.push({
        ...{ kind: BlockKind.unreadable, firstKeyHash, lastKeyHash, position },
        ...{ payloadBytes: 0, payloadChecksum: 0, records: 0, before: this.#span() },
      });
      position = next?.position ?? this.sizeBytes;
    }
    return blocks;
  }

  #readHeaderAt(file: DiskFile, position: number): BlockHeader | undefined {
    const header = readBlockHeader(file.readAt(position, BLOCK_HEADER_BYTES));
    return header !== undefined && position + blockBytes(header.payloadBytes) <= this.sizeBytes
      ? header
      : undefined;
  }

  /** Finds the next valid block header. */
  #search(
    file: DiskFile,
    from: number,
  ): { readonly position: number; readonly header: BlockHeader } | undefined {
    for (let start = from; start < this.sizeBytes; start += SEARCHED_BYTES) {
      const bytes = file.readAt(start, Math.min(SEARCHED_BYTES, this.sizeBytes - start));
      for (let at = 0; at < bytes.length; at += BLOCK_ALIGNMENT) {
        const header = readBlockHeader(bytes.subarray(at, at + BLOCK_HEADER_BYTES));
        if (header !== undefined) return { position: start + at, header };
      }
    }
    return undefined;
  }
}

function toBlockSpan({ firstKeyHash, lastKeyHash, payloadBytes }: BlockSpan): BlockSpan {
  return { firstKeyHash, lastKeyHash, payloadBytes };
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
  #length = BLOCK_HEADER_BYTES;
  #records = 0;
  #firstKeyHash = Number.POSITIVE_INFINITY;
  #lastKeyHash = 0;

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
    const { keyHash, key, value } = write;
    const isLarge = value !== undefined && value.length >= LARGE_VALUE_BYTES;
    if (isLarge) this.#flush();
    const neededBytes = maxRecordBytes(key) + (value === undefined || isLarge ? 0 : value.length);
    const buffer = this.#reserve(neededBytes);
    const start = this.#length;
    this.#length = writeBlockRecord(buffer, start, write, isDamaged);
    this.#records++;
    if (keyHash < this.#firstKeyHash) this.#firstKeyHash = keyHash;
    if (keyHash > this.#lastKeyHash) this.#lastKeyHash = keyHash;
    if (isLarge) this.#flush(value);
    else if (value !== undefined) {
      buffer.set(value, this.#length);
      this.#length += value.length;
    }
    const sizeBytes = this.#length - start + (isLarge ? value.length : 0);
    if (this.#length >= FULL_BLOCK_BYTES) this.#flush();
    return sizeBytes;
  }

  #reserve(neededBytes: number): Buffer {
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
    fromKeyHash: number,
    toKeyHash: number,
  ): void {
    this.#flush();
    this.#reserve(0);
    this.#firstKeyHash = fromKeyHash;
    this.#lastKeyHash = toKeyHash - 1;
    this.#write(kind);
  }

  #flush(largeValue?: Buffer): void {
    if (this.#records > 0) this.#write(BlockKind.records, largeValue);
  }

  #write(kind: number, largeValue?: Buffer): void {
    const buffer = this.#buffer!;
    const payload = buffer.subarray(BLOCK_HEADER_BYTES, this.#length);
    const checksum = crc32(payload);
    const header = {
      kind,
      payloadBytes: payload.length + (largeValue?.length ?? 0),
      payloadChecksum: largeValue === undefined ? checksum : crc32(largeValue, checksum),
      records: this.#records,
      firstKeyHash: this.#firstKeyHash,
      lastKeyHash: this.#lastKeyHash,
      before: this.#before,
    };
    writeBlockHeader(buffer, header);
    this.#file.writeAt(this.#position, buffer.subarray(0, this.#length));
    if (largeValue !== undefined) this.#file.writeAt(this.#position + this.#length, largeValue);
    this.blocks.push({ ...header, position: this.#position });
    this.#position += blockBytes(header.payloadBytes);
    this.#before = toBlockSpan(header);
    this.#length = BLOCK_HEADER_BYTES;
    this.#records = 0;
    this.#firstKeyHash = Number.POSITIVE_INFINITY;
    this.#lastKeyHash = 0;
  }

  /** Writes the buffered records to the file, because no more follow for now. */
  flushBuffer(): void {
    this.#flush();
    this.#buffer = undefined;
  }

  /** Syncs the blocks that are in the file so far. */
  sync(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#file.sync((error) => {
        if (error === undefined) resolve();
        else {
          this.close();
          reject(error);
        }
      });
    });
  }

  /** Makes all appended data durable. */
  async finish(): Promise<void> {
    this.flushBuffer();
    await this.sync();
    this.close();
    this.#isDurable = true;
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
