/**
 * Follows the entries of an index to their rows, inside or outside a transaction.
 *
 * Invariant: an entry counts only if its row has the entry's values. An entry can outlive a row that has expired, and clients of 0.9
 * leave entries with null behind.
 */
import type { IndexPage } from '../../../base/encoding/index-page.js';
import { QuoinError } from '../../../base/errors.js';
import type { TransactionKeyedEntry } from '../../transactions/types.js';
import { groupIntoBatches, INDEX_BATCH_ROWS } from '../index-pages.js';
import {
  type DeclaredIndex,
  type IndexDefinition,
  type ListedIndex,
  parseIndexEntry,
  type StoredFields,
  type TableLayout,
  tryParseFields,
} from '../layout.js';
import type { RowRange } from '../range.js';
import type { RowSource } from '../row-sources.js';
import { hasNullAt } from '../tuples.js';

export interface FoundRow {
  /** The key under which the row was found: its own, or that of an entry. */
  readonly key: Buffer;
  readonly id: string;
  readonly bytes: Buffer;
  readonly stored?: StoredFields;
}

export class IndexFollower {
  readonly #layout: TableLayout;
  readonly #source: RowSource;
  /** The catalog's version never falls, so a lookup that finds a row checks it only once. */
  #isPrepared = false;
  /** The stored catalog with which an index has last passed the check. It comes with each page, and seldom changes. */
  readonly #ready = new Map<DeclaredIndex, { readonly catalog: Buffer; readonly listed: ListedIndex }>();

  constructor(layout: TableLayout, source: RowSource) {
    this.#layout = layout;
    this.#source = source;
  }

  /** `key` is that of an entry in a unique index. */
  async findRow(
    index: DeclaredIndex,
    key: string,
    signal: AbortSignal | undefined,
  ): Promise<FoundRow | undefined> {
    const page = await this.#source.followEntry(key, signal);
    const [followed] = page?.entries ?? [];
    if (page === undefined || followed?.row === 'omitted') return await this.#findByReads(index, key, signal);
    const found = followed && this.#matchRow(index, followed.key, followed.entry.value, followed.row?.value);
    // A miss counts only if the index is complete.
    if (found === undefined || this.#mayBeUnprepared) this.#checkReady(index, page.catalog?.value);
    return found;
  }

  get #mayBeUnprepared(): boolean {
    return this.#layout.version !== undefined && !this.#isPrepared;
  }

