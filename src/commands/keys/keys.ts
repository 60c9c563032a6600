/** KEYS pattern */
import { KEY_HASH_END } from '../../base/slots.js';
import { GlobPattern } from '../../keyspace/glob.js';
import { defineCommand } from '../definition.js';
import { EVERY_GROUP, mergeConcatenation } from '../shapes.js';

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
  execute(context, args) {
    const pattern = new GlobPattern(args[0]!);
    const found: Buffer[] = [];
    context.keyspace.scan(0, KEY_HASH_END, (_keyHash, key) => {
      if (pattern.matches(key)) found.push(key);
      return true;
    });
    return found;
  },
});
