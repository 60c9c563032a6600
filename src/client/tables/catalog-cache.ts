/**
 * Remembers the catalog that a table's last write has seen, so that the next one neither fetches nor parses it.
 *
 * Invariant: a remembered catalog reaches a transaction only as an assumption, whose version the commit checks.
 */
import type { Entry } from '../bucket/bucket.js';
import type { TransactionBuffer } from '../transactions/buffer.js';
import type { TransactionEntry } from '../transactions/types.js';
import type { TableCatalog, TableLayout } from './layout.js';

export class CatalogCache {
  readonly #layout: TableLayout;
  /** A table outlives the reset of a test store, after which the same version means something else. */
  #last:
    | { readonly storeIdentity: object; readonly entry: Entry; readonly catalog: TableCatalog }
    | undefined;

  constructor(layout: TableLayout) {
    this.#layout = layout;
  }

  assume(buffer: TransactionBuffer): void {
    if (buffer.isFirstRun && this.#last?.storeIdentity === buffer.source.storeIdentity)
      buffer.assume(this.#layout.catalogKey, this.#last.entry);
  }

  /** Parses what a transaction has read, and remembers it unless that is the transaction's own write. */
  parse({ source }: TransactionBuffer, stored: TransactionEntry | undefined): TableCatalog {
    if (this.#last !== undefined && this.#last.entry.value === stored?.value) return this.#last.catalog;
    this.#last = undefined;
    const catalog = this.#layout.parseCatalog(stored?.value);
    if (stored?.version !== undefined)
      this.#last = {
        storeIdentity: source.storeIdentity,
        entry: { ...stored, version: stored.version },
        catalog,
      };
    return catalog;
  }
}
