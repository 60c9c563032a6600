/**
 * Stages a row together with its entries in the indexes.
 *
 * Invariants:
 * - an entry of a unique index passes to another row only if its owner no longer has the value;
 * - an entry does not expire before its row.
 */
import { invariant, QuoinError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { TransactionBuffer } from '../../transactions/buffer.js';
import type { StructureBucket } from '../../transactions/structures.js';
import type { TransactionEntry } from '../../transactions/types.js';
import { reportRemovedEntry } from '../indexes/open-loops.js';
import {
  hasNull,
  type ListedIndex,
  parseStoredFields,
  type StoredFields,
  type TableLayout,
  tryParseFields,
} from '../layout.js';
import type { MissResolver } from '../lookups/misses.js';
import type { TableParts } from '../parts.js';
import { toRowBytes } from '../row-format.js';
import { ignoreUnindexable, quoteTuple } from '../tuples.js';
import type { RowTtl, WriteStage } from './stage.js';

export class EntryWriter {
  readonly #bucket: StructureBucket;
  readonly #layout: TableLayout;
  readonly #misses: MissResolver;
  readonly #buffer: TransactionBuffer;
  readonly #stage: WriteStage;
  readonly #assumesFree: boolean;

  constructor(
    { bucket, layout, misses }: TableParts,
    buffer: TransactionBuffer,
    stage: WriteStage,
    assumesFree: boolean,
  ) {
    this.#bucket = bucket;
    this.#layout = layout;
    this.#misses = misses;
    this.#buffer = buffer;
    this.#stage = stage;
    this.#assumesFree = assumesFree;
  }

  /** Adds rows to an index that is being built. */
  async fillIndex(index: ListedIndex, rows: ReadonlyMap<string, TransactionEntry>): Promise<void> {
    const entries = [...rows].flatMap(([id, row]) =>
      this.#layout.listEntries(index, id, tryParseFields(row.value)).map((entry) => ({ ...entry, id, row })),
    );
    // The checks must follow each other, so their keys are fetched together first.
    await Promise.all(entries.filter(({ isUnique }) => isUnique).map(({ key }) => this.#buffer.read(key)));
    await this.#stage.run(async () => {
      for (const { id, row, key, isUnique } of entries) {
        if (isUnique) await this.#requireFree(index, key, id);
        this.#setEntry(key, id, this.#stage.computeEntryTtl(row));
      }
    });
  }

  /** The checks of several rows must follow each other, so their keys are fetched together first. */
  async fetchEntries(indexes: readonly ListedIndex[], id: string, row: StoredFields): Promise<void> {
    await Promise.all(indexes.map((index) => this.listOwnKeys({ ...index, isReady: false }, id, row)));
  }

  fetchUniqueEntries(indexes: readonly ListedIndex[], id: string, row: StoredFields): Promise<void> {
    const unique = indexes.filter((index) => index.isUnique && !hasNull(index, row));
    return this.fetchEntries(unique, id, row);
  }

  /** Without `stored`, it deletes the row. */
  async replaceRow(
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
        const entries = layout.listEntries(index, id, stored);
        const removed = new Set(await this.listOwnKeys(index, id, before));
        const added = entries.filter(({ key }) => !(removed.delete(key) && index.isReady));
        const unique = added.filter(({ isUnique }) => isUnique);
        if (unique.length > 0) await Promise.all(unique.map(({ key }) => this.#requireFree(index, key, id)));
        for (const key of removed)
          reportRemovedEntry(this.#bucket, layout.toIndexPrefix(index.name), key, id);
        return { removed, added: ttlMs === 'keep' ? added : entries };
      }),
    );
    // A row that this run has set has no expiry yet if it takes the bucket's TTL.
    const rowTtl = ttlMs === 'keep' ? await this.#buffer.readKeptTtl(layout.rowPrefix + id) : ttlMs;
    const entryTtlMs = rowTtl === 'keep' ? old && this.#stage.computeEntryTtl(old) : rowTtl;
    invariant(
      rowTtl !== 'keep' || old === undefined || (entryTtlMs === 0) === (old.expiresAt === undefined),
      'an entry expires only if its row does',
    );
    for (const { removed, added } of changes) {
      for (const key of removed) this.#stage.write(key, undefined);
      for (const { key } of added) this.#setEntry(key, id, entryTtlMs);
    }
    const bytes = stored && toRowBytes(stored);
    if (stored !== undefined) this.#misses.offer(stored, bytes!);
    this.#stage.write(layout.rowPrefix + id, bytes, ttlMs, old?.expiresAt);
  }

  /** While an index is built, a row may have no entry, or be a duplicate whose entry belongs to another row. */
  async listOwnKeys(index: ListedIndex, id: string, row: StoredFields | undefined): Promise<string[]> {
    try {
      // A client of 0.9 can store a row with null whose other values fit into no key.
      const keys = this.#layout
        .listEntries(index, id, row)
        .map(({ key }) => key)
        .filter((key) => Buffer.byteLength(key) <= LIMITS.maxKeyBytes);
      if (index.isReady) return keys;
      const owners = await Promise.all(keys.map((key) => this.#stage.readOwner(key)));
      return keys.filter((_, at) => owners[at] === id);
    } catch (error) {
      ignoreUnindexable(error);
      return [];
    }
  }

  #setEntry(key: string, id: string, ttlMs: number | undefined): void {
    this.#stage.write(key, Buffer.from(JSON.stringify(id)), ttlMs);
  }

  /** Returns the id of another row that holds a unique value. */
  async #findOtherOwner(index: ListedIndex, key: string, id: string): Promise<string | undefined> {
    if (this.#assumesFree) this.#buffer.assume(key, undefined);
    const owner = await this.#stage.readOwner(key);
    if (owner === undefined || owner === id) return undefined;
    const row = await this.#stage.readRow(owner);
    return this.#layout.hasEntry(index, owner, row && parseStoredFields(row.value), key) ? owner : undefined;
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
