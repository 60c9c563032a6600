/** Finds the databases in which a source has keys. INFO is only a hint, because a proxy may drop or shorten its keyspace section. */
import { QuoinError } from '../../base/errors.js';
import type { KeyReader } from '../redis/key-reader.js';
import type { RedisServer } from '../redis/servers.js';
import type { ImportJob } from './job.js';

/** A proxy may accept every number. */
const MAX_PROBED_DATABASES = 1024;
/** No Redis has this database. */
const IMPOSSIBLE_DATABASE = 2 ** 31 - 1;
const NO_SUCH_DATABASE = /DB index|SELECT is not allowed|unknown command/i;

async function hasKeys(reader: KeyReader, database: number): Promise<boolean> {
  for await (const keys of reader.scan(String(database))) if (keys.length > 0) return true;
  return false;
}

/** Returns the error if the database cannot be selected. It is not retried, because some proxies close the connection instead. */
async function checkSelect({ connection }: KeyReader, database: number): Promise<QuoinError | undefined> {
  try {
    await connection.send(String(database), []);
    return undefined;
  } catch (error) {
    if (!(error instanceof QuoinError)) throw error;
    return error;
  }
}

/** Returns whether the source accepts every number, and so may show the keys of database 0 under each. */
async function ignoresSelect(reader: KeyReader, listed: readonly number[]): Promise<boolean> {
  if ((await checkSelect(reader, IMPOSSIBLE_DATABASE)) !== undefined) return false;
  return listed.includes(0) || (await hasKeys(reader, IMPOSSIBLE_DATABASE).catch(() => false));
}

/** Looks into the databases that INFO has not listed, up to the first one that does not exist. */
async function probeDatabases(
  job: ImportJob,
  reader: KeyReader,
  listed: readonly number[],
): Promise<number[]> {
  const found = new Set(listed);
  const { address } = reader.connection;
  for (let database = 0; database < MAX_PROBED_DATABASES; database++) {
    const error = database === 0 ? undefined : await checkSelect(reader, database);
    if (error === undefined) {
      if (!found.has(database) && (await hasKeys(reader, database))) found.add(database);
    } else if (NO_SUCH_DATABASE.test(error.message)) return [...found];
    // INFO may be right as long as no key contradicts it.
    else if (found.size === listed.length && listed.includes(0)) return [...found];
    else if (found.size === listed.length && !error.retriable) {
      job.warn(`cannot confirm that the databases from ${database} on are empty: ${error.message}`);
      return [...found];
    } else
      throw new QuoinError(
        error.code,
        `INFO may not list all databases, and database ${database} cannot be read: ${error.message}`,
        {
          cause: error,
          remedy: `Name one database in the URL, as in redis://${address}/0.`,
        },
      );
  }
  job.warn(`cannot confirm that the databases from ${MAX_PROBED_DATABASES} on are empty`);
  return [...found];
}

/** Returns the selected databases in which a master has keys. */
export async function listSourceDatabases(
  job: ImportJob,
  source: RedisServer,
  reader: KeyReader,
): Promise<number[]> {
  const { only } = job.destinations;
  if (only === undefined) {
    const listed = await reader.listDatabases();
    const isCredible = source.isQuoin ? listed.length > 0 : source.isCluster && listed.includes(0);
    if (isCredible) return listed;
    if (await ignoresSelect(reader, listed)) return [...new Set([0, ...listed])];
    return await probeDatabases(job, reader, listed);
  }
  // A user that is given one database may lack the right to INFO.
  for (const database of await reader.listDatabases().catch(() => []))
    if (database !== only) job.warn(`database ${database} has keys, but the URL selects database ${only}`);
  return [only];
}
