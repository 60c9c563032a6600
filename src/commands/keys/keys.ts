/** KEYS pattern */
import { toKeyRange } from '../../base/key-range.js';
import { KEY_HASH_END } from '../../base/slots.js';
import { GlobPattern } from '../../keyspace/glob.js';
import type { KeySpace, KeyVisitor } from '../../keyspace/key-space.js';
import { defineCommand } from '../definition.js';
import { EVERY_GROUP, mergeConcatenation } from '../shapes.js';

/** A longer prefix hardly narrows a range further. */
const MAX_PREFIX_BYTES = 1024;
/** Looking one key up costs about as much as passing this many in a scan. */
const LOOKUP_COST = 32;

/** Returns the sorted hashes of the keys that may match. Returns undefined if all keys must be scanned, or that is faster. */
function findCandidates(keyspace: KeySpace, pattern: GlobPattern): Float64Array | undefined {
  const { keyMapping } = keyspace;
  const prefix = pattern.findPrefix(MAX_PREFIX_BYTES);
  if (prefix.length === 0 || keyMapping === undefined) return undefined;
  const keyHashes = new Set<number>();
  let maxCount: number | undefined;
  let areFew = true;
  const isWalked = keyspace.walkBuiltOrder?.(toKeyRange({ prefix }), (key) => {
    maxCount ??= keyspace.keyCountInSlot(keyMapping.computeSlot(key)) / LOOKUP_COST;
    if (pattern.matches(key)) areFew = keyHashes.add(keyMapping.computeKeyHash(key)).size <= maxCount;
    return areFew;
  });
  return isWalked === true && areFew ? Float64Array.from(keyHashes).sort() : undefined;
}

export const keys = defineCommand({
  ...EVERY_GROUP,
  name: 'keys',
  id: 36,
  arity: 2,
  flags: ['readonly'],
  category: 'generic',
  since: '1.0.0',
  rightsCategories: ['dangerous'],
  summary: 'Returns all keys that match a pattern.',
  syntax: 'pattern',
  complexity: 'O(N) for N keys in the bucket',
  inEventualBuckets: 'scan',
  merge: mergeConcatenation,
  execute({ keyspace }, args) {
    const pattern = new GlobPattern(args[0]!);
    const found: Buffer[] = [];
    const visit: KeyVisitor = (_keyHash, key) => {
      if (pattern.matches(key)) found.push(key);
      return true;
    };
    const candidates = findCandidates(keyspace, pattern);
    if (candidates === undefined) keyspace.scan(0, KEY_HASH_END, visit);
    else for (const keyHash of candidates) keyspace.scan(keyHash, keyHash + 1, visit);
    return found;
  },
});
