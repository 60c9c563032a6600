/**
 * Decides whether an import may write to its buckets. Every kind of source passes through here before each full copy.
 *
 * Invariants:
 * - No bucket is changed before all of them have passed the checks.
 * - Only `--replace` removes the keys of other clients, and only `--overwrite` changes them. Both count only at the start of a run.
 * - A copy is not overwritten from a source that may have lost some of its writes.
 */
import { asError, invariant, QuoinError } from '../../base/errors.js';
import { formatKeyCount } from '../backup/progress.js';
import type { Connection } from '../redis/connection.js';
import { KeyReader, quoteKey } from '../redis/key-reader.js';
import { KeyWriter } from '../redis/key-writer.js';
import { isStagingKey } from '../redis/staging-keys.js';
import { checkCapacity, checkRetention, checkWritable, type KeySummary } from '../redis/target-checks.js';
import { type DifferingKey, LiveComparison } from './comparison.js';
import { type Destination, ignoreMissingBucket } from './destinations.js';
import type { ExpiringKeys } from './expiring-keys.js';
import type { CopyResult, ImportJob, PreparedCopy } from './job.js';
import { KeyFilter } from './key-filter.js';
import type { SourceHistory } from './source-history.js';
import { TargetBucket } from './target-bucket.js';
import { WriteRecord } from './write-record.js';

const NOTHING_WRITTEN = 'the import leaves it as it is';

/** The state of one full copy and of the following that comes after it. */
interface CopyRound {
  readonly job: ImportJob;
  readonly copy: PreparedCopy;
  /** A file has neither a history nor a comparison. */
  readonly history: SourceHistory | undefined;
  readonly comparison: LiveComparison | undefined;
  readonly connection: Connection;
  /** The names of the source's keys by database, read on demand. */
  readonly names: Map<number, KeyFilter>;
}

/** How a bucket is prepared: `acquire` is for foreign keys that are equal to the source's. */
type Preparation = 'start' | 'flush' | 'continue' | 'acquire';

export class ImportTargets {
  /** The buckets by the source's database. They stay claimed from one full copy to the next. */
  readonly claimed = new Map<number, TargetBucket>();
  readonly #opened = new Map<number, TargetBucket>();
  readonly #sourceId: string;
  #isFirstCopy = true;
  #current: CopyRound | undefined;

  private constructor(sourceId: string) {
    this.#sourceId = sourceId;
  }

