/**
 * quoin.check-range from to count -> OK
 *
 * A condition of its transaction: the range must have `count` live keys. An empty `to` means no upper bound. `quoin.exec` checks it
 * before any command runs. Together with the versions of the keys that a client has seen there, it proves that the range is
 * unchanged. Like `quoin.atomic` it is a command, so that it stays away from replicas of a lower level.
 *
 * Invariant: the result does not depend on the state of the key order, which each replica derives by itself.
 */
import { isEmptyRange, isInRange, toKeyRange } from '../../base/key-range.js';
import { KEY_HASH_END } from '../../base/slots.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { OK } from '../../keyspace/reply.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export function isRangeConditionMet(keyspace: KeySpace, [from, to, count]: readonly Buffer[]): boolean {
  const range = toKeyRange({ from, to });
  const expected = Number(count?.toString('latin1'));
  if (isEmptyRange(range)) return expected === 0;
  let found = 0;
  keyspace.buildOrder?.();
  if (
    keyspace.scanInOrder?.(range, false, (_key, version) => version === 0 || ++found <= expected) !== true
  ) {
    // The trial of a script has no key order, and a replica may just have lost a page of its own.
    found = 0;
    keyspace.scan(0, KEY_HASH_END, (_keyHash, key) => !isInRange(range, key) || ++found <= expected);
  }
  return found === expected;
}

export const quoinCheckRange = defineCommand({
  ...ONE_KEY,
  name: 'quoin.check-range',
  id: 190,
  level: 4,
  arity: 4,
  flags: ['readonly'],
  category: 'transactions',
  summary: 'Makes its transaction depend on the number of keys in a range.',
  inEventualBuckets: 'joint-read',
  execute() {
    return OK;
  },
});
