/**
 * Keys are stored and forwarded under the number of their bucket, and each node numbers new buckets by the files that it has seen.
 * These checks keep a number from passing to another bucket, which would take the keys with it.
 */
import { QuoinError } from '../../base/errors.js';
import type { ClusterMap } from '../../cluster/map.js';
import { type BucketDescription, FIRST_BUILT_IN_ID } from '../../keyspace/types.js';

export const NUMBERING_REMEDY =
  "List the buckets in the same order in all files. If one node has run with a wrong file and has stored no keys in these buckets, stop it and give it the other's newest-map.json.";

/** Returns undefined if the maps agree on each bucket that both know by its name or its number. */
export function describeNumberingConflict(mine: ClusterMap, theirs: ClusterMap): string | undefined {
  for (const { id, name } of mine.buckets) {
    const other = theirs.buckets.find((bucket) => (bucket.id === id) !== (bucket.name === name));
    if (other !== undefined)
      return `bucket ${id} is '${name}' here, and bucket ${other.id} is '${other.name}' there`;
  }
  return undefined;
}

/**
 * Throws if the logs have opened one of the `added` buckets, but never under the number that the file gives it now. Releases up to
 * 0.8 did not store the numbers of added buckets, so only the logs remember them.
 */
export function checkAddedBuckets(
  added: readonly BucketDescription[],
  opened: readonly BucketDescription[],
): void {
  for (const { id, name } of added) {
    const ids = opened.filter((bucket) => bucket.name === name).map((bucket) => bucket.id);
    if (ids.length === 0 || ids.includes(id)) continue;
    const names = opened
      .filter((bucket) => bucket.id > 0 && bucket.id < FIRST_BUILT_IN_ID)
      .sort((left, right) => left.id - right.id)
      .map((bucket) => bucket.name);
    throw new QuoinError(
      'CONFIG_INVALID',
      `bucket '${name}' has had number ${ids[0]}, and would lose its keys with number ${id} from this file`,
      { remedy: `Start once with the buckets in this order, and new ones after them: ${names.join(', ')}.` },
    );
  }
}
