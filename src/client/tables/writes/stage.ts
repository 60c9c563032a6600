/**
 * Holds the writes of one call until it has made all its checks. The reads of that call see them.
 *
 * Invariants:
 * - a call that fails buffers nothing, so a callback may catch its error and go on;
 * - a row that older code writes is marked in the same commit.
 */
import { invariant } from '../../../base/errors.js';
import type { TransactionBuffer } from '../../transactions/buffer.js';
import type { StructureBucket } from '../../transactions/structures.js';
import type { TransactionEntry } from '../../transactions/types.js';
import type { CatalogCache } from '../catalog-cache.js';
import { parseIndexEntry, type TableCatalog, type TableLayout } from '../layout.js';
import { markRow } from '../marks.js';
import type { TableParts } from '../parts.js';

export type RowTtl = number | 'keep' | undefined;

/** A write that reaches the buffer once its call has made all checks. Without an entry it deletes. */
interface StagedWrite {
  readonly entry: TransactionEntry | undefined;
  readonly ttlMs: RowTtl;
}

/** An entry that is written after its row lives this much longer, because the client's clock may be ahead of the cluster's. */
const CLOCK_MARGIN_MS = 3_600_000;

export class WriteStage {
  readonly #bucket: StructureBucket;
  readonly #layout: TableLayout;
  readonly #catalogs: CatalogCache;
  readonly #buffer: TransactionBuffer;
  #staged: Map<string, StagedWrite> | undefined;

  constructor({ bucket, layout, catalogs }: TableParts, buffer: TransactionBuffer) {
    this.#bucket = bucket;
    this.#layout = layout;
    this.#catalogs = catalogs;
    this.#buffer = buffer;
  }

  async readCatalog(): Promise<TableCatalog> {
    return this.#catalogs.parse(this.#buffer, await this.#buffer.readShared(this.#layout.catalogKey));
  }

  /** Fetches the catalog in the same round trip. */
  async readRow(id: string): Promise<TransactionEntry | undefined> {
    const [row] = await Promise.all([this.read(this.#layout.rowPrefix + id), this.readCatalog()]);
    return row;
  }

  /** Returns the id in the entry of an index. */
  async readOwner(key: string): Promise<string | undefined> {
    const entry = await this.read(key);
    return entry && parseIndexEntry(entry.value);
  }

  /** Buffers the writes of `work` only if it succeeds. */
  async run(work: () => Promise<void>): Promise<void> {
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
        const markTtlMs = ttlMs === 'keep' ? this.computeEntryTtl(entry) : ttlMs;
        markRow(this.#buffer, layout, catalog, key.slice(layout.rowPrefix.length), markTtlMs);
      }
    }
  }

  write(key: string, value: Buffer | undefined, ttlMs?: RowTtl, expiresAt?: Date): void {
    invariant(this.#staged !== undefined, 'a write is staged until its checks have passed');
    this.#staged.set(key, { entry: value && { value, version: undefined, expiresAt }, ttlMs });
  }

  async read(key: string): Promise<TransactionEntry | undefined> {
    const staged = this.#staged?.get(key);
    return staged === undefined ? await this.#buffer.read(key) : staged.entry;
  }

  computeEntryTtl({ expiresAt }: TransactionEntry): number {
    return expiresAt === undefined
      ? 0
      : Math.max(0, expiresAt.getTime() - this.#bucket.clock.wallMs()) + CLOCK_MARGIN_MS;
  }
}