  /** `sourceId` is the same for each run with the same source. */
  static async use<Result>(
    job: ImportJob,
    sourceId: string,
    use: (targets: ImportTargets) => Promise<Result>,
  ): Promise<Result> {
    const targets = new ImportTargets(sourceId);
    try {
      return await use(targets);
    } finally {
      for (const { record } of targets.#opened.values())
        await record
          .close()
          .catch((error: unknown) => job.warn(`a later run may need --replace: ${asError(error).message}`));
    }
  }

  get #round(): CopyRound {
    invariant(this.#current !== undefined, 'a full copy precedes all other writes');
    return this.#current;
  }

  /** Checks all buckets, and writes a full copy. An import that follows then removes its own keys that the source no longer has. */
  async writeCopy(
    job: ImportJob,
    copy: PreparedCopy,
    history?: SourceHistory,
    expiring?: ExpiringKeys,
  ): Promise<CopyResult> {
    const connection = job.connections.open(job.quoin);
    const comparison = history && new LiveComparison(job, history.server);
    this.#current = { job, copy, history, comparison, connection, names: new Map() };
    const plan = new Map<TargetBucket, Preparation>();
    for (const database of await this.#listDatabases()) {
      const bucket = await this.#open(database);
      if (bucket !== undefined) plan.set(bucket, await this.#check(bucket));
    }
    await this.#confirmSource();
    for (const [bucket, preparation] of plan) await this.#prepare(bucket, preparation);
    this.#isFirstCopy = false;
    const result = await copy.write(this.createWriter(connection), expiring);
    await this.#confirmSource();
    if (job.follows) for (const bucket of plan.keys()) await bucket.removeKeys(connection, 'outdated');
    return result;
  }

  /** Returns the bucket of a database, and claims it when the source first writes to it. Returns undefined if there is none. */
  async claim(database: number): Promise<TargetBucket | undefined> {
    const bucket = await this.#open(database);
    if (bucket === undefined || this.claimed.has(database)) return bucket;
    await this.#prepare(bucket, await this.#check(bucket));
    await bucket.removeKeys(this.#round.connection, 'outdated');
    return bucket;
  }

  /** Returns a writer for the claimed buckets. */
  createWriter(connection: Connection): KeyWriter {
    const mayReplaceAtomically = async (selected: string, stagingKey?: Buffer): Promise<boolean> => {
      if (await this.#findClaimed(selected).mayReplaceAtomically(connection, stagingKey)) return true;
      this.#round.job.warn(
        `readers of the bucket ${selected} may see a part of a collection, because the user lacks the right to MULTI, RENAME or a staging key`,
      );
      return false;
    };
    return new KeyWriter(
      {
        toError: (reply) => connection.toError(reply),
        retry: async (selected, commands) => {
          await this.#confirmSource();
          const writes = commands.map((argv) => ({
            argv,
            keys: argv.slice(1, argv[0] === 'RENAME' ? 3 : 2).filter((key) => Buffer.isBuffer(key)),
          }));
          return await this.#findClaimed(selected).write(connection, 'retry', commands, writes);
        },
      },
      { mayReplaceAtomically },
    );
  }

  #findClaimed(name: string): TargetBucket {
    const bucket = [...this.claimed.values()].find(({ destination }) => destination.name === name);
    invariant(bucket !== undefined, 'only claimed buckets are written');
    return bucket;
  }

  /** Throws if another client has written to one of the buckets. */
  async checkUnchanged(buckets: Iterable<TargetBucket>, outcome: string): Promise<void> {
    for (const bucket of buckets)
      for await (const [key] of bucket.listForeignKeys(this.#round.connection))
        if (key !== undefined) throw bucket.toForeignError(key, outcome);
  }

  /** What SCAN has read counts only if the source has not restarted meanwhile. */
  async #confirmSource(): Promise<void> {
    const { copy, history } = this.#round;
    if (!copy.isSnapshot) await history?.confirm();
  }

  #toRecordId(database: number): string {
    return JSON.stringify([this.#sourceId, database, this.#round.job.destinations.findName(database)]);
  }

  /** Returns the databases that have keys, and the empty ones whose buckets have keys that must go. */
  async #listDatabases(): Promise<Set<number>> {
    const { job, copy, history, connection } = this.#round;
    const { destinations } = job;
    const databases = new Set([...copy.databases.keys(), ...this.claimed.keys()]);
    // A Redis Cluster has only database 0, which the followers of its masters must not claim at the same time.
    if (history?.server.isCluster === true) return databases.add(0);
    if (!this.#isFirstCopy || !(job.replaces || job.follows)) return databases;
    const defaults = destinations.listDefaults();
    for (const database of new Set([...defaults, ...job.quoin.buckets.keys()])) {
      const name = destinations.findName(database);
      if (
        !destinations.includes(database) ||
        [...databases].some((other) => destinations.findName(other) === name)
      )
        continue;
      const wasImported = WriteRecord.exists(job, this.#toRecordId(database));
      if (!wasImported && !defaults.includes(database)) continue;
      const count = await new KeyReader(connection).countPermittedKeys(name).catch(ignoreMissingBucket);
      if (count === undefined || count === 0) continue;
      if (job.replaces) job.warn(`database ${database} is empty, so --replace empties the bucket ${name}`);
      if (job.replaces || wasImported) databases.add(database);
      else
        job.warn(`database ${database} is empty, but the bucket ${name} keeps its ${formatKeyCount(count)}`);
    }
    return databases;
  }

  async #open(database: number): Promise<TargetBucket | undefined> {
    if (this.#opened.has(database)) return this.#opened.get(database);
    const { job, connection } = this.#round;
    const destination = await job.destinations.find(database, connection);
    if (destination === undefined) return undefined;
    const bucket = new TargetBucket(
      database,
      destination,
      WriteRecord.open(job, this.#toRecordId(database)),
      job,
    );
    this.#opened.set(database, bucket);
    return bucket;
  }

  async #check(bucket: TargetBucket): Promise<Preparation> {
    const { job, copy, connection } = this.#round;
    const { database, destination } = bucket;
    const summary = copy.databases.get(database);
    const flushes = job.replaces && this.#isFirstCopy;
    checkBucketSettings(job, destination, summary);
    await checkWritable(connection, destination.name, {
      summary,
      flushes,
      listKeys: () => copy.listKeys(database),
    });
    if (flushes) return 'flush';
    const count = Number(await connection.call(destination.name, 'DBSIZE'));
    if (count === 0 && !this.claimed.has(database)) return 'start';
    if (job.follows) {
      let hasForeignKeys = false;
      for await (const keys of bucket.listForeignKeys(connection)) {
        hasForeignKeys ||= keys.length > 0;
        await this.#checkForeignKeys(bucket, keys);
      }
      await this.#checkSourceLoss(bucket);
      return hasForeignKeys ? 'acquire' : 'continue';
    }
    if (!job.overwrites) {
      await this.#checkMerge(bucket, count);
      await this.#checkSourceLoss(bucket);
    }
    job.warn(
      `the bucket ${destination.name} already has ${formatKeyCount(count)}; keys that the source lacks stay, unless you add --replace`,
    );
    return 'continue';
  }

  /** A single copy leaves other keys alone, so only the foreign keys that the source has too must be equal. */
  async #checkMerge(bucket: TargetBucket, keyCount: number): Promise<void> {
    const { copy, connection } = this.#round;
    const names = await this.#readNames(bucket.database);
    const shared = KeyFilter.forKeys(keyCount);
    let hasSharedKeys = false;
    for await (const page of bucket.listForeignKeys(connection)) {
      const keys = page.filter((key) => names.has(key));
      if (keys.length === 0) continue;
      hasSharedKeys = true;
      await bucket.accept(connection, keys, keyCount);
      if (copy.listChangedKeys === undefined) await this.#checkForeignKeys(bucket, keys);
      else for (const key of keys) shared.add(key);
    }
    if (!hasSharedKeys) return;
    const changed = copy.listChangedKeys?.(bucket.database, bucket.destination, (name) => shared.has(name));
    // The filter lets a few other names pass, and a shared key may have expired by now.
    for await (const key of changed ?? [])
      if (await bucket.isForeign(connection, key)) throw bucket.toForeignError(key, NOTHING_WRITTEN);
  }

  async #prepare(bucket: TargetBucket, preparation: Preparation): Promise<void> {
    const { history, connection } = this.#round;
    await bucket.begin(history?.positions ?? [], preparation === 'start' || preparation === 'flush');
    if (preparation === 'flush') await connection.call(bucket.destination.name, 'FLUSHDB');
    if (preparation === 'acquire')
      for await (const keys of bucket.listForeignKeys(connection))
        if (keys.length > 0)
          await bucket.acquire(connection, keys, () => this.#checkForeignKeys(bucket, keys));
    // An interrupted run may have left a part of a collection.
    await bucket.removeKeys(connection, 'staging');
    this.claimed.set(bucket.database, bucket);
  }

  async #checkForeignKeys(bucket: TargetBucket, keys: readonly Buffer[]): Promise<void> {
    const affected = await this.#findAffectedKey(bucket.database, keys);
    if (affected !== undefined)
      throw bucket.toForeignError(affected.key, NOTHING_WRITTEN, affected.difference === 'extra');
  }

  /** A source that cannot prove that it has all earlier writes is accepted only if the copy loses nothing by it. */
  async #checkSourceLoss({ database, destination, record }: TargetBucket): Promise<void> {
    const { job, copy, history, connection } = this.#round;
    const isEmpty = [...copy.databases.values()].every(({ keyCount }) => keyCount === 0);
    const mayBeStale = history?.findStaleCandidates(record.header?.positions ?? [], isEmpty);
    if (mayBeStale === undefined) return;
    const names = await this.#readNames(database);
    for await (const page of new KeyReader(connection).scan(destination.name)) {
      const keys = page.filter((key) => mayBeStale(key) && !isStagingKey(key));
      const missing = job.follows ? keys.find((key) => !names.has(key)) : undefined;
      const key = missing ?? (await this.#findAffectedKey(database, keys))?.key;
      if (key === undefined) continue;
      const finding = isEmpty
        ? 'is empty'
        : `${missing ? 'lacks' : 'has another value for'} ${quoteKey(key)}`;
      throw new QuoinError(
        'BUCKET_NOT_EMPTY',
        `the source ${finding} and has a new replication history, as if it had restarted without its data or lost writes in a failover, so Quoin keeps its copy in ${destination.name}`,
        {
          remedy:
            'If the source has lost data, get it back with quoin export. To discard the copy, run the import again with --replace.',
        },
      );
    }
  }

  /** Returns one of these keys that the import would delete, or change without `--overwrite`. */
  async #findAffectedKey(database: number, keys: readonly Buffer[]): Promise<DifferingKey | undefined> {
    if (keys.length === 0) return undefined;
    const { job, comparison } = this.#round;
    invariant(comparison !== undefined, 'a file is compared as a whole');
    const names = job.follows ? undefined : await this.#readNames(database);
    const written = keys.filter((key) => !isStagingKey(key) && (names?.has(key) ?? true));
    const overwrites = job.overwrites && this.#isFirstCopy;
    // A single copy deletes nothing, but its snapshot may have a key that the source has lost since.
    const keepsExtraKeys = !job.follows && !this.#round.copy.isSnapshot;
    return (await comparison.compare(database, written)).find(({ difference }) =>
      difference === 'extra' ? !keepsExtraKeys : !overwrites,
    );
  }

  async #readNames(database: number): Promise<KeyFilter> {
    const { copy, names } = this.#round;
    let filter = names.get(database);
    if (filter !== undefined) return filter;
    filter = KeyFilter.forKeys(copy.databases.get(database)?.keyCount ?? 0);
    for await (const keys of copy.listKeys(database)) for (const key of keys) filter.add(key);
    names.set(database, filter);
    return filter;
  }
}

function checkBucketSettings(
  { quoin, follows, warn }: ImportJob,
  destination: Destination,
  summary: KeySummary | undefined,
): void {
  const { name, settings, hasTransactions } = destination;
  if (settings === undefined)
    warn(`the user may not run INFO, so a default TTL or eviction of the bucket ${name} goes unnoticed`);
  if (settings === undefined || (summary === undefined && !follows)) return;
  checkRetention(settings, follows || summary?.hasPersistentKeys === true);
  // The limit applies to each node.
  const capacityBytes = settings.maxMemoryBytes * (hasTransactions ? 1 : quoin.seeds.length);
  checkCapacity(`the bucket ${name}`, summary?.minMemoryBytes ?? 0, capacityBytes || undefined);
}
