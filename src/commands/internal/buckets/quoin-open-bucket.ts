/**
 * quoin.open-bucket description -> OK
 *
 * Logged before any command uses the bucket, so that applying the log does not depend on the cluster map. An open bucket gets the new
 * description.
 */
import { tryDecodeBucket } from '../../../keyspace/bucket-codec.js';
import { ErrorReply, OK } from '../../../keyspace/reply.js';
import { defineCommand } from '../../definition.js';
import { EVERY_GROUP } from '../../shapes.js';

export const quoinOpenBucket = defineCommand({
  ...EVERY_GROUP,
  name: 'quoin.open-bucket',
  id: 107,
  arity: 2,
  flags: ['write', 'admin'],
  category: 'server',
  summary: 'Opens a bucket in a group.',
  inEventualBuckets: 'control',
  execute(context, args) {
    const bucket = tryDecodeBucket(args[0]!);
    if (bucket instanceof ErrorReply) return bucket;
    context.control?.openBucket(bucket);
    return OK;
  },
});
