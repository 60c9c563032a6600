/**
 * Reads ahead where the data file is read in sequence. LMDB's map of the file has the system's read-ahead turned off, so that a
 * lookup reads only its own pages. A scan, a large value or a copy of the store would then wait for the disk once for each page.
 *
 * So their pages are first read from the file in large blocks, which leaves them in the file cache. That begins only after a page
 * fault, so data in the cache is not read twice.
 *
 * Invariant: nothing depends on what is read here, so a watchdog may interrupt it at any point.
 */
import { compareBytes } from '../../base/encoding/short-bytes.js';
import type { Clock, Disk } from '../../env/env.js';
import { WriteSlices } from '../disk/write-slices.js';
import { dataFilePath } from './data-file.js';
import type { PageSearch } from './page-search.js';
import type { ReadableFile } from './pages.js';

/** The unit of reading. A checkpoint writes in the order of keys, so a scan soon needs the other pages of a block too. */
const BLOCK_BYTES = 256 * 1024;
/** A scan reads ahead, or looks for page faults, once for this many bytes of records. */
const STEP_BYTES = 16 * 1024;
/** After a page fault, scans read ahead for this many bytes of records. */
const COLD_BYTES = 16 * 1024 * 1024;
/** A smaller value has too few pages to gain anything. */
const LARGE_VALUE_BYTES = 32 * 1024;
/** After a page fault, lookups read large values ahead for this many bytes of records. Each lookup counts as at least a page. */
const COLD_LOOKUP_BYTES = 64 * 1024 * 1024;
const MIN_LOOKUP_BYTES = 4096;
/** LMDB returns a larger record as a view of its map, without reading it. */
const MAX_COPIED_BYTES = 16 * 1024 * 1024;
/** How far the reading stays ahead of the size of a copy, which LMDB writes a gigabyte at a time, and how long it then rests. */
const COPY_LEAD_BYTES = 1088 * 1024 * 1024;
const COPY_REST_MS = 20;
const ZERO_BYTE = Buffer.alloc(1);

/** The keys of a database whose records were read last. `last` is undefined at the end of the database. */
interface ReadRange {
  readonly database: string;
  readonly first: Buffer;
  readonly last: Buffer | undefined;
  readonly hasValues: boolean;
}

export class ReadAhead {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #search: PageSearch;
  /** The blocks that were read since the last page fault of a scan. */
  readonly #blocks = new Set<number>();
  #scratch: Buffer | undefined;
  #range: ReadRange | undefined;
  #coldBytesLeft = 0;
  #coldLookupBytesLeft = 0;
  #readsValues = true;
  #faults = 0;
  #bytesSinceFaults = 0;

  constructor(disk: Disk, directory: string, search: PageSearch) {
    this.#disk = disk;
    this.#directory = directory;
    this.#search = search;
  }

  /** LMDB copies a record in the call that finds it, so a lookup can only go by what earlier ones have met. */
  beforeLookup(database: string, key: Buffer): void {
    if (this.#coldLookupBytesLeft > 0) this.#readRecord(database, key);
  }

  afterLookup(found: Uint8Array | undefined): void {
    const sizeBytes = found?.length ?? 0;
    this.#coldLookupBytesLeft -= Math.max(sizeBytes, MIN_LOOKUP_BYTES);
    if (sizeBytes < LARGE_VALUE_BYTES) return;
    const faults = this.#countFaults();
    if (faults > this.#faults) this.#coldLookupBytesLeft = COLD_LOOKUP_BYTES;
    this.#faults = faults;
  }

  /** To be called before a record that a lookup has returned is copied. */
  beforeCopy(database: string, key: Buffer, found: Uint8Array): void {
    if (found.length <= MAX_COPIED_BYTES) return;
    const faults = this.#countFaults();
    // The byte is used, because the compiler would drop a read without effect.
    this.#getScratch()[0] = found[found.length >>> 1]!;
    if (this.#countFaults() > faults) this.#readRecord(database, key, Number.POSITIVE_INFINITY);
  }

  #readRecord(database: string, key: Buffer, maxBytes = MAX_COPIED_BYTES): void {
    this.#search.locateRecords(database, key, 0, (file, at, sizeBytes) => {
      if (sizeBytes >= LARGE_VALUE_BYTES && sizeBytes <= maxBytes) this.#read(file, at, sizeBytes);
    });
  }

