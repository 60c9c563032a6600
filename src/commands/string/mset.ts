/** MSET key value [key value ...] */
import { wrongArgumentCount } from '../../keyspace/arguments.js';
import { OK } from '../../keyspace/reply.js';
import { defineCommand } from '../definition.js';
import { KEYS_AND_VALUES, mergeOk } from '../shapes.js';

export const mset = defineCommand({
  ...KEYS_AND_VALUES,
  name: 'mset',
  id: 12,
  arity: -3,
  flags: ['write', 'denyoom'],
  category: 'string',
  since: '1.0.1',
  summary: 'Sets the values of several keys.',
  syntax: '(key value)...',
  complexity: 'O(N) for N keys',
  valueAfterKey: 1,
  inEventualBuckets: 'write',
  split: { merge: mergeOk },
  validate(args) {
    return args.length % 2 === 0 ? undefined : wrongArgumentCount('mset');
  },
  execute(context, args) {
    const { keyspace } = context;
    if (args.length % 2 !== 0) return wrongArgumentCount('mset');
    for (let i = 0; i < args.length; i += 2) keyspace.put(args[i]!, args[i + 1]!, keyspace.defaultExpiryMs());
    return OK;
  },
});
