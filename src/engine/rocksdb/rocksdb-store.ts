/**
 * The side store on RocksDB: one database for all buckets of a node.
 *
 * Layout: a key is the length (u8) and name of its table, then the key as in `record-codec.ts`; so a table is one range. The
 * number of the last batch is the value of the key with one zero byte.
 *
 * The library writes on the calling thread. So a batch is written in slices, none of them synced, yielding to the event loop
 * between them; the system is asked to write RocksDB's log out in the background; and finally only the number is written with a
 * sync. RocksDB's log keeps the order of writes: when the number is there, everything before it is.
 */

import { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { invariant } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { KEY_HASH_END } from '../../base/slots.js';
import type { Clock, Disk } from '../../env/env.js';
import { diskKey, encodeKeyHash, encodeRecord } from '../disk/record-codec.js';
import type { SideBatch, SideStore } from '../disk/side-store.js';
import { StoredTable, type StoredVisitor } from '../disk/stored-table.js';
import { WriteSlices } from '../disk/write-slices.js';
import type { KeyHashRange } from '../record.js';
import type { DiskTable, EngineKind } from '../types.js';
import {
  canRecoverFromError,
  loadRocksDb,
  type RocksBatch,
  type RocksDatabase,
  type RocksRange,
  rocksDbError,
} from './library.js';

const NUMBER_KEY = Buffer.from([0]);
const BUFFERS = { keyEncoding: 'buffer', valueEncoding: 'buffer' } as const;
/** Records that a scan reads in one step: few at first, because most scans are short. */
const FIRST_READ_RECORDS = 16;
const MAX_READ_RECORDS = 512;
const MAX_READ_BYTES = 1 << 20;

/**
 * Write buffers and files keep RocksDB's default size, 64 MiB each: it keeps all its files open, and smaller ones would be too
 * many for the process. The log is not compressed, because that would block the event loop.
 *
 * Each write looks up the record that it replaces, which is seldom among the latest ones: a filter avoids the walk through the
 * write buffers, in which every step waits for main memory. The files keep Bloom filters, which are quicker to build and to query
 * than the filters that `point-lookup` uses by default.
 */
const OPTIONS = {
  createIfMissing: true,
  get cacheSize(): number {
    return LIMITS.rocksDbCacheBytes;
  },
  walCompression: false,
  optimize: 'point-lookup',
  filterPolicy: 'bloomfilter:10:false',
};

export interface RocksDbStoreOptions {
  /** Created when missing. */
  readonly directory: string;
  readonly clock: Clock;
  readonly disk: Disk;
}

export class RocksDbStore implements SideStore {
  readonly kind: EngineKind = 'rocksdb';
  readonly opened: Promise<void>;
  readonly #directory: string;
  readonly #clock: Clock;
  readonly #disk: Disk;
  readonly #database: RocksDatabase;
  readonly #tables = new Map<string, RocksDbTable>();
  /** False before the store is open and after it is closed. */
  #isOpen = false;
  #applying: Promise<void> = Promise.resolve();
  failure: Error | undefined;
  applied = 0;

  constructor({ directory, clock, disk }: RocksDbStoreOptions) {
    const { RocksLevel } = loadRocksDb(disk);
    this.#directory = directory;
    this.#clock = clock;
    this.#disk = disk;
    disk.makeDirectory(directory);
    this.#database = new RocksLevel(directory, OPTIONS);
    this.opened = this.#open();
    // Callers that wait for `opened` get the error; all others find it in `failure`.
    this.opened.catch(() => {});
  }

  async #open(): Promise<void> {
    try {
      await this.#database.open(OPTIONS);
      this.#disk.protectFiles?.(this.#directory);
      this.#isOpen = true;
      const number = this.read(NUMBER_KEY);
      if (number !== undefined) this.applied = new ByteReader(number).varint();
    } catch (error) {
      this.failure = rocksDbError(error, `cannot open the data in ${this.#directory}`);
      throw this.failure;
    }
  }

  /** The value of a key in the database. */
  read(key: Buffer): Buffer | undefined {
    if (!this.#isOpen) return undefined;
    try {
      return this.#database._getManySync([key], BUFFERS)[0];
    } catch (error) {
      throw rocksDbError(error, `cannot read the data in ${this.#directory}`);
    }
  }

  walk(range: RocksRange, visit: StoredVisitor): void {
    if (!this.#isOpen) return;
    let records = FIRST_READ_RECORDS;
    try {
      const iterator = this.#database._iterator({ ...range, ...BUFFERS, highWaterMarkBytes: MAX_READ_BYTES });
      try {
        for (;;) {
          const { rows, finished } = iterator._nextvSync(records, {});
          for (let at = 0; at < rows.length; at += 2) if (!visit(rows[at]!, rows[at + 1]!)) return;
          if (finished) return;
          records = Math.min(records * 4, MAX_READ_RECORDS);
        }
      } finally {
        iterator.close(() => {});
      }
    } catch (error) {
      throw rocksDbError(error, `cannot read the data in ${this.#directory}`);
    }
  }

  tables(): string[] {
    const names: string[] = [];
    let from: Buffer = Buffer.from([1]);
    for (;;) {
      let prefix: Buffer | undefined;
      this.walk({ gte: from }, (key) => {
        prefix = key.subarray(0, 1 + key[0]!);
        return false;
      });
      if (prefix === undefined) return names;
      names.push(prefix.toString('utf8', 1));
      from = pastTable(prefix);
    }
  }

  openTable(name: string): DiskTable {
    let table = this.#tables.get(name);
    if (table === undefined) {
      table = new RocksDbTable(name, this);
      this.#tables.set(name, table);
    }
    return table;
  }

  apply(batch: SideBatch): Promise<void> {
    this.#applying = this.#apply(batch).catch((error: unknown) => {
      const reason = rocksDbError(error, `cannot write to ${this.#directory}`);
      if (!canRecoverFromError(reason)) this.failure ??= reason;
      throw reason;
    });
    return this.#applying;
  }

  async #apply({ number, dropped, cleared, writes, throttle }: SideBatch): Promise<void> {
    const isNext = number === this.applied + 1 || this.applied === 0;
    invariant(this.#isOpen && isNext, 'a batch is applied out of order');
    for (const table of dropped) await this.#clear(tableRange(table));
    for (const [table, ranges] of cleared)
      for (const range of ranges) await this.#clear(keyHashRange(table, range));
    const slices = new WriteSlices(this.#clock, throttle);
    let batch = this.#database._chainedBatch();
    let written = 0;
    for (const write of writes) {
      const key = Buffer.concat([toTablePrefix(write.table), diskKey(write.keyHash, write.key)]);
      const record = write.value === undefined ? undefined : encodeRecord(write, write.value);
      if (record === undefined) batch._del(key, {});
      else batch._put(key, record, {});
      written++;
      if (!slices.isOver(key.length + (record?.length ?? 0))) continue;
      writeOut(batch, false);
      await slices.pause(written);
      batch = this.#database._chainedBatch();
    }
    writeOut(batch, false);
    await this.#syncLogs();
    const last = this.#database._chainedBatch();
    const bytes = new ByteWriter(8);
    bytes.varint(number);
    last._put(NUMBER_KEY, bytes.take(), {});
    writeOut(last, true);
    this.applied = number;
  }

  #clear(range: Required<RocksRange>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#database._clear(range, (error) => (error === null ? resolve() : reject(error)));
    });
  }

  /** Makes the system write RocksDB's log out off the event loop, so that the final sync has little left to do. */
  async #syncLogs(): Promise<void> {
    for (const name of this.#disk.list(this.#directory)) {
      const path = `${this.#directory}/${name}`;
      // RocksDB may remove old log files at any time.
      if (!name.endsWith('.log') || !this.#disk.exists(path)) continue;
      const file = this.#disk.open(path, { create: false });
      await new Promise<void>((resolve, reject) => {
        file.sync((error) => (error === undefined ? resolve() : reject(error)));
      }).finally(() => file.close());
    }
  }

  async close(): Promise<void> {
    await this.opened.catch(() => {});
    await this.#applying.catch(() => {});
    if (!this.#isOpen) return;
    this.#isOpen = false;
    await this.#database.close();
    this.#disk.protectFiles?.(this.#directory);
  }
}

