/**
 * Finds the tables or queues of a bucket. No key lists them, so range reads look for keys that each of them has.
 *
 * Invariant: a page takes a bounded number of reads, whatever the bucket holds. Each read skips the rest of the rows or jobs in
 * which the previous one has ended.
 */

import type { Bucket } from '../bucket/bucket.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { parseStructureKey, type StructureKind } from './structure-keys.js';

const KEYS_PER_READ = 200;
const READS_PER_PAGE = 50;
const NAMES_PER_PAGE = 50;

export interface InspectedPage<Item> {
  readonly items: readonly Item[];
  /** Passed as `after`, this continues with the next page. The last page has none. */
  readonly next: string | undefined;
}

export interface StructurePage<Item> extends InspectedPage<Item> {
  /** This many tables or queues are left out, because the user may not read them. */
  readonly deniedCount: number;
}

interface NameSearch {
  readonly kind: StructureKind;
  /** A name is found if it has a key `KIND:NAME:MARKER`. The markers are sorted. */
  readonly markers: readonly string[];
}

/** Returns the first key after `key` that could reveal another name. */
function skipKey(key: string, { kind, markers }: NameSearch, names: ReadonlySet<string>): string {
  const [, name = '', part] = key.split(':', 3);
  if (part === undefined) return `${key}\0`;
  const candidates = names.has(name) ? [] : markers.map((marker) => `${kind}:${name}:${marker}`);
  // `;` follows `:`.
  return candidates.find((candidate) => candidate > key) ?? `${kind}:${name};`;
}

/** Keys are Latin-1 strings here, because other programs may store any bytes under the same prefix. */
async function findNames(bucket: Bucket, search: NameSearch, after = ''): Promise<InspectedPage<string>> {
  const names = new Set<string>();
  let from = after;
  for (let reads = 0; reads < READS_PER_PAGE; reads++) {
    const range = { prefix: `${search.kind}:`, from: Buffer.from(from, 'latin1') };
    let count = 0;
    for await (const { keyBytes } of bucket.entries({
      ...range,
      keysOnly: true,
      limit: KEYS_PER_READ,
      pageSize: KEYS_PER_READ,
    })) {
      const key = keyBytes.toString('latin1');
      const found = parseStructureKey(key);
      if (found !== undefined && search.markers.includes(found.part) && !names.has(found.name)) {
        if (names.size === NAMES_PER_PAGE) return { items: [...names], next: key };
        names.add(found.name);
      }
      if (++count === KEYS_PER_READ) from = skipKey(key, search, names);
    }
    if (count < KEYS_PER_READ) return { items: [...names], next: undefined };
  }
  return { items: [...names], next: from };
}

/** Leaves out the names for which `describe` finds the keys of another program, or none any more. */
export async function listStructures<Item>(
  bucket: Bucket,
  search: NameSearch,
  after: string | undefined,
  describe: (name: string) => Promise<Item>,
): Promise<StructurePage<Item>> {
  const { items: names, next } = await findNames(bucket, search, after);
  const items: Item[] = [];
  let deniedCount = 0;
  for (const outcome of await Promise.allSettled(names.toSorted().map(describe))) {
    if (outcome.status === 'fulfilled') items.push(outcome.value);
    else if (hasErrorCode(outcome.reason, 'NOT_PERMITTED')) deniedCount++;
    else if (!hasErrorCode(outcome.reason, 'NOT_FOUND', 'WRONG_TYPE')) throw outcome.reason;
  }
  return { items, deniedCount, next };
}
