/**
 * The side store on RocksDB: one database for all buckets of a node.
 *
 * Layout: a key is the length (u8) and name of its table, then the key as in `record-codec.ts`; so a table is one range. The
 * number of the last batch is the value of the key with one zero byte.
 *
 * The library writes on the calling thread. So a batch is written in slices, none of them synced, yielding to the event loop
 * between them; RocksDB's log is synced in the background; and finally the number is written, and synced in the same
 * way. RocksDB's log keeps the order of writes: when the number is there, everything before it is.
 */

import { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { ScratchBuffer } from '../../base/encoding/scratch-buffer.js';
import { copyBytes } from '../../base/encoding/short-bytes.js';
import { invariant } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { KEY_HASH_END } from '../../base/slots.js';
import { makeDurableDirectory, syncFile, syncNames } from '../../env/background-syncs.js';
import type { Clock, Disk, DiskFile, PinnedDirectory } from '../../env/env.js';
import { isDiskFull } from '../../env/system-errors.js';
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
import { avoidWriteStall } from './write-stall.js';

const NUMBER_KEY = Buffer.from([0]);
const BUFFERS = { keyEncoding: 'buffer', valueEncoding: 'buffer' } as const;
/** The library takes longer for each option that a call names. Values are buffers by default. */
const DEFAULTS = {};
const DISK_KEY_SCRATCH = new ScratchBuffer();
const KEY_SCRATCH = new ScratchBuffer();
const RECORD_SCRATCH = new ScratchBuffer();
/** RocksDB writes this file when it creates a database. */
const CURRENT_FILE = 'CURRENT';
/** Records that a scan reads in one step: few at first, because most scans are short. */
const FIRST_READ_RECORDS = 16;
const MAX_READ_RECORDS = 512;
const MAX_READ_BYTES = 1 << 20;

/**
 * With `compaction: 'level'` the two newest levels are not compressed, since they are soon rewritten. The others, which have most
 * of a large store, use Zstandard: `compression: false` only saves training a dictionary for each file. The library flushes at half
 * of `memtableMemoryBudget`, and makes files of an eighth. The log is not compressed, because that would block the event loop.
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
  get memtableMemoryBudget(): number {
    return 2 * LIMITS.rocksDbWriteBufferBytes;
  },
  compaction: 'level',
  compression: false,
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
  /** RocksDB creates and removes files by path, even while it closes. By then `#directory` may be that of another store. */
  #pinned: PinnedDirectory | undefined;
  readonly #clock: Clock;
  readonly #disk: Disk;
  readonly #createDatabase: () => RocksDatabase;
  readonly #tables = new Map<string, RocksDbTable>();
  /** Undefined before the store is open and after it is closed. */
  #database: RocksDatabase | undefined;
  #isClosed = false;
  #applying: Promise<void> = Promise.resolve();
  failure: Error | undefined;
  applied = 0;

  constructor({ directory, clock, disk }: RocksDbStoreOptions) {
    const { RocksLevel } = loadRocksDb();
    this.#directory = directory;
    this.#clock = clock;
    this.#disk = disk;
    this.#createDatabase = () => new RocksLevel(this.#pinned?.path ?? directory, OPTIONS);
    const isNew = !disk.exists(`${directory}/${CURRENT_FILE}`);
    this.opened = this.#open().then(
      () => {},
      (error: unknown) => {
        const reason = rocksDbError(error, `cannot open the data in ${directory}`);
        // A new store has nothing to read, so it can leave creating its files to the first batch, which waits for space.
        if (isNew && isDiskFull(reason)) return;
        this.failure = reason;
        throw reason;
      },
    );
    // Callers that wait for `opened` get the error; all others find it in `failure`.
    this.opened.catch(() => {});
  }

  async #open(): Promise<RocksDatabase> {
    await makeDurableDirectory(this.#disk, this.#directory);
    this.#pinned ??= this.#disk.pinDirectory?.(this.#directory);
    const database = this.#createDatabase();
    await database.open(OPTIONS);
    this.#database = database;
    this.#disk.protectFiles?.(this.#directory);
    const number = this.read(NUMBER_KEY);
    if (number !== undefined) this.applied = new ByteReader(number).varint();
    return database;
  }

  /** The value of a key in the database. */
  read(key: Buffer): Buffer | undefined {
    try {
      return this.#database?._getManySync([key], DEFAULTS)[0];
    } catch (error) {
      throw rocksDbError(error, `cannot read the data in ${this.#directory}`);
    }
  }

  walk(range: RocksRange, visit: StoredVisitor): void {
    if (this.#database === undefined) return;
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
    return this.#getTable(name);
  }

  #getTable(name: string): RocksDbTable {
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
      const canRetry = this.#database === undefined ? isDiskFull(reason) : canRecoverFromError(reason);
      if (!canRetry) this.failure ??= reason;
      throw reason;
    });
    return this.#applying;
  }

  async #apply({ number, dropped, cleared, writes, throttle }: SideBatch): Promise<void> {
    const isNext = number === this.applied + 1 || this.applied === 0;
    invariant(!this.#isClosed && isNext, 'a batch is applied out of order');
    await this.opened;
    const database = this.#database ?? (await this.#open());
    // RocksDB does not write through the disk.
    this.#disk.checkLock?.();
    for (const table of dropped) await clearRange(database, tableRange(table));
    for (const [table, ranges] of cleared)
      for (const range of ranges) await clearRange(database, keyHashRange(table, range));
    const slices = new WriteSlices(this.#clock, throttle);
    let batch = database._chainedBatch();
    let written = 0;
    for (const write of writes) {
      const key = this.#getTable(write.table).toKey(diskKey(write.keyHash, write.key, DISK_KEY_SCRATCH));
      const record = write.value === undefined ? undefined : encodeRecord(write, write.value, RECORD_SCRATCH);
      if (record === undefined) batch._del(key, DEFAULTS);
      else batch._put(key, record, DEFAULTS);
      written++;
      if (!slices.isOver(key.length + (record?.length ?? 0))) continue;
      writeOut(batch);
      await avoidWriteStall(database, this.#clock);
      await slices.pause(written);
      this.#disk.checkLock?.();
      batch = database._chainedBatch();
    }
    writeOut(batch);
    await avoidWriteStall(database, this.#clock);
    await this.#syncLogs();
    const last = database._chainedBatch();
    const bytes = new ByteWriter(8);
    bytes.varint(number);
    last._put(NUMBER_KEY, bytes.take(), DEFAULTS);
    writeOut(last);
    await this.#syncLogs();
    await syncNames(this.#disk, this.#directory);
    this.applied = number;
  }

  /** Syncs RocksDB's log off the event loop. RocksDB removes a log file only after its content is durable in a table file. */
  async #syncLogs(): Promise<void> {
    for (const name of this.#disk.list(this.#directory)) {
      const file = name.endsWith('.log') ? this.#openLog(`${this.#directory}/${name}`) : undefined;
      if (file === undefined) continue;
      await syncFile(file).finally(() => file.close());
    }
  }

  /** Returns undefined if the file is gone: RocksDB may remove old log files at any time. */
  #openLog(path: string): DiskFile | undefined {
    try {
      return this.#disk.open(path, { create: false });
    } catch (error) {
      if (this.#disk.exists(path)) throw error;
      return undefined;
    }
  }

  async close(): Promise<void> {
    await this.opened.catch(() => {});
    await this.#applying.catch(() => {});
    const database = this.#database;
    this.#database = undefined;
    this.#isClosed = true;
    const pinned = this.#pinned;
    this.#pinned = undefined;
    try {
      await database?.close();
    } finally {
      pinned?.release();
    }
    if (database !== undefined) this.#disk.protectFiles?.(this.#directory);
  }
}

class RocksDbTable extends StoredTable<Buffer> {
  readonly #store: RocksDbStore;
  readonly #prefix: Buffer;

  constructor(name: string, store: RocksDbStore) {
    super(name);
    this.#store = store;
    this.#prefix = toTablePrefix(name);
  }

  /** Returns the key in the database, which is valid until the next call. */
  toKey(storedKey: Buffer): Buffer {
    const prefix = this.#prefix;
    const key = KEY_SCRATCH.take(prefix.length + storedKey.length);
    copyBytes(prefix, 0, prefix.length, key, 0);
    copyBytes(storedKey, 0, storedKey.length, key, prefix.length);
    return key;
  }

  protected retain(found: Buffer): Buffer {
    return found;
  }

  protected peek(storedKey: Buffer): Buffer | undefined {
    return this.#store.read(this.toKey(storedKey));
  }

  protected walk(start: Buffer, end: Buffer | undefined, visit: StoredVisitor): void {
    const prefix = this.#prefix;
    const range = { gte: Buffer.concat([prefix, start]), lt: toRangeEnd(prefix, end) };
    this.#store.walk(range, (key, bytes) => visit(key.subarray(prefix.length), bytes));
  }
}

function clearRange(database: RocksDatabase, range: Required<RocksRange>): Promise<void> {
  return new Promise((resolve, reject) => {
    database._clear(range, (error) => (error === null ? resolve() : reject(error)));
  });
}

function writeOut(batch: RocksBatch): void {
  try {
    batch._writeSync({ sync: false });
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
