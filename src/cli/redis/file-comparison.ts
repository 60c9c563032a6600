/** Compares the keys of an RDB file with those of a server, before an import or an export would replace them. */
import { setImmediate as nextTick } from 'node:timers/promises';
import type { RdbFileReader } from '../rdb/file-reader.js';
import type { RdbKey } from '../rdb/values.js';
import { type Difference, type Fingerprint, findDifference, takeFingerprint } from './fingerprint.js';
import { decodeKey, type KeyReader } from './key-reader.js';

const PAGE_KEYS = 1000;

export interface ComparedDatabase {
  /** The database of the file. */
  readonly database: number;
  readonly includes: (key: RdbKey) => boolean;
  readonly server: KeyReader;
  /** What selects the database or bucket on the server. */
  readonly selected: string;
}

interface Page {
  readonly keys: Buffer[];
  readonly fingerprints: Fingerprint[];
  readonly nowMs: number;
}

export async function fetchFingerprints(
  reader: KeyReader,
  database: string,
  keys: readonly Buffer[],
  nowMs: number,
): Promise<(Fingerprint | undefined)[]> {
  const fingerprints: (Fingerprint | undefined)[] = [];
  for await (const dumped of reader.read(database, keys))
    fingerprints.push(takeFingerprint(decodeKey(dumped), nowMs));
  return fingerprints;
}

async function* listPages(
  file: RdbFileReader,
  { database, includes }: ComparedDatabase,
): AsyncGenerator<Page> {
  let page: Page = { keys: [], fingerprints: [], nowMs: Date.now() };
  let count = 0;
  for (const key of file.keys()) {
    const fingerprint = file.database === database && includes(key) && takeFingerprint(key, page.nowMs);
    if (fingerprint) {
      // The key is copied, because a view would keep a large part of the file in memory.
      page.keys.push(Buffer.from(key.key));
      page.fingerprints.push(fingerprint);
    }
    if (++count % PAGE_KEYS !== 0) continue;
    yield page;
    await nextTick();
    page = { keys: [], fingerprints: [], nowMs: Date.now() };
  }
  yield page;
}

/** Yields the keys of the file that have not expired, and that the server lacks or has with other content. */
export async function* compareFile(
  file: RdbFileReader,
  compared: ComparedDatabase,
): AsyncGenerator<{ readonly key: Buffer; readonly difference: Difference }, void, undefined> {
  for await (const { keys, fingerprints, nowMs } of listPages(file, compared)) {
    const held = await fetchFingerprints(compared.server, compared.selected, keys, nowMs);
    for (const [at, key] of keys.entries()) {
      const difference = findDifference(fingerprints[at], held[at]);
      if (difference !== undefined) yield { key, difference };
    }
  }
}