  async #findByReads(
    index: DeclaredIndex,
    key: string,
    signal: AbortSignal | undefined,
  ): Promise<FoundRow | undefined> {
    let entry = await this.#source.read(key, signal);
    if (this.#mayBeUnprepared) await this.#requireReady(index, signal);
    for (;;) {
      const found = entry && (await this.#follow(index, Buffer.from(key), entry.value, signal));
      if (found !== undefined) return found;
      // A miss counts only if the index is complete, and the value has not just passed to another row.
      await this.#requireReady(index, signal);
      const missed = entry;
      entry = await this.#source.read(key, signal);
      if (entry?.version === missed?.version) return undefined;
    }
  }

  async *followRange(index: DeclaredIndex, range: RowRange): AsyncIterable<FoundRow[]> {
    for await (const part of this.#source.followRange(range.scan, range.bounded))
      if ('entries' in part) yield* this.matchPage(index, part, range);
      else if (this.#source.isTransaction) yield* this.#followEach(index, part, range);
      else yield* this.#followInBatches(index, part, range);
  }

  async *matchPage(
    index: DeclaredIndex,
    { catalog, entries }: IndexPage,
    range: RowRange,
  ): AsyncIterable<FoundRow[]> {
    const isSelected = this.#createSelector(index, this.#checkReady(index, catalog?.value), range);
    const rows: FoundRow[] = [];
    for (const { key, entry, row } of entries) {
      if (!isSelected(key)) continue;
      // An omitted row is long, so the loop holds only one at a time.
      if (row === 'omitted') yield rows.splice(0);
      const found =
        row === 'omitted'
          ? await this.#follow(index, key, entry.value, range.scan.signal)
          : this.#matchRow(index, key, entry.value, row?.value);
      if (found !== undefined) rows.push(found);
    }
    yield rows;
  }

  /** A transaction reads a row only when its loop gets there, or it would miss the loop's own writes and conflict needlessly. */
  async *#followEach(
    index: DeclaredIndex,
    entries: AsyncIterable<TransactionKeyedEntry>,
    range: RowRange,
  ): AsyncIterable<FoundRow[]> {
    const { signal } = range.scan;
    const open = async () => this.#createSelector(index, await this.#requireReady(index, signal), range);
    let isSelected: ((key: Buffer) => boolean) | undefined;
    for await (const { keyBytes, value } of entries) {
      // The catalog arrives with the first page, and the commit checks that it has not changed.
      isSelected ??= await open();
      const row = isSelected(keyBytes) ? await this.#follow(index, keyBytes, value, signal) : undefined;
      if (row !== undefined) yield [row];
    }
    if (isSelected === undefined) await open();
  }

  async *#followInBatches(
    index: DeclaredIndex,
    entries: AsyncIterable<TransactionKeyedEntry>,
    range: RowRange,
  ): AsyncIterable<FoundRow[]> {
    const { limit, signal } = range.scan;
    const isSelected = this.#createSelector(index, await this.#requireReady(index, signal), range);
    for await (const batch of groupIntoBatches(entries, Math.min(limit, INDEX_BATCH_ROWS))) {
      const selected = batch.filter(({ keyBytes }) => isSelected(keyBytes));
      const rows = await Promise.all(
        selected.map(({ keyBytes, value }) => this.#follow(index, keyBytes, value, signal)),
      );
      yield rows.filter((row) => row !== undefined);
    }
    // Check again: a concurrent dropIndex would truncate the scan.
    await this.#requireReady(index, signal);
  }

  /** Returns which entries of the range count, as far as null decides that. Throws if the range needs rows that the index lacks. */
  #createSelector(
    index: DeclaredIndex,
    listed: ListedIndex,
    { nullField, bounded }: RowRange,
  ): (key: Buffer) => boolean {
    const hasNulls = index.sparse !== true && listed.nulls === 'indexed';
    if (!hasNulls && (index.sparse === false || nullField !== undefined))
      throw new QuoinError(
        'NOT_SUPPORTED',
        `index '${index.name}' of table '${this.#layout.name}' leaves out the rows in which an indexed field is null or missing`,
        { remedy: 'Declare the index as { fields, sparse: false }, and await prepare() of the table.' },
      );
    const { from, to } = hasNulls ? bounded : { from: 0, to: index.fields.length };
    // The range itself begins after the nulls of its first bounded field.
    if (hasNulls && to - from <= 1) return () => true;
    const { length } = this.#layout.toIndexPrefix(index.name);
    return (key) => !hasNullAt(key.toString('latin1', length), from, to);
  }

  async #follow(
    index: IndexDefinition,
    key: Buffer,
    entry: Buffer,
    signal: AbortSignal | undefined,
  ): Promise<FoundRow | undefined> {
    const row = await this.#source.read(this.#layout.rowPrefix + parseIndexEntry(entry), signal);
    return this.#matchRow(index, key, entry, row?.value);
  }

  /** Returns the row if it has the entry's values. */
  #matchRow(
    index: IndexDefinition,
    key: Buffer,
    entry: Buffer,
    bytes: Buffer | undefined,
  ): FoundRow | undefined {
    const stored = bytes && tryParseFields(bytes);
    if (bytes === undefined || stored === undefined) return undefined;
    const id = parseIndexEntry(entry);
    return this.#layout.hasEntry(index, id, stored, key.toString('utf8'))
      ? { key, id, bytes, stored }
      : undefined;
  }

  async #requireReady(index: DeclaredIndex, signal: AbortSignal | undefined): Promise<ListedIndex> {
    return this.#checkReady(index, (await this.#source.read(this.#layout.catalogKey, signal))?.value);
  }

  #checkReady(index: DeclaredIndex, storedCatalog: Buffer | undefined): ListedIndex {
    const known = this.#ready.get(index);
    if (storedCatalog !== undefined && known?.catalog.equals(storedCatalog) === true) return known.listed;
    const layout = this.#layout;
    const catalog = layout.parseCatalog(storedCatalog);
    layout.checkPrepared(catalog);
    this.#isPrepared = true;
    const listed = layout.requireBuilt(catalog, index);
    // The bytes are a view of the whole page.
    if (storedCatalog !== undefined) this.#ready.set(index, { catalog: Buffer.from(storedCatalog), listed });
    return listed;
  }
}
