/** `quoin import --check`: compares the source with Quoin, and writes nothing. */

import { setTimeout as delay } from 'node:timers/promises';
import { hasExpired } from '../backup/collections.js';
import { TransferProgress } from '../backup/progress.js';
import { type Fingerprint, findDifference, takeFingerprint } from '../redis/fingerprint.js';
import { KeyReader } from '../redis/key-reader.js';
import type { RedisServer } from '../redis/servers.js';
import { compareKeys, type DifferingKey, LiveComparison } from './comparison.js';
import { type Destination, ignoreMissingBucket } from './destinations.js';
import type { ImportJob } from './job.js';
import { KeyFilter } from './key-filter.js';
import { type Snapshot, SnapshotCopy, visitKeys } from './snapshot-copy.js';
import { SourceHistory } from './source-history.js';

/** Further differences are only counted. */
const MAX_KEPT_DIFFERENCES = 10_000;
/** Pauses before differing keys are compared again, because a write in flight to Quoin makes a key differ briefly. */
const RECHECK_PAUSES_MS = [100, 300, 1000];
/** Further pauses for keys that keep changing on one side, because an import that follows by SCAN copies them only now and then. */
const LONG_PAUSES_MS = [2000, 4000];
const PAGE_KEYS = 1000;

export class CheckResult {
  /** The number of the source's keys. */
  keyCount = 0;
  /** The number of keys that kept changing on both sides, and so could not be compared. */
  busyCount = 0;
  readonly differing: DifferingKey[] = [];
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
    const name = job.destinations.findName(database);
    if (!(await quoin.countPermittedKeys(name).catch(ignoreMissingBucket))) continue;
    for await (const keys of quoin.scan(name))
      result.add(
        keys
          .filter((key) => !isInSource(key, database))
          .map((key) => ({ database, key, difference: 'extra' })),
      );
  }
}

interface Suspect extends DifferingKey {
  /** Whether the source's value has changed during the last pause. */
  readonly isSourceChanging?: boolean;
  readonly hasCopyChanged?: boolean;
}

/** Returns the keys that still differ after a pause. */
async function compareAgain(
  comparison: LiveComparison,
  database: number,
  suspects: readonly Suspect[],
  pauseMs: number,
): Promise<Suspect[]> {
  if (suspects.length === 0) return [];
  await delay(pauseMs);
  const earlier = new Map(suspects.map((suspect) => [suspect.key, suspect]));
  return (await comparison.compare(database, [...earlier.keys()])).map((now) => {
    const { original, copy, hasCopyChanged } = earlier.get(now.key)!;
    // The first pass finds extra keys without reading them.
    const isUnread = original === undefined && copy === undefined;
    return {
      ...now,
      isSourceChanging: hasChanged(original, now.original),
      hasCopyChanged: hasCopyChanged === true || (!isUnread && hasChanged(copy, now.copy)),
    };
  });
}

/** Expiry is not a change, because it happens without a writer. */
function hasChanged(before: Fingerprint | undefined, after: Fingerprint | undefined): boolean {
  if (before !== undefined && after === undefined) return !hasExpired(before);
  return findDifference(before, after) !== undefined;
}

/** Sorts keys that have differed once into equal, busy and differing ones. */
async function settle(
  comparison: LiveComparison,
  database: number,
  keys: readonly DifferingKey[],
  result: CheckResult,
): Promise<void> {
  let suspects: readonly Suspect[] = keys;
  // With this many differences, pauses would only delay the verdict.
  if (result.differingCount < MAX_KEPT_DIFFERENCES)
    for (const pauseMs of RECHECK_PAUSES_MS)
      suspects = await compareAgain(comparison, database, suspects, pauseMs);
  for (const pauseMs of [...LONG_PAUSES_MS, undefined]) {
    const undecided: Suspect[] = [];
    for (const suspect of suspects) {
      const { isSourceChanging = false, hasCopyChanged = false } = suspect;
      if (isSourceChanging && hasCopyChanged) result.busyCount++;
      else if ((isSourceChanging || hasCopyChanged) && pauseMs !== undefined) undecided.push(suspect);
      else result.add([suspect]);
    }
    suspects = await compareAgain(comparison, database, undecided, pauseMs ?? 0);
  }
}

export async function checkServer(job: ImportJob, source: RedisServer): Promise<CheckResult> {
  const result = new CheckResult();
  const history = await SourceHistory.read(job, source);
  const comparison = new LiveComparison(job, source);
  const databases = await comparison.listDatabases();
  const amounts = new TransferProgress(job.io, job.isQuiet, 'comparing');
  try {
    for (const database of databases) {
      const suspects: DifferingKey[] = [];
      for await (const differing of comparison.compareDatabase(database)) {
        if (suspects.push(...differing) >= MAX_KEPT_DIFFERENCES)
          await settle(comparison, database, suspects.splice(0), result);
        amounts.keys = result.keyCount = comparison.keyCount;
        amounts.show(undefined);
      }
      await settle(comparison, database, suspects, result);
    }
  } finally {
    amounts.end();
  }
  await history.confirm();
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
  const inFile = KeyFilter.forKeys(keyCount);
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
  const compared = new Set([...databases.keys(), ...job.destinations.listDefaults()]);
  await addExtraKeys(job, result, compared, (key, database) => inFile.has(key, database));
  return result;
}
