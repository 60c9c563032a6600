/** The tables that were declared through one `Quoin`, for its `prepare`. */
import { QuoinError } from '../../base/errors.js';
import type { PreparableTable } from '../bucket/bucket-handle.js';
import type { MigrationPreview, PrepareOptions } from '../tables/types.js';

export class DeclaredTables {
  readonly #defaultBucket: string;
  readonly #tables = new Map<string, { readonly table: PreparableTable; readonly version: number }>();

  constructor(defaultBucket: string) {
    this.#defaultBucket = defaultBucket;
  }

  /** Of several declarations of one table, the latest one with the highest version counts. */
  add(bucketName: string, table: PreparableTable, version: number): void {
    const name = bucketName === this.#defaultBucket ? table.name : `${bucketName}/${table.name}`;
    if (version >= (this.#tables.get(name)?.version ?? -1)) this.#tables.set(name, { table, version });
  }

  /** Prepares the tables in the order of their declarations, until one fails. */
  async prepare(options: PrepareOptions | undefined): Promise<Record<string, MigrationPreview> | undefined> {
    // A deploy would otherwise go on as if its tables had been migrated.
    if (this.#tables.size === 0)
      throw new QuoinError('WRONG_ARGUMENTS', 'prepare has nothing to migrate: no table is declared', {
        remedy: 'Import the modules that call db.table first.',
      });
    const previews: [string, MigrationPreview][] = [];
    for (const [name, { table }] of [...this.#tables]) {
      const preview = await table.prepare(options);
      if (preview !== undefined) previews.push([name, preview]);
    }
    return previews.length === 0 ? undefined : Object.fromEntries(previews);
  }
}
