/**
 * Writes rows with the entries of their indexes, in one run of a transaction.
 *
 * Invariants:
 * - a write reads the catalog and maintains every index there, so no row escapes an index that other code has added;
 * - a write makes all its checks before it buffers anything, so a callback may catch its error and go on;
 * - an entry does not expire before its row.
 */
import { QuoinError } from '../../base/errors.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { findDifferingPath } from '../json/values.js';
import { warn } from '../known-options.js';
import type { TransactionBuffer } from '../transactions/buffer.js';
import { checkStructureBucket, type StructureBucket } from '../transactions/structures.js';
import type { TransactionEntry } from '../transactions/types.js';
import {
  type ListedIndex,
  parseIndexEntry,
  parseStoredFields,
  type StoredFields,
  type TableCatalog,
  type TableLayout,
} from './layout.js';
import { type EncodedRow, type RowFormat, toRowBytes } from './row-format.js';
import { quoteTuple } from './tuples.js';

export type RowTtl = number | 'keep' | undefined;

export interface TableParts {
  readonly bucket: StructureBucket;
  readonly layout: TableLayout;
  readonly format: RowFormat;
}

/** An entry that is written after its row lives this much longer, because the client's clock may be ahead of the cluster's. */
const CLOCK_MARGIN_MS = 3_600_000;

/** A row that is older than an index may have values that no key can hold: too long ones, or malformed text. */
export function isUnindexable(error: unknown): error is QuoinError {
  return hasErrorCode(error, 'KEY_TOO_LARGE', 'WRONG_ARGUMENTS');
}

export class TableWriter {
  readonly #bucket: StructureBucket;
  readonly #layout: TableLayout;
  readonly #format: RowFormat;
  readonly #buffer: TransactionBuffer;
  readonly #assumesFree: boolean;

  /** With `assumesFree`, only the commit checks that a new unique value is free, which saves a round trip. A rerun must read it. */
  constructor({ bucket, layout, format }: TableParts, buffer: TransactionBuffer, assumesFree = false) {
    this.#assumesFree = assumesFree;
    this.#bucket = bucket;
    this.#layout = layout;
    this.#format = format;
    this.#buffer = buffer;
  }

