/**
 * An external merge sort for the records of a backup. Records are kept in memory up to a limit, and beyond it in sorted runs in a
 * temporary file. Of several records with the same name, the last one wins.
 *
 * The file is read and written synchronously, because the restore has nothing else to do meanwhile.
 */
import { appendFileSync, closeSync, openSync, readSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { asError, invariant, QuoinError } from '../../base/errors.js';
import { TemporaryDirectory } from '../../embed/temporary-directory.js';
import type { BackupRecord } from '../../services/backup/format.js';

const MEMORY_BYTES = 64 * 1024 * 1024;
/** What an entry takes in memory besides its name and content. */
const ENTRY_OVERHEAD_BYTES = 160;
const BLOCK_BYTES = 64 * 1024;
const LENGTH_BYTES = 4;
const KEY_AT = 17;

export type SpooledRecord = Omit<BackupRecord, 'version' | 'moment'>;

/** The name is a latin-1 string, so names compare as their bytes do. */
type Entry = readonly [name: string, encoded: Buffer];

/** `bucketId u32 | expiresAtMs f64 | isRemoved u8 | length of the key u32 | key | value` */
function encodeRecord({ bucketId, key, value, expiresAtMs, isRemoved }: SpooledRecord): Buffer {
  const encoded = Buffer.allocUnsafe(KEY_AT + key.length + value.length);
  encoded.writeUInt32LE(bucketId, 0);
  encoded.writeDoubleLE(expiresAtMs, 4);
  encoded.writeUInt8(isRemoved ? 1 : 0, 12);
  encoded.writeUInt32LE(key.length, 13);
  encoded.set(key, KEY_AT);
  encoded.set(value, KEY_AT + key.length);
  return encoded;
}

function decodeRecord(encoded: Buffer): SpooledRecord {
  const valueAt = KEY_AT + encoded.readUInt32LE(13);
  return {
    bucketId: encoded.readUInt32LE(0),
    expiresAtMs: encoded.readDoubleLE(4),
    isRemoved: encoded.readUInt8(12) === 1,
    key: encoded.subarray(KEY_AT, valueAt),
    value: encoded.subarray(valueAt),
  };
}

function readAt(descriptor: number, position: number, sizeBytes: number): Buffer {
  const bytes = Buffer.allocUnsafe(sizeBytes);
  for (let at = 0; at < sizeBytes;) {
    const readBytes = readSync(descriptor, bytes, at, sizeBytes - at, position + at);
    invariant(readBytes > 0, 'a temporary file of the restore was truncated');
    at += readBytes;
  }
  return bytes;
}

/** A run is a sequence of blocks: `length u32 | (name bytes | record bytes)*`. */
function* readRun(descriptor: number, start: number, end: number): Generator<Entry, void> {
  for (let position = start; position < end;) {
    const sizeBytes = readAt(descriptor, position, LENGTH_BYTES).readUInt32LE();
    const reader = new ByteReader(readAt(descriptor, position + LENGTH_BYTES, sizeBytes));
    position += LENGTH_BYTES + sizeBytes;
    while (reader.remainingBytes > 0) yield [reader.bytes().toString('latin1'), reader.bytes()];
  }
}

/** Merges sorted runs pairwise. Entries with the same name keep the order of their runs. */
function* mergeRuns(runs: readonly Generator<Entry, void>[]): Generator<Entry, void> {
  if (runs.length === 1) {
    yield* runs[0]!;
    return;
  }
  const middle = runs.length >> 1;
  const [older, newer] = [mergeRuns(runs.slice(0, middle)), mergeRuns(runs.slice(middle))];
  let next = newer.next();
  for (const entry of older) {
    for (; next.done !== true && next.value[0] < entry[0]; next = newer.next()) yield next.value;
    yield entry;
  }
  for (; next.done !== true; next = newer.next()) yield next.value;
}

export class SortedSpool {
  readonly #maxMemoryBytes: number;
  #entries = new Map<string, Buffer>();
  #memoryBytes = 0;
  #file: { readonly directory: TemporaryDirectory; readonly descriptor: number } | undefined;
  #fileBytes = 0;
  readonly #runs: { readonly start: number; readonly end: number }[] = [];
  /** Size of the records that `drain` has not consumed yet. */
  pendingBytes = 0;

  constructor(maxMemoryBytes = MEMORY_BYTES) {
    this.#maxMemoryBytes = maxMemoryBytes;
  }

  get memoryBytes(): number {
    return this.#memoryBytes;
  }

  /** Stores a copy of the record under `name`. */
  put(name: Buffer, record: SpooledRecord): void {
    const text = name.toString('latin1');
    const encoded = encodeRecord(record);
    const replaced = this.#entries.get(text);
    this.#entries.set(text, encoded);
    this.pendingBytes += encoded.length - (replaced?.length ?? 0);
    // A replaced record still counts, because small buffers share their memory with others.
    this.#memoryBytes += encoded.length + (replaced === undefined ? text.length + ENTRY_OVERHEAD_BYTES : 0);
    if (this.#memoryBytes < this.#maxMemoryBytes) return;
    try {
      this.#writeRun();
    } catch (error) {
      throw new QuoinError('DISK_FAILED', `a temporary file in ${tmpdir()}: ${asError(error).message}`, {
        cause: error,
        remedy: 'Set TMPDIR to a directory with more free space.',
      });
    }
  }

  *#takeSorted(): Generator<Entry, void> {
    const entries = this.#entries;
    this.#entries = new Map();
    this.#memoryBytes = 0;
    for (const name of [...entries.keys()].sort()) yield [name, entries.get(name)!];
  }

  #writeRun(): void {
    if (this.#file === undefined) {
      const directory = new TemporaryDirectory('quoin-restore-');
      this.#file = { directory, descriptor: openSync(join(directory.path, 'runs'), 'a+') };
    }
    const { descriptor } = this.#file;
    const start = this.#fileBytes;
    const writer = new ByteWriter(2 * BLOCK_BYTES);
    const writeBlock = (): void => {
      const block = writer.take();
      block.writeUInt32LE(block.length - LENGTH_BYTES);
      appendFileSync(descriptor, block);
      this.#fileBytes += block.length;
    };
    for (const [name, encoded] of this.#takeSorted()) {
      if (writer.lengthBytes === 0) writer.u32(0);
      writer.bytes(Buffer.from(name, 'latin1'));
      writer.bytes(encoded);
      if (writer.lengthBytes >= BLOCK_BYTES) writeBlock();
    }
    if (writer.lengthBytes > 0) writeBlock();
    this.#runs.push({ start, end: this.#fileBytes });
  }

  /** Yields the last record of each name, in the order of the names, unless it is a removal. Nothing may be put meanwhile. */
  *drain(): Generator<SpooledRecord, void> {
    const runs = this.#runs.splice(0).map(({ start, end }) => readRun(this.#file!.descriptor, start, end));
    const merged = mergeRuns([...runs, this.#takeSorted()]);
    for (let next = merged.next(); next.done !== true;) {
      const [name, encoded] = next.value;
      this.pendingBytes -= encoded.length;
      next = merged.next();
      if (next.done !== true && next.value[0] === name) continue;
      const record = decodeRecord(encoded);
      if (!record.isRemoved) yield record;
    }
  }

  /** Removes the temporary file. */
  async close(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    if (file === undefined) return;
    closeSync(file.descriptor);
    await file.directory.remove();
  }
}
