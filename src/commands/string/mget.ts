/** MGET key [key ...] */

import { ReplyBuilder } from '../../keyspace/reply-builder.js';
import { getStoredType } from '../../types/collections/stored-value.js';
import { readString } from '../../types/large-strings/chunked-string.js';
import { defineCommand } from '../definition.js';
import { ALL_KEYS, mergeConcatenation } from '../shapes.js';

export const mget = defineCommand({
  ...ALL_KEYS,
  name: 'mget',
  id: 11,
  arity: -2,
  flags: ['readonly', 'fast'],
  category: 'string',
  since: '1.0.0',
  summary: 'Returns the values of several keys.',
  syntax: 'key...',
  complexity: 'O(N) for N keys',
  inEventualBuckets: 'read',
  split: { merge: mergeConcatenation },
  execute(context, args) {
    const values = new ReplyBuilder(context, 'array', false);
    for (const key of args) {
      const record = context.keyspace.find(key);
      // As in Redis, the reply for a collection is null.
      const isString = record !== undefined && getStoredType(record.value) === 'string';
      values.add(isString ? readString(context.keyspace, key, record) : null);
    }
    return values.finish();
  },
});
