/** Draws keys, members and values whose lengths lie on both sides of the sizes at which the code takes another path. */
import { LIMITS } from '../../src/base/limits.js';
import { MAX_CELL_BYTES } from '../../src/engine/memory/slab-allocator.js';
import type { SeededRandom } from '../env/random.js';
import type { TextReply } from '../resp/clients.js';

/** Many thresholds apply to a whole record, whose header and key prefix take up to this many bytes. */
const OVERHEAD_BYTES = 48;

/** Returns the thresholds under the limits of the current run. */
export function listThresholds(): number[] {
  const sizes = [
    // Short bytes are copied, compared and summed in loops.
    24,
    64,
    160,
    // A length needs another byte.
    128,
    16_384,
    // A page of the ordered key index is full.
    1024,
    // Disk engines store a hash of the key.
    1900,
    // A block of a stream is full.
    4096,
    MAX_CELL_BYTES,
    LIMITS.maxInlineBytes,
    LIMITS.maxInlineHashBytes,
    LIMITS.maxShortResponseBytes,
    LIMITS.maxSmallChangeValueBytes,
    LIMITS.maxKeyBytes,
    LIMITS.maxRememberedReplyBytes,
    LIMITS.maxSmallRequestBytes,
    LIMITS.valueChunkBytes,
    LIMITS.maxFrameBytes,
    LIMITS.maxAppendBytes,
    LIMITS.maxEntryBytes,
    LIMITS.maxWholeValueBytes,
  ];
  return [...new Set(sizes)];
}

/** Draws a length near a threshold, of at most `maxBytes`. */
export function drawLength(random: SeededRandom, maxBytes: number): number {
  const threshold = random.pick(listThresholds().filter((size) => size <= maxBytes));
  const offset = random.pick([-1, 0, 1, 1, -random.integer(OVERHEAD_BYTES), -OVERHEAD_BYTES]);
  return Math.max(0, Math.min(maxBytes, threshold + offset));
}

/** A key that is written once. */
export interface SizedItem {
  readonly write: readonly string[];
  /** Each read with its reply, and with its reply while the key is absent. */
  readonly reads: readonly (readonly [argv: readonly string[], written: TextReply, absent: TextReply])[];
}

type Shape = (key: string, text: string) => SizedItem;

const STRING: Shape = (key, text) => ({ write: ['SET', key, text], reads: [[['GET', key], text, null]] });

/** In these the text is a member or a field name. */
const NAMES: readonly Shape[] = [
  (key, text) => ({
    write: ['SADD', key, text],
    reads: [
      [['SMEMBERS', key], [text], []],
      [['SISMEMBER', key, text], 1, 0],
    ],
  }),
  (key, text) => ({
    write: ['ZADD', key, '7', text],
    reads: [
      [['ZRANGE', key, '0', '-1'], [text], []],
      [['ZSCORE', key, text], '7', null],
    ],
  }),
  (key, text) => ({
    write: ['HSET', key, text, 'v'],
    reads: [
      [['HGETALL', key], [text, 'v'], []],
      [['HGET', key, text], 'v', null],
    ],
  }),
];

const COLLECTIONS: readonly Shape[] = [
  ...NAMES,
  (key, text) => ({ write: ['HSET', key, 'f', text], reads: [[['HGETALL', key], ['f', text], []]] }),
  (key, text) => ({
    write: ['RPUSH', key, text, 'last'],
    reads: [[['LRANGE', key, '0', '-1'], [text, 'last'], []]],
  }),
  (key, text) => ({
    write: ['XADD', key, '1-1', 'f', text],
    reads: [[['XRANGE', key, '-', '+'], [['1-1', ['f', text]]], []]],
  }),
];

/** Draws an item whose key begins with `name`. */
export function drawItem(
  random: SeededRandom,
  name: string,
  maxBytes: number,
  hasCollections: boolean,
): SizedItem {
  // The pattern has a prime length, so that chunks in the wrong order change the text.
  const pattern = `${random.hex(11)}-`;
  const shape = hasCollections && random.chance(0.7) ? random.pick(COLLECTIONS) : STRING;
  const maxNameBytes = Math.min(maxBytes, LIMITS.maxKeyBytes);
  const key = name.padEnd(random.chance(0.25) ? drawLength(random, maxNameBytes) : 0, pattern);
  // Members and field names have the limit of keys.
  const isName = NAMES.includes(shape);
  return shape(key, ''.padEnd(drawLength(random, isName ? maxNameBytes : maxBytes), pattern));
}
