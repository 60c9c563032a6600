/** Redis's numbered databases as buckets: `default` is database 0, and `db7` with the id 7 is database 7 (`cluster.databases`). */

/** The number of databases of a Redis with its default configuration. */
export const REDIS_DATABASES = 16;

export function formatDatabaseName(index: number): string {
  return index === 0 ? 'default' : `db${index}`;
}

/** Returns whether a bucket is a database other than 0 whose name and id agree. */
export function isNumberedDatabase({ id, name }: { readonly id: number; readonly name: string }): boolean {
  return id > 0 && name === formatDatabaseName(id);
}
