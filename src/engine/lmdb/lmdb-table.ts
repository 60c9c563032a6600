/** One table of the LMDB store. A table that has never been committed has no database and is empty. */
import type { Database } from 'lmdb';
import { sliceBytes } from '../../base/encoding/short-bytes.js';
import { SPREAD } from '../../base/key-mapping.js';
import { decodeKeyHash, diskKey, getMaxLeadingBytes } from '../disk/record-codec.js';
import { type HeaderVisitor, StoredTable, type StoredVisitor } from '../disk/stored-table.js';
import { getTableKeyMapping } from '../disk/table-names.js';
import type { PreloadOutcome } from '../types.js';
import type { CacheMisses } from './cache-misses.js';
import { isLmdbError, lmdbError } from './lmdb-errors.js';
import type { PageGuard } from './page-guard.js';
import type { PageSearch } from './page-search.js';
import type { Preloader } from './preloader.js';
import type { ReadAhead } from './read-ahead.js';

const TABLE_PREFIX = 'table/';
const UNGUARDED = Number.POSITIVE_INFINITY;

/** The name of a table's database. */
export function toDatabaseName(table: string): string {
  return `${TABLE_PREFIX}${table}`;
}

/** The name of the table in a database; undefined when it is not a table's database. */
export function parseDatabaseName(database: string): string | undefined {
  return database.startsWith(TABLE_PREFIX) ? database.slice(TABLE_PREFIX.length) : undefined;
}

export class LmdbTable extends StoredTable {
  readonly #databaseName: string;
  readonly #guard: PageGuard | undefined;
  readonly #search: PageSearch;
  readonly #readAhead: ReadAhead;
  readonly #preloader: Preloader;
  readonly fileCache: CacheMisses;
  /** Set by the store once the database is durable. */
  database: Database<Buffer, Buffer> | undefined;
  /** A commit has closed the handle of the database, and a read would crash LMDB. Preloads can outlast their bucket. */
  isDropping = false;

  constructor(
    name: string,
    database: Database<Buffer, Buffer> | undefined,
    guard: PageGuard | undefined,
    search: PageSearch,
    readAhead: ReadAhead,
    preloader: Preloader,
  ) {
    super(name);
    this.#search = search;
    this.#readAhead = readAhead;
    this.#preloader = preloader;
    this.fileCache = preloader.misses;
    this.database = database;
    this.#databaseName = toDatabaseName(name);
    this.#guard = guard;
  }

  protected retain(shared: Uint8Array, storedKey: Buffer): Buffer {
    this.#readAhead.beforeCopy(this.#databaseName, storedKey, shared);
    // LMDB's own `getBinary` allocates memory for each record, which costs as much as finding a small one. The shared buffer is
    // longer than its `length` says, so it must not be copied as a whole.
    return sliceBytes(shared.subarray(0, shared.length));
  }

  /** The package copies the value into a buffer that it reuses. */
  protected peek(storedKey: Buffer): Uint8Array | undefined {
    if (this.isDropping) return undefined;
    const beganMs = this.fileCache.beginLookup();
    this.#guard?.beforeGet(this.#databaseName, storedKey);
    this.#readAhead.beforeLookup(this.#databaseName, storedKey);
    try {
      const found = this.database?.getBinaryFast(storedKey);
      if (beganMs !== undefined) this.fileCache.endLookup(beganMs, found?.length ?? 0);
      this.#readAhead.afterLookup(found);
      return found;
    } catch (error) {
      throw lmdbError(error, `cannot read table ${this.name}`, 'DISK_FAILED');
    }
  }

  preload(
    keyHash: number,
    key: Buffer,
    onLoaded: (outcome: PreloadOutcome) => void,
    isUrgent = false,
  ): PreloadOutcome | 'loading' {
    if (this.database === undefined) return 'ready';
    return this.#preloader.preload(this.#databaseName, keyHash, key, onLoaded, isUrgent);
  }

  checkAbsence(keyHash: number, key: Buffer): void {
    if (this.database === undefined) return;
    const keyMapping = getTableKeyMapping(this.name) ?? SPREAD;
    this.#search.requireAbsent(this.#databaseName, diskKey(keyHash, key), keyMapping);
  }

  /** Visits the records from `start` on, without decoding or checking them. The visitor may keep the buffers. */
  walkStored(start: Buffer, visit: StoredVisitor): void {
    this.walk(start, undefined, visit);
  }

  protected walk(start: Buffer, end: Buffer | undefined, visit: StoredVisitor): void {
    if (this.isDropping) return;
    const range = { start, ...(end === undefined ? {} : { end }) };
    const guardKey = this.#lookAheadFrom(start);
    this.#readAhead.beginScan(this.#databaseName, start, true);
    try {
      for (const { key, value } of this.database?.getRange(range) ?? []) {
        guardKey(key);
        if (!visit(key, value)) return;
        this.#readAhead.advanceScan(this.#databaseName, key, value.length);
      }
    } catch (error) {
      throw this.#toWalkError(error);
    } finally {
      this.#readAhead.noteFaults();
    }
  }

  /**
   * Reads only the record headers: a walk over whole records copies each one, and a few hundred megabytes would block the event
   * loop.
   */
  protected override walkHeaders(start: Buffer, end: Buffer | undefined, visit: HeaderVisitor): void {
    const { database } = this;
    if (database === undefined || this.isDropping) return;
    const guardKey = this.#lookAheadFrom(start);
    this.#readAhead.beginScan(this.#databaseName, start, false);
    try {
      for (const key of database.getKeys({ start, ...(end === undefined ? {} : { end }) })) {
        guardKey(key);
        const stored = database.getBinaryFast(key);
        if (stored === undefined) continue;
        const sizeBytes = stored.length;
        const header = Buffer.from(stored.subarray(0, Math.min(sizeBytes, getMaxLeadingBytes(key))));
        if (!visit(key, header, sizeBytes)) return;
        this.#readAhead.advanceScan(this.#databaseName, key, sizeBytes);
      }
    } catch (error) {
      throw this.#toWalkError(error);
    } finally {
      this.#readAhead.noteFaults();
    }
  }

  /** The errors of a visitor pass unchanged. */
  #toWalkError(error: unknown): unknown {
    return isLmdbError(error) ? lmdbError(error, `cannot read table ${this.name}`, 'DISK_FAILED') : error;
  }

  /** Returns a function to be called with each key that a walk from `start` on visits. */
  #lookAheadFrom(start: Buffer): (storedKey: Buffer) => void {
    const guard = this.#guard;
    if (guard === undefined || this.database === undefined) return () => {};
    let checkCount = 0;
    let guardedTo = guard.beforeScan(this.#databaseName, start, checkCount++);
    return (storedKey) => {
      if (guardedTo !== UNGUARDED && decodeKeyHash(storedKey) >= guardedTo)
        guardedTo = guard.beforeScan(this.#databaseName, storedKey, checkCount++);
    };
  }
}
