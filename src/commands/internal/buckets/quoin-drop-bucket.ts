/** quoin.drop-bucket description -> 1, or 0 when it was not open: the group's keys of the bucket are removed. */
import { tryDecodeBucket } from '../../../keyspace/bucket-codec.js';
import { ErrorReply } from '../../../keyspace/reply.js';
import { defineCommand } from '../../definition.js';
import { EVERY_GROUP } from '../../shapes.js';

export const quoinDropBucket = defineCommand({
  ...EVERY_GROUP,
  name: 'quoin.drop-bucket',
  id: 109,
  arity: 2,
  flags: ['write', 'admin'],
  category: 'server',
  summary: 'Drops a bucket and its keys from a group.',
  inEventualBuckets: 'control',
  execute(context, args) {
    const bucket = tryDecodeBucket(args[0]!);
    if (bucket instanceof ErrorReply) return bucket;
    return context.control?.dropBucket(bucket.id) === true ? 1 : 0;
  },
});
