/** RENAME key newkey */
import { NO_SUCH_KEY } from '../../keyspace/arguments.js';
import { OK } from '../../keyspace/reply.js';
import { defineCommand } from '../definition.js';
import { TWO_KEYS } from '../shapes.js';

export const rename = defineCommand({
  ...TWO_KEYS,
  name: 'rename',
  id: 38,
  arity: 3,
  flags: ['write'],
  category: 'generic',
  since: '1.0.0',
  summary: 'Renames a key, and overwrites the destination.',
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
    if (keyspace.find(args[0]!) === undefined) return NO_SUCH_KEY;
    if (args[0]!.equals(args[1]!)) return OK;
    keyspace.rename(args[0]!, args[1]!);
    return OK;
  },
});
