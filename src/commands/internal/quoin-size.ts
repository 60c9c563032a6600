/**
 * quoin.size key -> the length of the value in bytes (an estimate for a collection), or null if the key does not exist (MEMORY
 * USAGE)
 */
import { estimateCollectionBytes } from '../../types/collections/description.js';
import { decodeChunksMetadata, decodeMetadata } from '../../types/collections/stored-value.js';
import { defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

export const quoinSize = defineCommand({
  ...ONE_KEY,
  name: 'quoin.size',
  id: 115,
  arity: 2,
  flags: ['readonly', 'fast'],
  category: 'string',
  summary: 'Returns the length of a value, if there is one.',
  inEventualBuckets: 'read',
  peeks: true,
  execute(context, args) {
    const { keyspace } = context;
    const record = keyspace.find(args[0]!);
    if (record === undefined) return null;
    const metadata = decodeMetadata(record.value);
    if (metadata !== undefined) return estimateCollectionBytes(keyspace, args[0]!, metadata);
    return (decodeChunksMetadata(record.value) ?? record.value).length;
  },
});
