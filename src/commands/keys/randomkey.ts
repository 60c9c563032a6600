/**
 * RANDOMKEY. Each group chooses a slot, weighted by its number of keys, and then one of the keys that follow a random key hash in
 * that slot. Level 1 takes the first key after a random hash of the whole ring, which is nearly always the same key where keys
 * share a slot.
 */

import { choosesAmongAllKeys } from '../../base/legacy/entry-rules.js';
import { getLevel } from '../../base/levels.js';
import {
  KEY_HASH_END,
  KEY_HASHES_PER_SLOT,
  keyHashToSlot,
  mix32,
  SLOT_COUNT,
  slotToFirstKeyHash,
} from '../../base/slots.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { SeededRandom } from '../../types/picks.js';
import { getMaxDeadKeys } from '../cursor.js';
import { defineCommand, type ExecutionContext } from '../definition.js';
import { EVERY_GROUP, firstError } from '../shapes.js';

/**
 * The gaps between key hashes differ, so the first key after a random hash is a biased choice. A choice among this many keys is
 * nearly fair.
 */
const SAMPLE_KEYS = 32;

/** Replies are merged outside the state machine, so replicas need not agree on this sequence. */
const mergeRandom = new SeededRandom(0);

/** Returns up to `limit` keys of a range of key hashes, beginning at `start` and wrapping around. */
function sampleKeys(
  context: ExecutionContext,
  from: number,
  start: number,
  to: number,
  limit: number,
): Buffer[] {
  const keys: Buffer[] = [];
  const take = (_keyHash: number, key: Buffer): boolean => keys.push(Buffer.from(key)) < limit;
  let deadLeft = getMaxDeadKeys(context);
  const skipDead = (): boolean => --deadLeft > 0;
  context.keyspace.scan(start, to, take, skipDead);
  if (keys.length < limit) context.keyspace.scan(from, start, take, skipDead);
  return keys;
}

function chooseSlot(keyspace: KeySpace, random: SeededRandom): number {
  if (keyspace.keyMapping?.areTogether === true) return keyHashToSlot(keyspace.keyMapping.firstKeyHash);
  let chosen = 0;
  for (let slot = 0, total = 0; slot < SLOT_COUNT; slot++) {
    const count = keyspace.keyCountInSlot(slot);
    total += count;
    if (count > 0 && random.below(total) < count) chosen = slot;
  }
  return chosen;
}

function chooseKey(context: ExecutionContext, random: SeededRandom): Buffer | null {
  const from = slotToFirstKeyHash(chooseSlot(context.keyspace, random));
  const start = from + random.below(KEY_HASHES_PER_SLOT);
  let keys = sampleKeys(context, from, start, from + KEY_HASHES_PER_SLOT, SAMPLE_KEYS);
  // The count of a slot includes keys that have expired.
  if (keys.length === 0) keys = sampleKeys(context, 0, start, KEY_HASH_END, SAMPLE_KEYS);
  return keys[random.below(keys.length)] ?? null;
}

export const randomkey = defineCommand({
  ...EVERY_GROUP,
  name: 'randomkey',
  id: 37,
  arity: 1,
  flags: ['readonly'],
  category: 'generic',
  since: '1.0.0',
  summary: 'Returns a random key.',
  syntax: '',
  complexity: 'O(1)',
  inEventualBuckets: 'scan',
  merge(replies) {
    const error = firstError(replies);
    if (error !== undefined) return error;
    const candidates = replies.filter((reply) => Buffer.isBuffer(reply));
    return candidates[mergeRandom.below(candidates.length)] ?? null;
  },
  execute(context) {
    const randomBits = mix32((context.seed ?? 0) ^ mix32(context.nowMs % 2 ** 32));
    if (choosesAmongAllKeys(getLevel(context))) return chooseKey(context, new SeededRandom(randomBits));
    const start = Math.floor((randomBits / 2 ** 32) * KEY_HASH_END);
    return sampleKeys(context, 0, start, KEY_HASH_END, 1)[0] ?? null;
  },
});