class RocksDbTable extends StoredTable {
  readonly #store: RocksDbStore;
  readonly #prefix: Buffer;

  constructor(name: string, store: RocksDbStore) {
    super(name);
    this.#store = store;
    this.#prefix = toTablePrefix(name);
  }

  protected read(storedKey: Buffer): Buffer | undefined {
    return this.#store.read(Buffer.concat([this.#prefix, storedKey]));
  }

  protected walk(start: Buffer, end: Buffer | undefined, visit: StoredVisitor): void {
    const prefix = this.#prefix;
    const range = { gte: Buffer.concat([prefix, start]), lt: toRangeEnd(prefix, end) };
    this.#store.walk(range, (key, bytes) => visit(key.subarray(prefix.length), bytes));
  }
}

function writeOut(batch: RocksBatch, sync: boolean): void {
  try {
    batch._writeSync({ sync });
  } finally {
    batch.close(() => {});
  }
}

function toTablePrefix(table: string): Buffer {
  const name = Buffer.from(table);
  return Buffer.concat([Buffer.from([name.length]), name]);
}

/** The first key after all keys of a table: names are UTF-8, so none of their bytes is the highest one. */
function pastTable(prefix: Buffer): Buffer {
  const past = Buffer.from(prefix);
  past[past.length - 1]! += 1;
  return past;
}

/** The end of a range: a stored key (not included), or the end of the table. */
function toRangeEnd(prefix: Buffer, end: Buffer | undefined): Buffer {
  return end === undefined ? pastTable(prefix) : Buffer.concat([prefix, end]);
}

function tableRange(table: string): Required<RocksRange> {
  const prefix = toTablePrefix(table);
  return { gte: prefix, lt: pastTable(prefix) };
}

function keyHashRange(table: string, { fromKeyHash, toKeyHash }: KeyHashRange): Required<RocksRange> {
  const prefix = toTablePrefix(table);
  const end = toKeyHash >= KEY_HASH_END ? undefined : encodeKeyHash(toKeyHash);
  return { gte: Buffer.concat([prefix, encodeKeyHash(fromKeyHash)]), lt: toRangeEnd(prefix, end) };
}
