/** PFADD key [element ...], PFCOUNT key [key ...], PFMERGE destkey [sourcekey ...] */
import { INT64_MAX, toInteger } from '../../keyspace/arguments.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { OK } from '../../keyspace/reply.js';
import {
  addElements,
  checkSketch,
  EMPTY_SKETCH,
  estimateCount,
  mergeSketches,
  readCachedCount,
} from '../../types/hyperloglog.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { ALL_KEYS, ONE_KEY } from '../shapes.js';

/** For estimates of work, merging one sketch counts as this many elements of a collection. */
const ELEMENTS_PER_SKETCH = 32;

const COMMON: Pick<CommandDefinition, 'level' | 'arity' | 'category' | 'since'> = {
  level: 2,
  arity: -2,
  category: 'hyperloglog',
  since: '2.8.9',
};

/** Reads one sketch at a time, and skips keys that do not exist. */
function* readSketches(keyspace: KeySpace, keys: readonly Buffer[]): Generator<Buffer> {
  for (const key of keys) {
    const record = keyspace.get(key);
    if (record !== undefined) yield checkSketch(record.value);
  }
}

export const pfadd = defineCommand({
  ...ONE_KEY,
  ...COMMON,
  name: 'pfadd',
  id: 56,
  flags: ['write', 'denyoom', 'fast'],
  summary: 'Adds elements to a HyperLogLog, and returns whether its estimate may have changed.',
  syntax: 'key [element]...',
  complexity: 'O(N) for N elements',
  inEventualBuckets: 'read-modify-write',
  execute({ keyspace }, args) {
    const record = keyspace.get(args[0]!);
    const sketch =
      record === undefined
        ? (addElements(EMPTY_SKETCH, args.slice(1)) ?? mergeSketches(EMPTY_SKETCH, []))
        : addElements(checkSketch(record.value), args.slice(1));
    if (sketch === undefined) return 0;
    keyspace.put(args[0]!, sketch, record?.expiresAtMs ?? keyspace.defaultExpiryMs());
    return 1;
  },
});

export const pfcount = defineCommand({
  ...ALL_KEYS,
  ...COMMON,
  name: 'pfcount',
  id: 57,
  flags: ['readonly'],
  summary: 'Estimates the number of distinct elements in the union of HyperLogLogs.',
  syntax: 'key...',
  complexity: 'O(N) for N keys',
  inEventualBuckets: 'joint-read',
  estimateElements: (_sizes, args) => args.length * ELEMENTS_PER_SKETCH,
  execute({ keyspace }, args) {
    const sketches = readSketches(keyspace, args);
    const single = args.length === 1 ? [...sketches] : undefined;
    const cached = single?.[0] && readCachedCount(single[0]);
    if (cached !== undefined) return toInteger(cached);
    const count = estimateCount(single ?? sketches);
    return count < INT64_MAX ? toInteger(BigInt(count)) : INT64_MAX;
  },
});

export const pfmerge = defineCommand({
  ...ALL_KEYS,
  ...COMMON,
  name: 'pfmerge',
  id: 58,
  flags: ['write', 'denyoom'],
  summary: 'Merges HyperLogLogs into one.',
  syntax: 'destkey [key]...',
  complexity: 'O(N) for N keys',
  keyAccess: ['both', 'read'],
  inEventualBuckets: 'read-modify-write',
  estimateElements: (_sizes, args) => args.length * ELEMENTS_PER_SKETCH,
  execute({ keyspace }, args) {
    const record = keyspace.get(args[0]!);
    const target = record === undefined ? EMPTY_SKETCH : checkSketch(record.value);
    const union = mergeSketches(target, readSketches(keyspace, args.slice(1)));
    keyspace.put(args[0]!, union, record?.expiresAtMs ?? keyspace.defaultExpiryMs());
    return OK;
  },
});
