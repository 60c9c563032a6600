/**
 * The buckets that `--follow` keeps equal to the source. They are emptied before each full copy, so a bucket is claimed only if
 * that destroys nothing of the user's: it has no keys that the source lacks, `--replace` was given, or an earlier run has filled
 * it.
 *
 * A file in the user's state directory remembers the earlier run. Once that run was stopped cleanly, the application may have
 * begun to write to the bucket, so the file counts only while the bucket has as many keys as it had then.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { asList, asObject, type JsonObject } from '../../base/encoding/json-values.js';
import { asError, QuoinError } from '../../base/errors.js';
import { KeyReader, quoteKey } from '../redis/key-reader.js';
import type { RedisServer } from '../redis/servers.js';
import { findExtraKeys } from './comparison.js';
import type { Destination } from './destinations.js';
import type { ImportJob } from './job.js';

function findStateFile({ io, quoin }: ImportJob, source: RedisServer): string | undefined {
  const { XDG_STATE_HOME, HOME } = io.environment;
  const directory = XDG_STATE_HOME || (HOME && join(HOME, '.local', 'state'));
  if (!directory || quoin.clusterId === undefined) return undefined;
  const id = createHash('sha256').update(`${quoin.clusterId} ${source.address}`).digest('hex').slice(0, 32);
  return join(directory, 'quoin', `import-${id}.json`);
}

function readState(path: string | undefined): JsonObject[] {
  try {
    return path === undefined ? [] : asList(JSON.parse(readFileSync(path, 'utf8'))).map(asObject);
  } catch {
    // Without a readable file no bucket counts as filled by an import.
    return [];
  }
}

export class MirroredBuckets {
  /** The claimed buckets by the source's database. They stay claimed from one full copy to the next. */
  readonly claimed: Map<number, Destination>;
  readonly #job: ImportJob;
  readonly #source: RedisServer;
  readonly #quoin: KeyReader;
  readonly #stateFile: string | undefined;
  readonly #earlier: readonly JsonObject[];

  constructor(job: ImportJob, source: RedisServer, claimed: Map<number, Destination>) {
    this.claimed = claimed;
    this.#job = job;
    this.#source = source;
    this.#quoin = new KeyReader(job.connections.open(job.quoin));
    this.#stateFile = findStateFile(job, source);
    this.#earlier = readState(this.#stateFile);
  }

  /**
   * Claims the buckets of these databases and of the earlier run, and empties all claimed buckets. Nothing changes if one cannot
   * be claimed. `mayHaveLostData` is for an empty source that may have restarted. A replica would drop its data, but that may be
   * the only copy.
   */
  async reset(databases: Iterable<number>, mayHaveLostData = false): Promise<void> {
    const { destinations } = this.#job;
    const { connection } = this.#quoin;
    // The masters of a cluster share database 0, and their followers must not claim it at the same time.
    const wanted = new Set([...databases, ...(this.#source.isCluster ? [0] : [])]);
    for (const database of new Set([...wanted, ...this.#earlier.map((entry) => Number(entry.database))])) {
      const destination = destinations.includes(database)
        ? await destinations.find(database, connection)
        : undefined;
      if (destination === undefined || this.claimed.has(database)) continue;
      if (!(await this.#wasImported(database, destination))) {
        if (!wanted.has(database)) continue;
        await this.#checkReplaceable(database, destination);
      }
      this.claimed.set(database, destination);
    }
    for (const destination of mayHaveLostData ? this.claimed.values() : [])
      if ((await this.#countKeys(destination)) > 0)
        throw new QuoinError(
          'BUCKET_NOT_EMPTY',
          'the source is empty, as if it had restarted without its data, so Quoin keeps its copy',
          {
            remedy: 'To follow the empty source, run the import again with --replace.',
          },
        );
    this.#save();
    for (const { bucket } of this.claimed.values()) await connection.call(bucket, 'FLUSHDB');
  }

  /** Returns the bucket of a database, and claims it when the source first writes to it. Returns undefined if there is none. */
  async claim(database: number): Promise<Destination | undefined> {
    const { connection } = this.#quoin;
    const destination =
      this.claimed.get(database) ?? (await this.#job.destinations.find(database, connection));
    if (destination === undefined || this.claimed.has(database)) return destination;
    await this.#checkReplaceable(database, destination);
    this.claimed.set(database, destination);
    this.#save();
    await connection.call(destination.bucket, 'FLUSHDB');
    return destination;
  }

  /** Records that the import was stopped cleanly, with the number of keys in each bucket. */
  async finish(): Promise<void> {
    const sizes = new Map<number, number>();
    for (const [database, destination] of this.claimed)
      sizes.set(database, await this.#countKeys(destination));
    this.#save(sizes);
  }

  async #countKeys({ bucket }: Destination): Promise<number> {
    return Number(await this.#quoin.connection.call(bucket, 'DBSIZE'));
  }

  async #wasImported(database: number, destination: Destination): Promise<boolean> {
    const entry = this.#earlier.find((one) => one.database === database && one.bucket === destination.name);
    return (
      entry !== undefined && (entry.keys === undefined || entry.keys === (await this.#countKeys(destination)))
    );
  }

  async #checkReplaceable(database: number, destination: Destination): Promise<void> {
    if (this.#job.replaces) return;
    const masters = this.#source
      .connect(this.#job.connections)
      .map((connection) => new KeyReader(connection));
    for await (const [key] of findExtraKeys(this.#quoin, destination, {
      source: this.#source,
      masters,
      database,
    }))
      if (key !== undefined)
        throw new QuoinError(
          'BUCKET_NOT_EMPTY',
          `the bucket ${destination.name} has keys that the source lacks, such as ${quoteKey(key)}`,
          {
            remedy: `--follow makes a bucket equal to the source. Remove those keys with --replace, or name another bucket with --bucket ${database}=NAME.`,
          },
        );
    for (const { connection } of masters) connection.close();
  }

  #save(sizes?: ReadonlyMap<number, number>): void {
    const path = this.#stateFile;
    if (path === undefined) return;
    const entries = [...this.claimed].map(([database, { name }]) => ({
      database,
      bucket: name,
      keys: sizes?.get(database),
    }));
    const others = this.#earlier.filter(({ database }) => !this.claimed.has(Number(database)));
    try {
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, JSON.stringify([...others, ...entries]));
    } catch (error) {
      this.#job.warn(
        `a later run may need --replace, because this one cannot be remembered: ${asError(error).message}`,
      );
    }
  }
}