  /** Creates the catalog if it is missing. */
  async openCatalog(): Promise<TableCatalog> {
    const stored = await this.#buffer.readShared(this.#layout.catalogKey);
    const catalog = this.#layout.parseCatalog(stored?.value);
    if (stored === undefined) {
      await checkStructureBucket(this.#bucket, 'table', this.#buffer.signal);
      this.saveCatalog(catalog);
    }
    return catalog;
  }

  saveCatalog(catalog: TableCatalog): void {
    this.#buffer.set(this.#layout.catalogKey, Buffer.from(JSON.stringify(catalog)), 0);
  }

  /** Fetches the catalog in the same round trip. */
  async readRow(id: string): Promise<TransactionEntry | undefined> {
    const { rowPrefix, catalogKey } = this.#layout;
    const [row] = await Promise.all([this.#buffer.read(rowPrefix + id), this.#buffer.readShared(catalogKey)]);
    return row;
  }

  async set(row: EncodedRow, ttlMs: RowTtl): Promise<void> {
    const old = await this.readRow(row.id);
    const stored = old === undefined ? row.stored : await this.#format.keepUnknownFields(row, old.value);
    await this.#replace(row.id, old, stored, ttlMs);
  }

  async setIfAbsent(row: EncodedRow, ttlMs: RowTtl): Promise<boolean> {
    if ((await this.readRow(row.id)) !== undefined) return false;
    await this.#replace(row.id, undefined, row.stored, ttlMs);
    return true;
  }

  async update(id: string, change: (row: object) => unknown, ttlMs: RowTtl): Promise<object | undefined> {
    const old = await this.readRow(id);
    if (old === undefined) return undefined;
    const input = change(await this.#format.decode(id, old.value));
    if (input instanceof Promise)
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        'the callback of update must be synchronous; use get and set in a transaction',
      );
    const row = await this.#encodeWithId(id, input);
    await this.set(row, ttlMs);
    return row.value;
  }

  async delete(id: string): Promise<boolean> {
    const old = await this.readRow(id);
    if (old !== undefined) await this.#replace(id, old, undefined, undefined);
    return old !== undefined;
  }

  /** Returns whether the stored row has changed. Rejects with `InvalidValueError` if it cannot be read. */
  async rewrite(id: string, old: TransactionEntry): Promise<boolean> {
    await this.#format.decode(id, old.value);
    const row = await this.#encodeWithId(id, await this.#format.upgrade(old.value));
    const stored = await this.#format.keepUnknownFields(row, old.value);
    if (findDifferingPath(stored, parseStoredFields(old.value)) === undefined) return false;
    await this.#replace(id, old, stored, 'keep');
    return true;
  }

  /** Adds rows to an index that is being built. */
  async fillIndex(index: ListedIndex, rows: ReadonlyMap<string, TransactionEntry>): Promise<void> {
    const entries = [...rows].flatMap(([id, row]) => {
      const key = this.#layout.toEntryKey(index, id, parseStoredFields(row.value));
      return key === undefined ? [] : { id, row, key };
    });
    // The checks must follow each other, so their keys are fetched together first.
    if (index.isUnique) await Promise.all(entries.map(({ key }) => this.#buffer.read(key)));
    for (const { id, row, key } of entries) {
      await this.#requireFree(index, key, id);
      this.#setEntry(key, id, this.#computeEntryTtl(row));
    }
  }

  async #encodeWithId(id: string, input: unknown): Promise<EncodedRow> {
    const row = await this.#format.encode(input);
    if (row.id === id) return row;
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      `the primary key of row ${quoteTuple(id)} of table '${this.#layout.name}' cannot change; delete the row and set another`,
    );
  }

  async #replace(
    id: string,
    old: TransactionEntry | undefined,
    stored: StoredFields | undefined,
    ttlMs: RowTtl,
  ): Promise<void> {
    const layout = this.#layout;
    const { indexes } = await this.openCatalog();
    for (const { name, isUnique } of layout.indexes)
      if (isUnique && !indexes.some((listed) => listed.name === name && listed.isUnique))
        warn(
          `table '${layout.name}': the unique index '${name}' is not enforced until prepare() has built it`,
        );
    const before = old && parseStoredFields(old.value);
    const changes = await Promise.all(
      indexes.map(async (index) => {
        const added = layout.toEntryKey(index, id, stored);
        const removed = await this.#findOwnEntry(index, id, before);
        if (index.isReady && removed === added) return { added: ttlMs === 'keep' ? undefined : added };
        if (added !== undefined) await this.#requireFree(index, added, id);
        return { removed, added };
      }),
    );
    // A row that this run has set has no expiry yet if it takes the bucket's TTL.
    const rowTtl = ttlMs === 'keep' ? await this.#buffer.readKeptTtl(layout.rowPrefix + id) : ttlMs;
    const entryTtlMs = rowTtl === 'keep' ? old && this.#computeEntryTtl(old) : rowTtl;
    for (const { removed, added } of changes) {
      if (removed !== undefined) this.#buffer.delete(removed);
      if (added !== undefined) this.#setEntry(added, id, entryTtlMs);
    }
    if (stored === undefined) this.#buffer.delete(layout.rowPrefix + id);
    else this.#buffer.set(layout.rowPrefix + id, toRowBytes(stored), ttlMs);
  }

  /** While an index is built, a row may have no entry, or be a duplicate whose entry belongs to another row. */
  async #findOwnEntry(
    index: ListedIndex,
    id: string,
    row: StoredFields | undefined,
  ): Promise<string | undefined> {
    try {
      const key = this.#layout.toEntryKey(index, id, row);
      if (key === undefined || index.isReady) return key;
      const entry = await this.#buffer.read(key);
      return entry && parseIndexEntry(entry.value) === id ? key : undefined;
    } catch (error) {
      if (isUnindexable(error)) return undefined;
      throw error;
    }
  }

  #setEntry(key: string, id: string, ttlMs: number | undefined): void {
    this.#buffer.set(key, Buffer.from(JSON.stringify(id)), ttlMs);
  }

  #computeEntryTtl({ expiresAt }: TransactionEntry): number {
    return expiresAt === undefined
      ? 0
      : Math.max(0, expiresAt.getTime() - this.#bucket.clock.wallMs()) + CLOCK_MARGIN_MS;
  }

  /** Returns the id of another row that holds a unique value. */
  async #findOtherOwner(index: ListedIndex, key: string, id: string): Promise<string | undefined> {
    if (!index.isUnique) return undefined;
    if (this.#assumesFree) this.#buffer.assume(key, undefined);
    const entry = await this.#buffer.read(key);
    const owner = entry && parseIndexEntry(entry.value);
    if (owner === undefined || owner === id) return undefined;
    const row = await this.readRow(owner);
    return this.#layout.toEntryKey(index, owner, row && parseStoredFields(row.value)) === key
      ? owner
      : undefined;
  }

  async #requireFree(index: ListedIndex, key: string, id: string): Promise<void> {
    const owner = await this.#findOtherOwner(index, key, id);
    if (owner === undefined) return;
    throw new QuoinError(
      'CONDITION_FAILED',
      `rows ${quoteTuple(owner)} and ${quoteTuple(id)} of table '${this.#layout.name}' have the same value in the unique index '${index.name}'`,
      { key, remedy: 'Choose another value, or change the other row first.' },
    );
  }
}
