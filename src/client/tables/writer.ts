/**
 * Runs the writes of a table in one run of a transaction. `writes/` has the steps that they share.
 *
 * Invariant: a write reads the catalog and maintains every index there, so no row escapes an index that other code has added.
 */

import { QuoinError } from '../../base/errors.js';
import { hasBucketTtl, LostExpiryError } from '../bucket/expiry.js';
import type { ChangeOptions } from '../bucket/inputs.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import type { TransactionBuffer } from '../transactions/buffer.js';
import { checkStructureBucket, type StructureBucket } from '../transactions/structures.js';
import type { TransactionEntry } from '../transactions/types.js';
import type { CatalogCache } from './catalog-cache.js';
import type { StaleRowGuard } from './indexes/stale-rows.js';
import {
  type ListedIndex,
  type StoredFields,
  type TableCatalog,
  type TableLayout,
  toCatalogBytes,
} from './layout.js';
import type { MissResolver } from './lookups/misses.js';
import { markRow } from './marks.js';
import type { TableParts } from './parts.js';
import { type EncodedRow, type RowFormat, toRowBytes } from './row-format.js';
import { quoteTuple } from './tuples.js';
import { EntryWriter } from './writes/entries.js';
import { type RewriteOutcome, RowRewriter } from './writes/rewriter.js';
import { type RowTtl, WriteStage } from './writes/stage.js';

/** What `update` takes: a callback, or the fields to replace. */
export type RowChanges = ((row: object) => unknown) | StoredFields;

/** Runs `work` in the caller's transaction, or in one of its own. */
export type RunTableWrite = <Result>(
  work: (writer: TableWriter) => Promise<Result>,
  options: ChangeOptions | undefined,
) => Promise<Result>;

/** No index has a space in its name. */
const PRIMARY_KEY = 'primary key';

/** Its calls must follow each other, except for reads. */
export class TableWriter {
  readonly #bucket: StructureBucket;
  readonly #layout: TableLayout;
  readonly #format: RowFormat;
  readonly #catalogs: CatalogCache;
  readonly #misses: MissResolver;
  readonly #staleRows: StaleRowGuard;
  readonly #buffer: TransactionBuffer;
  readonly #stage: WriteStage;
  readonly #entries: EntryWriter;

  /** With `assumesFree`, only the commit checks that a new unique value is free, which saves a round trip. A rerun must read it. */
  constructor(table: TableParts, buffer: TransactionBuffer, assumesFree = false) {
    const { bucket, layout, format, catalogs, misses, staleRows } = table;
    this.#bucket = bucket;
    this.#layout = layout;
    this.#format = format;
    this.#catalogs = catalogs;
    this.#misses = misses;
    this.#staleRows = staleRows;
    this.#buffer = buffer;
    this.#stage = new WriteStage(table, buffer);
    this.#entries = new EntryWriter(table, buffer, this.#stage, assumesFree);
  }

  readCatalog(): Promise<TableCatalog> {
    return this.#stage.readCatalog();
  }

  readRow(id: string): Promise<TransactionEntry | undefined> {
    return this.#stage.readRow(id);
  }

  readOwner(key: string): Promise<string | undefined> {
    return this.#stage.readOwner(key);
  }

