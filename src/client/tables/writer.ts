/**
 * Writes rows with the entries of their indexes, in one run of a transaction.
 *
 * Invariants:
 * - a write reads the catalog and maintains every index there, so no row escapes an index that other code has added;
 * - a write makes all its checks before it buffers anything, so a callback may catch its error and go on;
 * - an entry does not expire before its row;
 * - a row that older code writes is marked in the same commit.
 */

import { invariant, QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { hasBucketTtl, LostExpiryError } from '../bucket/expiry.js';
import type { ChangeOptions } from '../bucket/inputs.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { InvalidValueError } from '../json/invalid-value-error.js';
import { findDifferingPath } from '../json/values.js';
import type { TransactionBuffer } from '../transactions/buffer.js';
import { checkStructureBucket, type StructureBucket } from '../transactions/structures.js';
import type { TransactionEntry } from '../transactions/types.js';
import type { CatalogCache } from './catalog-cache.js';
import { reportRemovedEntry } from './indexes/open-loops.js';
import type { StaleRowGuard } from './indexes/stale-rows.js';
import {
  type ListedIndex,
  mustBeUnique,
  parseIndexEntry,
  parseStoredFields,
  type StoredFields,
  type TableCatalog,
  type TableLayout,
  tryParseFields,
} from './layout.js';
import type { BoundTypeChecker } from './lookups/bound-types.js';
import type { MissResolver } from './lookups/misses.js';
import { markRow } from './marks.js';
import { type EncodedRow, type RowFormat, toRowBytes } from './row-format.js';
import { encodeRepairedRow } from './row-repair.js';
import { quoteTuple } from './tuples.js';

export type RowTtl = number | 'keep' | undefined;

/** What `update` takes: a callback, or the fields to replace. */
export type RowChanges = ((row: object) => unknown) | StoredFields;

export interface TableParts {
  readonly bucket: StructureBucket;
  readonly layout: TableLayout;
  readonly format: RowFormat;
  readonly catalogs: CatalogCache;
  readonly boundTypes: BoundTypeChecker;
  readonly misses: MissResolver;
  readonly staleRows: StaleRowGuard;
}

/** Says whether a row or one of its entries has changed, or why the row cannot be read. */
type RewriteOutcome = { readonly isChanged: boolean } | InvalidValueError;

/** Runs `work` in the caller's transaction, or in one of its own. */
export type RunTableWrite = <Result>(
  work: (writer: TableWriter) => Promise<Result>,
  options: ChangeOptions | undefined,
) => Promise<Result>;

/** A write that reaches the buffer once its call has made all checks. Without an entry it deletes. */
interface StagedWrite {
  readonly entry: TransactionEntry | undefined;
  readonly ttlMs: RowTtl;
}

/** An entry that is written after its row lives this much longer, because the client's clock may be ahead of the cluster's. */
const CLOCK_MARGIN_MS = 3_600_000;
/** No index has a space in its name. */
const PRIMARY_KEY = 'primary key';

/** A row that is older than an index may have values that no key can hold: too long ones, or malformed text. */
export function isUnindexable(error: unknown): error is QuoinError {
  return hasErrorCode(error, 'KEY_TOO_LARGE', 'WRONG_ARGUMENTS');
}

export function ignoreUnindexable(error: unknown): undefined {
  if (!isUnindexable(error)) throw error;
}

/** Reads outside a transaction, and past any near cache. */
export async function readStoredCatalog(
  { bucket, layout }: TableParts,
  signal: AbortSignal | undefined,
): Promise<Buffer | undefined> {
  return (await bucket.transport.call('getEntry', layout.catalogKey, {}, signal))?.value;
}

/** Its calls must follow each other, except for reads. */
export class TableWriter {
  readonly #bucket: StructureBucket;
  readonly #layout: TableLayout;
  readonly #format: RowFormat;
  readonly #catalogs: CatalogCache;
  readonly #misses: MissResolver;
  readonly #staleRows: StaleRowGuard;
  readonly #buffer: TransactionBuffer;
  readonly #assumesFree: boolean;
  #staged: Map<string, StagedWrite> | undefined;

  /** With `assumesFree`, only the commit checks that a new unique value is free, which saves a round trip. A rerun must read it. */
  constructor(
    { bucket, layout, format, catalogs, misses, staleRows }: TableParts,
    buffer: TransactionBuffer,
    assumesFree = false,
  ) {
    this.#assumesFree = assumesFree;
    this.#bucket = bucket;
    this.#layout = layout;
    this.#format = format;
    this.#catalogs = catalogs;
    this.#misses = misses;
    this.#staleRows = staleRows;
    this.#buffer = buffer;
  }

  async readCatalog(): Promise<TableCatalog> {
    return this.#catalogs.parse(this.#buffer, await this.#buffer.readShared(this.#layout.catalogKey));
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
    this.#buffer.set(this.#layout.catalogKey, Buffer.from(JSON.stringify(catalog)), 0);
  }

  /** Fetches the catalog in the same round trip. */
  async readRow(id: string): Promise<TransactionEntry | undefined> {
    const [row] = await Promise.all([this.#read(this.#layout.rowPrefix + id), this.readCatalog()]);
    return row;
  }

  /** Returns the id in the entry of an index. */
  async readOwner(key: string): Promise<string | undefined> {
    const entry = await this.#read(key);
    return entry && parseIndexEntry(entry.value);
  }

  /** Writes all rows in their order, or none. Returns whether all of them were new. */
  async set(rows: readonly EncodedRow[], ttlMs: RowTtl, isExpiryNamed: boolean): Promise<boolean> {
    if (rows.length > 1) {
      const { indexes } = await this.readCatalog();
      await Promise.all(
        rows.flatMap(({ id, stored }) => [
          this.readRow(id),
          this.#fetchEntries(
            indexes.filter((index) => mustBeUnique(index, stored)),
            id,
            stored,
          ),
        ]),
      );
    }
    let areNew = true;
    await this.#stage(async () => {
      for (const row of rows) {
        const old = await this.#readForWrite(row.id);
        areNew &&= old === undefined;
        if (!isExpiryNamed && old?.expiresAt !== undefined) await this.#requireBucketTtl(row.id);
        await this.#put(row, old, ttlMs);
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
    return rows.every((row) => this.#bufferUnread(row, catalog, ttlMs));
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
    for (const index of catalog.indexes) {
      const key = layout.toEntryKey(index, id, stored);
      if (key !== undefined)
        writes.push({ key: Buffer.from(key), value, mustBeAbsent: mustBeUnique(index, stored) });
    }
    const newTtlMs = ttlMs === 'keep' ? undefined : ttlMs;
    const isWritten = this.#buffer.setUnread(writes, newTtlMs);
    if (isWritten && layout.isOutdated(catalog)) markRow(this.#buffer, layout, catalog, id, newTtlMs);
    return isWritten;
  }

  async setIfAbsent(row: EncodedRow, ttlMs: RowTtl): Promise<boolean> {
    if ((await this.#readForWrite(row.id)) !== undefined) return false;
    await this.#stage(() => this.#put(row, undefined, ttlMs));
    return true;
  }

  async update(id: string, change: RowChanges, ttlMs: RowTtl): Promise<object | undefined> {
    const old = await this.#readForWrite(id);
    if (old === undefined) return undefined;
    const encoding =
      typeof change === 'function'
        ? this.#format.encodeUpdate(id, old.value, change)
        : this.#format.encodeFields(id, old.value, change);
    const row = this.#checkId(id, await encoding);
    await this.#stage(() => this.#put(row, old, ttlMs));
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
    await this.#stage(async () => {
      for (const [id, old] of rows) await this.#replace(catalog.indexes, id, old, undefined, undefined);
      if (deletesMarks && this.#layout.isOutdated(catalog))
        for (const id of rows.keys()) this.#write(this.#layout.markPrefix + id, undefined);
    });
    return rows.size;
  }

  /** A repair keeps all stored fields. A rewrite for another version than the catalog's keeps the nested ones that this schema strips. */
  async rewrite(
    rows: ReadonlyMap<string, TransactionEntry>,
    isRepair = false,
  ): Promise<Map<string, RewriteOutcome>> {
    try {
      return await this.#rewrite(rows, isRepair);
    } catch (error) {
      const isAboutRow = hasErrorCode(error, 'WRONG_ARGUMENTS', 'CONDITION_FAILED');
      if (isAboutRow && this.#format.options.upgrade !== undefined) error.message += ' (after upgrade)';
      throw error;
    }
  }

  async #rewrite(
    rows: ReadonlyMap<string, TransactionEntry>,
    isRepair: boolean,
  ): Promise<Map<string, RewriteOutcome>> {
    const catalog = await this.readCatalog();
    const { indexes, version } = catalog;
    const keepsNestedFields = isRepair || version !== this.#layout.version;
    const indexedFields = indexes.flatMap(({ fields }) => fields);
    const encodings = await Promise.all(
      [...rows].map(async ([id, old]) => {
        try {
          const migrated = this.#checkId(
            id,
            await this.#format.encodeAgain(id, old.value, keepsNestedFields),
          );
          const row = isRepair
            ? await encodeRepairedRow(
                this.#format,
                migrated,
                old.value,
                indexedFields,
                this.#layout.isOutdated(catalog),
              )
            : migrated;
          await Promise.all(
            [row.stored, parseStoredFields(old.value)].map((fields) =>
              this.#fetchEntries(indexes, id, fields),
            ),
          );
          return row;
        } catch (error) {
          if (error instanceof InvalidValueError) return error;
          throw error;
        }
      }),
    );
    const outcomes = new Map<string, RewriteOutcome>();
    await this.#stage(async () => {
      for (const [at, [id, old]] of [...rows].entries()) {
        const row = encodings[at]!;
        outcomes.set(id, 'stored' in row ? { isChanged: await this.#rewriteRow(indexes, row, old) } : row);
      }
    });
    return outcomes;
  }

  async #rewriteRow(
    indexes: readonly ListedIndex[],
    { id, stored }: EncodedRow,
    old: TransactionEntry,
  ): Promise<boolean> {
    const before = parseStoredFields(old.value);
    const checked: ListedIndex[] = [];
    let isChanged = findDifferingPath(stored, before) !== undefined;
    for (const index of indexes) {
      // An index that lacks the row's entry is treated as one that is being built.
      const unbuilt = { ...index, isReady: false };
      const isMissing =
        index.isReady &&
        (await this.#findOwnEntry(index, id, before)) !== (await this.#findOwnEntry(unbuilt, id, before));
      checked.push(isMissing ? unbuilt : index);
      isChanged ||= isMissing;
    }
    if (isChanged) await this.#replace(checked, id, old, stored, 'keep');
    return isChanged;
  }

  /** Adds rows to an index that is being built. */
  async fillIndex(index: ListedIndex, rows: ReadonlyMap<string, TransactionEntry>): Promise<void> {
    const entries = [...rows].flatMap(([id, row]) => {
      const stored = tryParseFields(row.value);
      const key = this.#layout.toEntryKey(index, id, stored);
      return key === undefined ? [] : { id, row, key, isUnique: mustBeUnique(index, stored) };
    });
    // The checks must follow each other, so their keys are fetched together first.
    await Promise.all(entries.filter(({ isUnique }) => isUnique).map(({ key }) => this.#buffer.read(key)));
    await this.#stage(async () => {
      for (const { id, row, key, isUnique } of entries) {
        if (isUnique) await this.#requireFree(index, key, id);
        this.#setEntry(key, id, this.#computeEntryTtl(row));
      }
    });
  }

  /** Buffers the writes of `work` only if it succeeds. */
  async #stage(work: () => Promise<void>): Promise<void> {
    invariant(this.#staged === undefined, 'the writes of a table follow each other');
    const staged = new Map<string, StagedWrite>();
    this.#staged = staged;
    let catalog: TableCatalog;
    try {
      await work();
      catalog = await this.readCatalog();
    } finally {
      this.#staged = undefined;
    }
    const layout = this.#layout;
    layout.checkFeatures(catalog);
    const isOutdated = layout.isOutdated(catalog);
    for (const [key, { entry, ttlMs }] of staged) {
      if (entry === undefined) this.#buffer.delete(key);
      else this.#buffer.set(key, entry.value, ttlMs);
      if (isOutdated && entry !== undefined && key.startsWith(layout.rowPrefix)) {
        const markTtlMs = ttlMs === 'keep' ? this.#computeEntryTtl(entry) : ttlMs;
        markRow(this.#buffer, layout, catalog, key.slice(layout.rowPrefix.length), markTtlMs);
      }
    }
  }

  #write(key: string, value: Buffer | undefined, ttlMs?: RowTtl, expiresAt?: Date): void {
    invariant(this.#staged !== undefined, 'a write is staged until its checks have passed');
    this.#staged.set(key, { entry: value && { value, version: undefined, expiresAt }, ttlMs });
  }

  async #read(key: string): Promise<TransactionEntry | undefined> {
    const staged = this.#staged?.get(key);
    return staged === undefined ? await this.#buffer.read(key) : staged.entry;
  }

  async #readForWrite(id: string): Promise<TransactionEntry | undefined> {
    const [row, catalog] = await Promise.all([this.#read(this.#layout.rowPrefix + id), this.readCatalog()]);
    this.#layout.checkFeatures(catalog);
    this.#layout.checkPrepared(catalog);
    return row;
  }

  /** The checks of several rows must follow each other, so their keys are fetched together first. */
  async #fetchEntries(indexes: readonly ListedIndex[], id: string, row: StoredFields): Promise<void> {
    await Promise.all(indexes.map((index) => this.#findOwnEntry({ ...index, isReady: false }, id, row)));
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
    await this.#replace(indexes, row.id, old, stored, ttlMs);
  }

  /** Only the bucket's TTL lets a row go on expiring after a write that names no expiry. */
  async #requireBucketTtl(id: string): Promise<void> {
    if (await hasBucketTtl(this.#buffer.source, this.#buffer.signal)) return;
    const { name, rowPrefix } = this.#layout;
    throw new LostExpiryError(rowPrefix + id, `row ${quoteTuple(id)} of table '${name}'`);
  }

  #checkId(id: string, row: EncodedRow): EncodedRow {
    if (row.id === id) return row;
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      `the primary key of row ${quoteTuple(id)} of table '${this.#layout.name}' cannot change; delete the row and set another`,
    );
  }

  async #replace(
    indexes: readonly ListedIndex[],
    id: string,
    old: TransactionEntry | undefined,
    stored: StoredFields | undefined,
    ttlMs: RowTtl,
  ): Promise<void> {
    const layout = this.#layout;
    invariant(this.#buffer.hasRead(Buffer.from(layout.catalogKey)), 'the commit of a row checks the catalog');
    invariant(stored === undefined || layout.toId(stored) === id, 'a row is stored under its primary key');
    const before = old && tryParseFields(old.value);
    const changes = await Promise.all(
      indexes.map(async (index) => {
        const added = layout.toEntryKey(index, id, stored);
        const removed = await this.#findOwnEntry(index, id, before);
        if (index.isReady && removed === added) return { added: ttlMs === 'keep' ? undefined : added };
        if (added !== undefined && mustBeUnique(index, stored)) await this.#requireFree(index, added, id);
        if (removed !== undefined)
          reportRemovedEntry(this.#bucket, layout.toIndexPrefix(index.name), removed, id);
        return { removed, added };
      }),
    );
    // A row that this run has set has no expiry yet if it takes the bucket's TTL.
    const rowTtl = ttlMs === 'keep' ? await this.#buffer.readKeptTtl(layout.rowPrefix + id) : ttlMs;
    const entryTtlMs = rowTtl === 'keep' ? old && this.#computeEntryTtl(old) : rowTtl;
    invariant(
      rowTtl !== 'keep' || old === undefined || (entryTtlMs === 0) === (old.expiresAt === undefined),
      'an entry expires only if its row does',
    );
    for (const { removed, added } of changes) {
      if (removed !== undefined) this.#write(removed, undefined);
      if (added !== undefined) this.#setEntry(added, id, entryTtlMs);
    }
    const bytes = stored && toRowBytes(stored);
    if (stored !== undefined) this.#misses.offer(stored, bytes!);
    this.#write(layout.rowPrefix + id, bytes, ttlMs, old?.expiresAt);
  }

  /** While an index is built, a row may have no entry, or be a duplicate whose entry belongs to another row. */
  async #findOwnEntry(
    index: ListedIndex,
    id: string,
    row: StoredFields | undefined,
  ): Promise<string | undefined> {
    try {
      const key = this.#layout.toEntryKey(index, id, row);
      // A client of 0.9 can store a row with null whose other values fit into no key.
      if (key === undefined || Buffer.byteLength(key) > LIMITS.maxKeyBytes) return undefined;
      if (index.isReady) return key;
      return (await this.readOwner(key)) === id ? key : undefined;
    } catch (error) {
      return ignoreUnindexable(error);
    }
  }

  #setEntry(key: string, id: string, ttlMs: number | undefined): void {
    this.#write(key, Buffer.from(JSON.stringify(id)), ttlMs);
  }

  #computeEntryTtl({ expiresAt }: TransactionEntry): number {
    return expiresAt === undefined
      ? 0
      : Math.max(0, expiresAt.getTime() - this.#bucket.clock.wallMs()) + CLOCK_MARGIN_MS;
  }

  /** Returns the id of another row that holds a unique value. */
  async #findOtherOwner(index: ListedIndex, key: string, id: string): Promise<string | undefined> {
    if (this.#assumesFree) this.#buffer.assume(key, undefined);
    const owner = await this.readOwner(key);
    if (owner === undefined || owner === id) return undefined;
    const row = await this.readRow(owner);
    return this.#layout.toEntryKey(index, owner, row && parseStoredFields(row.value)) === key
      ? owner
      : undefined;
  }

  async #requireFree(index: ListedIndex, key: string, id: string): Promise<void> {
    const owner = await this.#findOtherOwner(index, key, id);
    if (owner === undefined) return;
    const error = new QuoinError(
      'CONDITION_FAILED',
      `rows ${quoteTuple(owner)} and ${quoteTuple(id)} of table '${this.#layout.name}' have the same value in the unique index '${index.name}'`,
      { key, remedy: 'Choose another value, or change the other row first.' },
    );
    throw Object.assign(error, { duplicate: { table: this.#layout.name, index: index.name } });
  }
}
