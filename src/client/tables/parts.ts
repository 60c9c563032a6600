/** What the readers and writers of one table handle share. */
import type { StructureBucket } from '../transactions/structures.js';
import type { CatalogCache } from './catalog-cache.js';
import type { RowCounter } from './count.js';
import type { StaleRowGuard } from './indexes/stale-rows.js';
import type { TableLayout } from './layout.js';
import type { BoundTypeChecker } from './lookups/bound-types.js';
import type { MissResolver } from './lookups/misses.js';
import type { RowFormat } from './row-format.js';

export interface TableParts {
  readonly bucket: StructureBucket;
  readonly layout: TableLayout;
  readonly format: RowFormat;
  readonly counter: RowCounter;
  readonly catalogs: CatalogCache;
  readonly boundTypes: BoundTypeChecker;
  readonly misses: MissResolver;
  readonly staleRows: StaleRowGuard;
}

/** Reads outside a transaction, and past any near cache. */
export async function readStoredCatalog(
  { bucket, layout }: TableParts,
  signal: AbortSignal | undefined,
): Promise<Buffer | undefined> {
  return (await bucket.transport.call('getEntry', layout.catalogKey, {}, signal))?.value;
}
