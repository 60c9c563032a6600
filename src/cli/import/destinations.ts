/** Decides which bucket receives each database of the source, and which keys that bucket cannot hold. */
import { formatDatabaseName, isNumberedDatabase } from '../../base/databases.js';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { RespError } from '../../client/transport/resp-reader.js';
import { listNames } from '../../types/dump/value-codec.js';
import { listChunks, type RdbKey } from '../rdb/values.js';
import type { Connection } from '../redis/connection.js';
import type { ListedBucket, QuoinCluster } from '../redis/servers.js';

export interface Destination {
  readonly name: string;
  /** Whether a transaction may span arbitrary keys of the bucket. */
  readonly hasTransactions: boolean;
  /** Whether the user has the right to MULTI. */
  readonly allowsMulti: boolean;
  /** False for eventual buckets, which hold only strings. */
  readonly hasCollections: boolean;
  /** The value is undefined if the user may not run INFO. */
  readonly settings: ListedBucket | undefined;
}

/** Tests whether a bucket supports cross-slot transactions (the two keys are in different slots) and collections. */
const PROBE = [['MULTI'], ['EXISTS', 'a'], ['EXISTS', 'b'], ['EXEC'], ['LLEN', 'a']];

export class Destinations {
  /** The one database to import, or undefined for all. */
  readonly only: number | undefined;
  readonly #quoin: QuoinCluster;
  readonly #renamed = new Map<number, string>();
  readonly #found = new Map<number, Destination | undefined>();

  /** `choices` are the values of `--bucket`: DATABASE=NAME, or the NAME for the database of the URL. */
  constructor(quoin: QuoinCluster, choices: readonly string[], only: number | undefined) {
    this.only = only;
    this.#quoin = quoin;
    for (const choice of choices) {
      const [, database = only ?? 0, name] = /^(?:(\d{1,9})=)?([^=]+)$/.exec(choice) ?? [];
      if (name === undefined || this.#renamed.has(Number(database)))
        throw new QuoinError(
          'USAGE',
          `--bucket ${choice}: write DATABASE=NAME, such as 3=sessions, once for each database`,
        );
      this.#renamed.set(Number(database), name);
    }
    if (quoin.typedBucket !== undefined && !this.#renamed.has(only ?? 0))
      this.#renamed.set(only ?? 0, quoin.typedBucket);
  }

  includes(database: number): boolean {
    return this.only === undefined || database === this.only;
  }

  /**
   * Returns the databases that map to a bucket regardless of the source's content: those that the user chose, or else the
   * cluster's numbered databases.
   */
  listDefaults(): number[] {
    if (this.only !== undefined) return [this.only];
    if (this.#renamed.size > 0) return [...this.#renamed.keys()];
    return [
      0,
      ...[...this.#quoin.buckets]
        .filter(([id, { name }]) => isNumberedDatabase({ id, name }))
        .map(([id]) => id),
    ];
  }

  /** Returns the name of a database's bucket. If there is none, SELECT rejects the result. */
  findName(database: number): string {
    const bucket = this.#renamed.get(database) ?? String(database);
    if (!/^\d+$/.test(bucket)) return bucket;
    const { buckets } = this.#quoin;
    return buckets.size === 0
      ? formatDatabaseName(Number(bucket))
      : (buckets.get(Number(bucket))?.name ?? bucket);
  }

  /** Returns undefined if there is no bucket for the database. By default it is the one that SELECT gives for the same number. */
  async find(database: number, connection: Connection): Promise<Destination | undefined> {
    if (this.#found.has(database)) return this.#found.get(database);
    const destination = await this.#probe(database, connection);
    if (destination === undefined && this.#renamed.has(database))
      throw new QuoinError('UNKNOWN_BUCKET', `there is no bucket '${this.#renamed.get(database)}'`);
    const [other] =
      [...this.#found].find(
        ([key, found]) => key !== database && found && found.name === destination?.name,
      ) ?? [];
    if (other !== undefined)
      throw new QuoinError(
        'USAGE',
        `the databases ${other} and ${database} would both go into the bucket ${destination?.name}`,
        {
          remedy: 'Give each of them a bucket of its own with --bucket DATABASE=NAME.',
        },
      );
    this.#found.set(database, destination);
    return destination;
  }

  async #probe(database: number, connection: Connection): Promise<Destination | undefined> {
    const name = this.findName(database);
    try {
      const [multi, , , transaction, length] = await connection.retry(name, PROBE);
      // Unlike the probe, DBSIZE needs no right to particular keys.
      await connection.call(name, 'DBSIZE');
      return {
        name,
        settings: [...this.#quoin.buckets.values()].find((listed) => listed.name === name),
        allowsMulti: !(multi instanceof RespError),
        hasTransactions: Array.isArray(transaction),
        hasCollections: !(length instanceof RespError && connection.toError(length).code === 'NOT_SUPPORTED'),
      };
    } catch (error) {
      if (!(error instanceof QuoinError) || error.code !== 'NOT_PERMITTED') return ignoreMissingBucket(error);
      throw new QuoinError(
        error.code,
        `database ${database} goes into the bucket ${name}: ${error.message}`,
        {
          remedy: `Give the user the right, or name another bucket with --bucket ${database}=NAME.`,
        },
      );
    }
  }
}

export function ignoreMissingBucket(error: unknown): undefined {
  if (error instanceof QuoinError && error.code === 'UNKNOWN_BUCKET') return undefined;
  throw error;
}

/** Returns why a bucket cannot hold a key with this name and type, in words that complete "3 keys …". */
export function checkKeyType(key: Buffer, isString: boolean, destination: Destination): string | undefined {
  if (key.length > LIMITS.maxKeyBytes) return `with a name of more than ${LIMITS.maxKeyBytes} bytes`;
  if (isString || destination.hasCollections) return undefined;
  return `with collections, which the eventual bucket ${destination.name} cannot hold`;
}

/** Like `checkKeyType`, but also checks the value. This consumes the chunks of a chunked value. */
export function checkImportableKey({ key, value }: RdbKey, destination: Destination): string | undefined {
  if (value.type === 'unsupported') return `with ${value.reason}`;
  for (const chunk of listChunks(value))
    if (listNames(chunk).some(({ length }) => length > LIMITS.maxKeyBytes))
      return `with a field or member of more than ${LIMITS.maxKeyBytes} bytes`;
  return checkKeyType(key, value.type === 'string', destination);
}
