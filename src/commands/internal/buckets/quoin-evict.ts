/**
 * quoin.evict key version [key version ...] -> how many keys were removed
 *
 * Enforces a bucket's limits: the leader proposes keys that were idle for too long, or the least used ones when memory is short.
 * A key is removed if it still has this version. The keys may be in any slots of one group; the first one decides the route.
 */
import { NOT_AN_INTEGER, parseCount, wrongArgumentCount } from '../../../keyspace/arguments.js';
import type { ErrorReply } from '../../../keyspace/reply.js';
import { defineCommand } from '../../definition.js';
import { KEYS_AND_VALUES } from '../../shapes.js';

function check(args: readonly Buffer[]): ErrorReply | undefined {
  if (args.length % 2 !== 0) return wrongArgumentCount('quoin.evict');
  for (let i = 1; i < args.length; i += 2) if (parseCount(args[i]) === undefined) return NOT_AN_INTEGER;
  return undefined;
}

export const quoinEvict = defineCommand({
  ...KEYS_AND_VALUES,
  name: 'quoin.evict',
  id: 112,
  arity: -3,
  flags: ['write', 'fast'],
  category: 'generic',
  summary: 'Removes keys that exceed the memory or idle limit of their bucket.',
  inEventualBuckets: 'control',
  validate: check,
  execute(context, args) {
    const error = check(args);
    if (error !== undefined) return error;
    const { control, bucketId } = context;
    let removed = 0;
    for (let i = 0; i < args.length; i += 2)
      if (control?.evict(bucketId ?? 0, args[i]!, parseCount(args[i + 1])!) === true) removed++;
    return removed;
  },
});
