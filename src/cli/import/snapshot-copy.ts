/** Imports RDB files in two passes. The first one reads and checks all of them, so nothing is written from a file that is damaged. */

import { setImmediate as nextTick } from 'node:timers/promises';
import { hasExpired } from '../backup/collections.js';
import { TransferProgress } from '../backup/progress.js';
import type { RdbInput } from '../rdb/cursor.js';
import { RdbFileReader } from '../rdb/file-reader.js';
import type { RdbKey } from '../rdb/values.js';
import { type ComparedDatabase, compareFile } from '../redis/file-comparison.js';
import { KeyReader } from '../redis/key-reader.js';
import type { KeyWriter } from '../redis/key-writer.js';
import { UnsupportedKeys } from '../redis/report.js';
import { KeySummary } from '../redis/target-checks.js';
import { checkImportableKey, type Destination } from './destinations.js';
import type { ExpiringKeys } from './expiring-keys.js';
import { CopyResult, type ImportJob, type PreparedCopy } from './job.js';

export interface Snapshot {
  readonly name: string;
  readonly input: RdbInput;
}

/** The import yields to the event loop after this many keys, so that signals, progress and replication links are served. */
const KEYS_PER_TICK = 2048;

type Visit = (
  key: RdbKey,
  database: number,
  destination: Destination | undefined,
) => Promise<void> | undefined;

/** Visits the keys of the selected databases, and shows the progress. Returns the reader, which has reached the end. */
export async function visitKeys(
  job: ImportJob,
  { name, input }: Snapshot,
  verb: string,
  visit: Visit,
): Promise<RdbFileReader> {
  const reader = new RdbFileReader(input, name);
  const connection = job.connections.open(job.quoin);
  const amounts = new TransferProgress(job.io, job.isQuiet, verb);
  let database: number | undefined;
  let destination: Destination | undefined;
  try {
    for (const key of reader.keys()) {
      const isSelected = job.destinations.includes(reader.database);
      if (reader.database !== database) {
        database = reader.database;
        if (isSelected) destination = await job.destinations.find(database, connection);
        else job.warn(`database ${database} has keys, but the URL selects database ${job.destinations.only}`);
      }
      const visited = isSelected ? visit(key, database, destination) : undefined;
      if (visited !== undefined) await visited;
      if (++amounts.keys % KEYS_PER_TICK !== 0 && key.value.type !== 'chunked') continue;
      amounts.sizeBytes = reader.doneShare * input.sizeBytes;
      amounts.show(reader.doneShare);
      await nextTick();
      job.connections.policy.signal.throwIfAborted();
    }
    return reader;
  } catch (error) {
    throw reader.explain(error);
  } finally {
    amounts.end();
    connection.close();
  }
}

/** The result of the first pass. */
export class SnapshotCopy implements PreparedCopy {
  readonly databases = new Map<number, KeySummary>();
  readonly isSnapshot = true;
  /** The number of keys that the snapshots have in the selected databases. */
  keyCount = 0;
  /** For each snapshot, the database that is selected at the start of the replication stream that follows it. */
  readonly streamDatabases: number[] = [];
  readonly #job: ImportJob;
  readonly #snapshots: readonly Snapshot[];
  readonly #unsupported = new UnsupportedKeys();
  /** The large collections that are left out. The second pass cannot look at their chunks before it writes them. */
  readonly #rejected = new Set<string>();

  private constructor(job: ImportJob, snapshots: readonly Snapshot[]) {
    this.#job = job;
    this.#snapshots = snapshots;
  }

  static async inspect(job: ImportJob, snapshots: readonly Snapshot[]): Promise<SnapshotCopy> {
    const copy = new SnapshotCopy(job, snapshots);
    for (const snapshot of snapshots) {
      const reader = await visitKeys(job, snapshot, 'reading', (key, database, destination) => {
        copy.#inspectKey(key, database, destination);
        return undefined;
      });
      await reader.checkEnd().catch((error: unknown) => {
        throw reader.explain(error);
      });
      copy.streamDatabases.push(reader.streamDatabase);
      for (const extra of reader.extras) job.warn(`leaving out ${extra}: Quoin has no functions or modules`);
    }
    return copy;
  }

  /** Throws if there are keys that cannot be imported and may not be left out. */
  checkSupport(): this {
    this.#unsupported.enforce(this.#job, 'nothing was written');
    return this;
  }

  #inspectKey(key: RdbKey, database: number, destination: Destination | undefined): void {
    this.keyCount++;
    const reason = destination && checkImportableKey(key, destination);
    if (destination !== undefined && reason === undefined) {
      const { value, expiresAtMs } = key;
      const summary = this.databases.get(database) ?? new KeySummary();
      this.databases.set(database, summary);
      const isString = value.type === 'string';
      summary.add(
        key.key,
        isString && !hasExpired(key) ? value.value.length : 0,
        isString,
        expiresAtMs === 0,
      );
    } else if (!hasExpired(key)) {
      if (reason === undefined) this.#unsupported.addWithoutBucket(database, key.key);
      else this.#unsupported.add(reason, key.key);
      if (key.value.type === 'chunked') this.#rejected.add(`${database}:${key.key.toString('latin1')}`);
    }
  }

  async *listKeys(database: number): AsyncGenerator<Buffer[], void, undefined> {
    for (const { input, name } of this.#snapshots) yield* new RdbFileReader(input, name).listNames(database);
  }

  async *listChangedKeys(
    database: number,
    destination: Destination,
    includes: (key: Buffer) => boolean,
  ): AsyncGenerator<Buffer, void, undefined> {
    const compared: ComparedDatabase = {
      database,
      includes: (key) => includes(key.key) && !this.#isRejected(key, database, destination),
      server: new KeyReader(this.#job.connections.open(this.#job.quoin)),
      selected: destination.name,
    };
    for (const { input, name } of this.#snapshots)
      for await (const { key } of compareFile(new RdbFileReader(input, name), compared)) yield key;
  }

  async write(writer: KeyWriter, expiring?: ExpiringKeys): Promise<CopyResult> {
    const job = this.#job;
    const result = new CopyResult();
    const write: Visit = (found, database, destination) => {
      const key = expiring?.observe(found) ?? found;
      if (hasExpired(key)) result.expired++;
      else if (destination === undefined || this.#isRejected(key, database, destination)) result.skipped++;
      else {
        result.count(database);
        return writer.write(destination.name, key);
      }
      return undefined;
    };
    for (const snapshot of this.#snapshots) await visitKeys(job, snapshot, 'importing', write);
    await writer.flush();
    return result;
  }

  #isRejected(key: RdbKey, database: number, destination: Destination): boolean {
    if (key.value.type === 'chunked') return this.#rejected.has(`${database}:${key.key.toString('latin1')}`);
    return checkImportableKey(key, destination) !== undefined;
  }
}
