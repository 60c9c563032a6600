/** Compares a running source with Quoin, key by key. */
import { LIMITS } from '../../base/limits.js';
import { EMPTY } from '../../keyspace/arguments.js';
import { fetchFingerprints } from '../redis/file-comparison.js';
import { type Difference, type Fingerprint, findDifference } from '../redis/fingerprint.js';
import { KeyReader } from '../redis/key-reader.js';
import type { RedisServer } from '../redis/servers.js';
import type { Destination } from './destinations.js';
import type { ImportJob } from './job.js';
import { listSourceDatabases } from './source-databases.js';

export interface DifferingKey {
  readonly database: number;
  readonly key: Buffer;
  readonly difference: Difference;
  /** What the source and Quoin had, where the key was read. */
  readonly original?: Fingerprint | undefined;
  readonly copy?: Fingerprint | undefined;
}

/** One database on all masters. */
interface SourceDatabase {
  readonly source: RedisServer;
  readonly masters: readonly KeyReader[];
  readonly database: number;
}

/** Yields, page by page, the keys of a bucket that the source lacks. */
async function* findExtraKeys(
  quoin: KeyReader,
  { name }: Destination,
  { source, masters, database }: SourceDatabase,
): AsyncGenerator<Buffer[], void, undefined> {
  for await (const page of quoin.scan(name))
    for (const [index, master] of masters.entries()) {
      const keys = page.filter((key) => source.findMaster(key) === index);
      const counts = await master.callEach(String(database), 'EXISTS', keys);
      yield keys.filter((_, at) => counts[at] === 0);
    }
}

export interface ExpectedKeys {
  readonly database: number;
  readonly keys: readonly Buffer[];
  /** The source's fingerprint of each key. */
  readonly fingerprints: readonly (Fingerprint | undefined)[];
  /** The time of the fingerprints. */
  readonly nowMs: number;
}

/** Compares keys of the source with those in a bucket. Without a bucket all of them are missing. */
export async function compareKeys(
  quoin: KeyReader,
  destination: Destination | undefined,
  { database, keys, fingerprints, nowMs }: ExpectedKeys,
): Promise<DifferingKey[]> {
  const readable = keys.map((key) => (key.length > LIMITS.maxKeyBytes ? EMPTY : key));
  const copies =
    destination === undefined ? [] : await fetchFingerprints(quoin, destination.name, readable, nowMs);
  return keys.flatMap((key, at) => {
    const expected = fingerprints[at];
    const copy = readable[at] === key ? copies[at] : undefined;
    const difference = findDifference(expected, copy);
    const hasJustExpired =
      difference === 'missing' && expected?.expiresAtMs !== 0 && (expected?.expiresAtMs ?? 0) <= Date.now();
    return difference === undefined || hasJustExpired
      ? []
      : [{ database, key, difference, original: expected, copy }];
  });
}

export class LiveComparison {
  /** The number of the source's keys that have been compared. */
  keyCount = 0;
  readonly masters: readonly KeyReader[];
  readonly #job: ImportJob;
  readonly #source: RedisServer;
  readonly #quoin: KeyReader;

  constructor(job: ImportJob, source: RedisServer) {
    this.#job = job;
    this.#source = source;
    this.masters = source.connect(job.connections).map((connection) => new KeyReader(connection));
    this.#quoin = new KeyReader(job.connections.open(job.quoin));
  }

  /** Returns the selected databases in which the source has keys. */
  async listDatabases(): Promise<Set<number>> {
    const databases = new Set<number>();
    for (const master of this.masters)
      for (const database of await listSourceDatabases(this.#job, this.#source, master))
        databases.add(database);
    return databases;
  }

  /** Yields the differences page by page. A page may have none. */
  async *compareDatabase(database: number): AsyncGenerator<DifferingKey[], void, undefined> {
    for (const master of this.masters)
      for await (const keys of master.scan(String(database))) {
        this.keyCount += keys.length;
        yield await this.compare(database, keys);
      }
    const destination = await this.#job.destinations.find(database, this.#quoin.connection);
    if (destination === undefined) return;
    for await (const keys of findExtraKeys(this.#quoin, destination, {
      source: this.#source,
      masters: this.masters,
      database,
    }))
      yield keys.map((key) => ({ database, key, difference: 'extra' }));
  }

  async compare(database: number, anyKeys: readonly Buffer[]): Promise<DifferingKey[]> {
    const destination = await this.#job.destinations.find(database, this.#quoin.connection);
    const differing: DifferingKey[][] = [];
    for (const [index, master] of this.masters.entries()) {
      const keys = anyKeys.filter((key) => this.#source.findMaster(key) === index);
      const nowMs = Date.now();
      const fingerprints = await fetchFingerprints(master, String(database), keys, nowMs);
      differing.push(await compareKeys(this.#quoin, destination, { database, keys, fingerprints, nowMs }));
    }
    return differing.flat();
  }
}