  /** Creates the catalog if it is missing. */
  async openCatalog(): Promise<TableCatalog> {
    const stored = await this.#buffer.readShared(this.#layout.catalogKey);
    const catalog = this.#catalogs.parse(this.#buffer, stored);
    this.#layout.checkFeatures(catalog);
    if (stored === undefined) {
      await checkStructureBucket(this.#bucket, 'table', this.#buffer.signal);
      this.#staleRows.passAll();
      this.saveCatalog(catalog);
    }
    return catalog;
  }

  saveCatalog(catalog: TableCatalog): void {
    this.#buffer.set(this.#layout.catalogKey, toCatalogBytes(catalog), 0);
  }

  /** Writes all rows in their order, or none. Returns whether all of them were new. */
  async set(rows: readonly EncodedRow[], ttlMs: RowTtl, isExpiryNamed: boolean): Promise<boolean> {
    if (rows.length > 1) {
      const { indexes } = await this.readCatalog();
      await Promise.all(
        rows.flatMap(({ id, stored }) => [
          this.readRow(id),
          this.#entries.fetchUniqueEntries(indexes, id, stored),
        ]),
      );
    }
    let areNew = true;
    await this.#stage.run(async () => {
      for (const row of rows) {
        const old = await this.#readForWrite(row.id);
        areNew &&= old === undefined;
        if (!isExpiryNamed && row.ttlMs === undefined && old?.expiresAt !== undefined)
          await this.#requireBucketTtl(row.id);
        await this.#put(row, old, row.ttlMs ?? ttlMs);
      }
    });
    return areNew;
  }

  /**
   * Leaves it to the commit to check that the rows and their unique values are new. Returns false in a rerun, and at the first row
   * with a key that the run has used. The rows before that one are buffered.
   */
  async insertUnread(rows: readonly EncodedRow[], ttlMs: RowTtl): Promise<boolean> {
    if (!this.#buffer.isFirstRun) return false;
    this.#catalogs.assume(this.#buffer);
    const catalog = await this.openCatalog();
    this.#layout.checkPrepared(catalog);
    await this.#checkUniqueIndexes(catalog);
    return rows.every((row) => this.#bufferUnread(row, catalog, row.ttlMs ?? ttlMs));
  }

  /** A first run leaves the checks to the commit. If they fail, the rerun reads, because an entry may have outlived its row. */
  async insert(row: EncodedRow, ttlMs: RowTtl): Promise<object> {
    if ((await this.insertUnread([row], ttlMs)) || (await this.setIfAbsent(row, ttlMs))) return row.value;
    const { name, rowPrefix } = this.#layout;
    const error = new QuoinError('CONDITION_FAILED', `row ${quoteTuple(row.id)} of table '${name}' exists`, {
      key: rowPrefix + row.id,
      remedy: 'Choose another primary key, or replace the row with set.',
    });
    throw Object.assign(error, { duplicate: { table: name, index: PRIMARY_KEY } });
  }

  #bufferUnread({ id, stored }: EncodedRow, catalog: TableCatalog, ttlMs: RowTtl): boolean {
    const layout = this.#layout;
    const bytes = toRowBytes(stored);
    this.#misses.offer(stored, bytes);
    const writes = [{ key: Buffer.from(layout.rowPrefix + id), value: bytes, mustBeAbsent: true }];
    const value = Buffer.from(JSON.stringify(id));
    for (const index of catalog.indexes)
      for (const { key, isUnique } of layout.listEntries(index, id, stored))
        writes.push({ key: Buffer.from(key), value, mustBeAbsent: isUnique });
    const newTtlMs = ttlMs === 'keep' ? undefined : ttlMs;
    const isWritten = this.#buffer.setUnread(writes, newTtlMs);
    if (isWritten && layout.isOutdated(catalog)) markRow(this.#buffer, layout, catalog, id, newTtlMs);
    return isWritten;
  }

  async setIfAbsent(row: EncodedRow, ttlMs: RowTtl): Promise<boolean> {
    if ((await this.#readForWrite(row.id)) !== undefined) return false;
    await this.#stage.run(() => this.#put(row, undefined, ttlMs));
    return true;
  }

  async update(id: string, change: RowChanges, ttlMs: RowTtl): Promise<object | undefined> {
    const old = await this.#readForWrite(id);
    if (old === undefined) return undefined;
    const encoding =
      typeof change === 'function'
        ? this.#format.encodeUpdate(id, old.value, change)
        : this.#format.encodeFields(id, old.value, change);
    const row = await encoding;
    this.#layout.checkSameId(id, row.id);
    await this.#stage.run(() => this.#put(row, old, ttlMs));
    return row.value;
  }

  async delete(id: string, deletesMark: boolean): Promise<boolean> {
    const old = await this.#readForWrite(id);
    if (old !== undefined) await this.deleteRows(new Map([[id, old]]), deletesMark);
    return old !== undefined;
  }

  /** An application's transaction leaves the marks of its rows, because they would count towards its limit of keys. */
  async deleteRows(rows: ReadonlyMap<string, TransactionEntry>, deletesMarks = true): Promise<number> {
    const catalog = await this.readCatalog();
    await this.#stage.run(async () => {
      for (const [id, old] of rows)
        await this.#entries.replaceRow(catalog.indexes, id, old, undefined, undefined);
      if (deletesMarks && this.#layout.isOutdated(catalog))
        for (const id of rows.keys()) this.#stage.write(this.#layout.markPrefix + id, undefined);
    });
    return rows.size;
  }

  async rewrite(
    rows: ReadonlyMap<string, TransactionEntry>,
    isRepair = false,
  ): Promise<Map<string, RewriteOutcome>> {
    try {
      return await new RowRewriter(this.#layout, this.#format, this.#stage, this.#entries).rewrite(
        rows,
        isRepair,
      );
    } catch (error) {
      const isAboutRow = hasErrorCode(error, 'WRONG_ARGUMENTS', 'CONDITION_FAILED');
      if (isAboutRow && this.#format.options.upgrade !== undefined) error.message += ' (after upgrade)';
      throw error;
    }
  }

  fillIndex(index: ListedIndex, rows: ReadonlyMap<string, TransactionEntry>): Promise<void> {
    return this.#entries.fillIndex(index, rows);
  }

  async #readForWrite(id: string): Promise<TransactionEntry | undefined> {
    const [row, catalog] = await Promise.all([
      this.#stage.read(this.#layout.rowPrefix + id),
      this.readCatalog(),
    ]);
    this.#layout.checkFeatures(catalog);
    this.#layout.checkPrepared(catalog);
    return row;
  }

  /** An index that is unbuilt, or that misses stale rows, would let a duplicate pass. */
  async #checkUniqueIndexes(catalog: TableCatalog): Promise<void> {
    for (const index of this.#layout.indexes) {
      if (!index.isUnique) continue;
      this.#layout.requireBuilt(catalog, index);
      const sampling = this.#staleRows.checkFirstUse(index, this.#buffer.signal);
      if (sampling !== undefined) await sampling;
    }
  }

  async #put(row: EncodedRow, old: TransactionEntry | undefined, ttlMs: RowTtl): Promise<void> {
    const catalog = await this.openCatalog();
    const { indexes } = catalog;
    await this.#checkUniqueIndexes(catalog);
    const stored = old === undefined ? row.stored : await this.#format.keepUnknownFields(row, old.value);
    await this.#entries.replaceRow(indexes, row.id, old, stored, ttlMs);
  }

  /** Only the bucket's TTL lets a row go on expiring after a write that names no expiry. */
  async #requireBucketTtl(id: string): Promise<void> {
    if (await hasBucketTtl(this.#buffer.source, this.#buffer.signal)) return;
    const { name, rowPrefix } = this.#layout;
    throw new LostExpiryError(rowPrefix + id, `row ${quoteTuple(id)} of table '${name}'`);
  }
}
