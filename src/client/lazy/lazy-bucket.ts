/** The handle of a `Quoin`'s bucket. It can be made before the store is open, and before a test store takes over. */
import { BucketHandle, type PreparableTable } from '../bucket/bucket-handle.js';
import { ResettableBucket } from '../bucket/resettable-bucket.js';
import type { DeclaredTables } from './declared-tables.js';
import type { LazyStore } from './lazy-store.js';
import { LazyTransport } from './lazy-transport.js';

export class LazyBucket extends ResettableBucket {
  readonly #current: () => LazyStore;
  readonly #tables: DeclaredTables;
  #last: { readonly lazy: LazyStore; readonly handle: BucketHandle } | undefined;

  constructor(name: string, current: () => LazyStore, tables: DeclaredTables) {
    super(new LazyTransport(name, current));
    this.#current = current;
    this.#tables = tables;
  }

  protected get bound(): BucketHandle {
    const lazy = this.#current();
    if (this.#last?.lazy !== lazy)
      this.#last = {
        lazy,
        handle: new BucketHandle(new LazyTransport(this.name, () => lazy), lazy.computations),
      };
    return this.#last.handle;
  }

  protected get resetting(): AbortSignal | undefined {
    const { source, closing } = this.#current();
    return source.isTestStore === true ? closing : undefined;
  }

  override noteTable(table: PreparableTable, version: number): void {
    this.#tables.add(this.name, table, version);
  }
}
