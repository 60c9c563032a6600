/** MSETNX key value [key value ...] */
import { wrongArgumentCount } from '../../keyspace/arguments.js';
import { defineCommand } from '../definition.js';
import { KEYS_AND_VALUES } from '../shapes.js';

export const msetnx = defineCommand({
  ...KEYS_AND_VALUES,
  name: 'msetnx',
  id: 13,
  arity: -3,
  flags: ['write', 'denyoom'],
  category: 'string',
  since: '1.0.1',
  summary: 'Sets the values of several keys, if none of them exists yet.',
  syntax: '(key value)...',
  complexity: 'O(N) for N keys',
  valueAfterKey: 1,
  inEventualBuckets: 'read-modify-write',
  validate(args) {
    return args.length % 2 === 0 ? undefined : wrongArgumentCount('msetnx');
  },
  execute(context, args) {
    const { keyspace } = context;
    if (args.length % 2 !== 0) return wrongArgumentCount('msetnx');
    for (let i = 0; i < args.length; i += 2) if (keyspace.find(args[i]!) !== undefined) return 0;
    for (let i = 0; i < args.length; i += 2) keyspace.put(args[i]!, args[i + 1]!, keyspace.defaultExpiryMs());
    return 1;
  },
});
