/**
 * quoin.remove-all routingKey -> OK
 *
 * FLUSHDB inside a transaction, in a bucket whose keys live together. It removes the keys one by one, because a transaction may run in a
 * trial or be undone, and neither is possible after a whole slot was cleared.
 */

import { OK } from '../../../keyspace/reply.js';
import { defineCommand } from '../../definition.js';
import { ONE_KEY } from '../../shapes.js';

export const quoinRemoveAll = defineCommand({
  ...ONE_KEY,
  name: 'quoin.remove-all',
  id: 170,
  level: 2,
  arity: 2,
  flags: ['write'],
  category: 'server',
  summary: 'Removes all keys of the bucket as a part of a transaction.',
  inEventualBuckets: 'control',
  estimateElements: ({ keyspace }) => keyspace.keyCount(),
  execute({ keyspace }) {
    if (keyspace.removeEachKey === undefined) keyspace.clear();
    else keyspace.removeEachKey();
    return OK;
  },
});
