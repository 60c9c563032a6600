/** `quoin import --check`: compares the source with Quoin, and writes nothing. */
import { setTimeout as delay } from 'node:timers/promises';
import { TransferProgress } from '../backup/progress.js';
import { KeyReader } from '../redis/key-reader.js';
import type { RedisServer } from '../redis/servers.js';
import { compareKeys, type DifferingKey, LiveComparison } from './comparison.js';
import type { Destination } from './destinations.js';
import { type Fingerprint, takeFingerprint } from './fingerprint.js';
import type { ImportJob } from './job.js';
import { KeyFilter } from './key-filter.js';
import { type Snapshot, SnapshotCopy, visitKeys } from './snapshot-copy.js';

/** Further differences are only counted. */
const MAX_KEPT_DIFFERENCES = 10_000;
/** Pauses before differing keys are compared again, because a write in flight to Quoin makes a key differ briefly. */
const RECHECK_PAUSES_MS = [100, 300, 1000];
const PAGE_KEYS = 1000;
/** At this size, the Bloom filter of a file's keys misses fewer than one extra key in a million. */
const FILTER_BYTES_PER_KEY = 8;

export class CheckResult {
  /** The number of the source's keys. */
  keyCount = 0;
  differing: DifferingKey[] = [];
  #droppedCount = 0;

  get differingCount(): number {
    return this.differing.length + this.#droppedCount;
  }

  add(keys: readonly DifferingKey[]): void {
    for (const key of keys)
      if (this.differing.length < MAX_KEPT_DIFFERENCES) this.differing.push(key);
      else this.#droppedCount++;
  }
}

/** Reports as extra those keys in the buckets of these databases for which `isInSource` is false. */
async function addExtraKeys(
  job: ImportJob,
  result: CheckResult,
  databases: Iterable<number>,
  isInSource: (key: Buffer, database: number) => boolean,
): Promise<void> {
  const quoin = new KeyReader(job.connections.open(job.quoin));
  for (const database of databases) {
    const destination = await job.destinations.find(database, quoin.connection);
    if (destination === undefined) continue;
    for await (const keys of quoin.scan(destination.bucket))
      result.add(
        keys
          .filter((key) => !isInSource(key, database))
          .map((key) => ({ database, key, difference: 'extra' })),
      );
  }
}

export async function checkServer(job: ImportJob, source: RedisServer): Promise<CheckResult> {
  const result = new CheckResult();
  const comparison = new LiveComparison(job, source);
  const databases = await comparison.listDatabases();
  const amounts = new TransferProgress(job.io, job.isQuiet, 'comparing');
  try {
    for (const database of databases)
      for await (const differing of comparison.compareDatabase(database)) {
        result.add(differing);
        amounts.keys = result.keyCount = comparison.keyCount;
        amounts.show(undefined);
      }
  } finally {
    amounts.end();
  }
  for (const pauseMs of RECHECK_PAUSES_MS) {
    const suspects = result.differing.splice(0);
    if (suspects.length > 0) await delay(pauseMs);
    for (const database of databases) {
      const keys = suspects.filter((suspect) => suspect.database === database).map(({ key }) => key);
      result.add(await comparison.compare(database, keys));
    }
  }
  // The source is not asked about databases in which it has no keys, because it may reject their numbers.
  const unused = job.destinations.listDefaults().filter((database) => !databases.has(database));
  await addExtraKeys(job, result, unused, () => false);
  return result;
}

interface Page {
  readonly database: number;
  readonly destination: Destination | undefined;
  readonly keys: Buffer[];
  readonly fingerprints: (Fingerprint | undefined)[];
  readonly nowMs: number;
}

export async function checkFile(job: ImportJob, snapshot: Snapshot): Promise<CheckResult> {
  const result = new CheckResult();
  const quoin = new KeyReader(job.connections.open(job.quoin));
  const { keyCount, databases } = await SnapshotCopy.inspect(job, [snapshot]);
  const inFile = new KeyFilter(FILTER_BYTES_PER_KEY * (keyCount + PAGE_KEYS));
  let page: Page | undefined;
  const comparePage = async (): Promise<void> => {
    if (page !== undefined) result.add(await compareKeys(quoin, page.destination, page));
  };
  await visitKeys(job, snapshot, 'comparing', async (key, database, destination) => {
    if (page?.database !== database || page.keys.length === PAGE_KEYS) {
      await comparePage();
      page = { database, destination, keys: [], fingerprints: [], nowMs: Date.now() };
    }
    const fingerprint = takeFingerprint(key, page.nowMs);
    if (fingerprint === undefined) return;
    result.keyCount++;
    inFile.add(key.key, database);
    // The key is copied, because a view would keep a large part of the file in memory.
    page.keys.push(Buffer.from(key.key));
    page.fingerprints.push(fingerprint);
  });
  await comparePage();
  const compared = new Set([...databases, ...job.destinations.listDefaults()]);
  await addExtraKeys(job, result, compared, (key, database) => inFile.has(key, database));
  return result;
}
