/** RENAMENX key newkey */
import { NO_SUCH_KEY } from '../../keyspace/arguments.js';
import { defineCommand } from '../definition.js';
import { TWO_KEYS } from '../shapes.js';

export const renamenx = defineCommand({
  ...TWO_KEYS,
  name: 'renamenx',
  id: 39,
  arity: 3,
  flags: ['write', 'fast'],
  category: 'generic',
  since: '1.0.0',
  summary: 'Renames a key unless the destination exists.',
  syntax: 'key newkey',
  complexity: 'O(1)',
  keyAccess: ['both', 'write'],
  inEventualBuckets: 'read-modify-write',
  estimateElements(sizes, args) {
    // Renaming takes constant time, but later commands find the collection under its new key.
    sizes.store(args[1], sizes.count(args[0]!));
    return 0;
  },
  estimateBytes: (sizes, args) => sizes.rename(args[0]!, args[1]!),
  execute(context, args) {
    const { keyspace } = context;
    const record = keyspace.find(args[0]!);
    if (record === undefined) return NO_SUCH_KEY;
    if (keyspace.find(args[1]!) !== undefined) return 0;
    keyspace.rename(args[0]!, args[1]!);
    return 1;
  },
});
