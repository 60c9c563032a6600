/** Decides which bucket receives each database of the source, and which keys that bucket cannot hold. */
import { isNumberedDatabase } from '../../base/databases.js';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { RespError } from '../../client/transport/resp-reader.js';
import { listNames } from '../../types/dump/value-codec.js';
import { listChunks, type RdbKey } from '../rdb/values.js';
import type { Connection } from '../redis/connection.js';
import type { QuoinCluster } from '../redis/servers.js';

export interface Destination {
  /** The argument of SELECT. */
  readonly bucket: string;
  readonly name: string;
  /** Whether a transaction may span arbitrary keys of the bucket. */
  readonly hasTransactions: boolean;
  /** False for eventual buckets, which hold only strings. */
  readonly hasCollections: boolean;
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
      ...[...this.#quoin.buckets].filter(([id, name]) => isNumberedDatabase({ id, name })).map(([id]) => id),
    ];
  }

  /** Returns undefined if there is no bucket for the database. By default it is the one that SELECT gives for the same number. */
  async find(database: number, connection: Connection): Promise<Destination | undefined> {
    if (this.#found.has(database)) return this.#found.get(database);
    const bucket = this.#renamed.get(database) ?? String(database);
    const destination = await this.#probe(bucket, connection);
    if (destination === undefined && this.#renamed.has(database))
      throw new QuoinError('UNKNOWN_BUCKET', `there is no bucket '${bucket}'`);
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

  async #probe(bucket: string, connection: Connection): Promise<Destination | undefined> {
    try {
      const [, , , transaction, length] = await connection.retry(bucket, PROBE);
      return {
        bucket,
        name: this.#quoin.buckets.get(Number(bucket)) ?? bucket,
        hasTransactions: Array.isArray(transaction),
        hasCollections: !(length instanceof RespError && connection.toError(length).code === 'NOT_SUPPORTED'),
      };
    } catch (error) {
      if (!(error instanceof QuoinError)) throw error;
      if (error.code === 'UNKNOWN_BUCKET' || error.message.includes('DB index is out of range'))
        return undefined;
      throw error;
    }
  }
}

export function describeMissingBucket(database: number): string {
  return `of database ${database}, for which there is no bucket`;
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