  /** `readsValues` is false for a scan that reads only the beginning of each record. */
  beginScan(database: string, start: Buffer, readsValues: boolean): void {
    this.#readsValues = readsValues;
    this.#faults = this.#countFaults();
    this.#bytesSinceFaults = 0;
    if (this.#coldBytesLeft > 0) this.#readAfter(database, start);
  }

  /** To be called before a scan leaves a record. */
  advanceScan(database: string, key: Buffer, sizeBytes: number): void {
    this.#coldBytesLeft -= sizeBytes;
    this.#bytesSinceFaults += sizeBytes;
    if (this.#bytesSinceFaults >= STEP_BYTES) this.noteFaults();
    if (this.#coldBytesLeft > 0) this.#readAfter(database, key);
  }

  /** To be called at the end of a scan: the next one may continue it. */
  noteFaults(): void {
    const faults = this.#countFaults();
    if (faults > this.#faults && this.#coldBytesLeft <= 0) {
      this.#coldBytesLeft = COLD_BYTES;
      this.#blocks.clear();
      this.#range = undefined;
    }
    this.#faults = faults;
    this.#bytesSinceFaults = 0;
  }

  #readAfter(database: string, key: Buffer): void {
    const range = this.#range;
    const isRead =
      range?.database === database &&
      (range.hasValues || !this.#readsValues) &&
      compareBytes(key, range.first) >= 0 &&
      (range.last === undefined || compareBytes(key, range.last) < 0);
    if (isRead) return;
    // The zero byte makes the lowest key after this one.
    const next = Buffer.concat([key, ZERO_BYTE]);
    const last = this.#search.locateRecords(database, next, STEP_BYTES, this.#readBlocks);
    this.#range = { database, first: Buffer.from(key), last, hasValues: this.#readsValues };
  }

  readonly #readBlocks = (file: ReadableFile, at: number, sizeBytes: number): void => {
    if (!this.#readsValues && sizeBytes > MAX_COPIED_BYTES) return;
    for (let block = Math.floor(at / BLOCK_BYTES); block * BLOCK_BYTES < at + sizeBytes; block++) {
      if (!this.#blocks.has(block)) this.#read(file, block * BLOCK_BYTES, BLOCK_BYTES);
      this.#blocks.add(block);
    }
  };

  /** Reads the data file ahead of LMDB, which is copying it to the directory `target`, until `isOver` holds. */
  async leadCopy(target: string, clock: Clock, isOver: () => boolean): Promise<void> {
    const file = this.#disk.open(dataFilePath(this.#directory), { create: false });
    const slices = new WriteSlices(clock);
    try {
      for (let at = 0; at < file.sizeBytes() && !isOver();) {
        const copiedBytes = this.#measure(dataFilePath(target));
        at = Math.max(at, copiedBytes);
        if (at >= copiedBytes + COPY_LEAD_BYTES) {
          await new Promise<void>((resolve) => clock.setTimer(COPY_REST_MS, resolve));
          continue;
        }
        for (let isDue = false; !isDue; at += BLOCK_BYTES) {
          this.#read(file, at, BLOCK_BYTES);
          isDue = slices.isOver(BLOCK_BYTES);
        }
        await slices.pause();
      }
    } finally {
      file.close();
    }
  }

  #measure(path: string): number {
    if (!this.#disk.exists(path)) return 0;
    const file = this.#disk.open(path, { create: false });
    try {
      return file.sizeBytes();
    } finally {
      file.close();
    }
  }

  #read(file: ReadableFile, at: number, sizeBytes: number): void {
    for (let done = 0; done < sizeBytes; done += BLOCK_BYTES)
      file.readAt(at + done, Math.min(BLOCK_BYTES, sizeBytes - done), this.#getScratch());
  }

  #getScratch(): Buffer {
    this.#scratch ??= Buffer.allocUnsafeSlow(BLOCK_BYTES);
    return this.#scratch;
  }

  #countFaults(): number {
    return this.#disk.countMajorFaults?.() ?? 0;
  }
}
