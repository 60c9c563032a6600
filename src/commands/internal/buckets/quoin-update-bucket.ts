/** quoin.update-bucket description -> OK: changes the bucket's time to live for later writes. */
import { tryDecodeBucket } from '../../../keyspace/bucket-codec.js';
import { ErrorReply, OK } from '../../../keyspace/reply.js';
import { defineCommand } from '../../definition.js';
import { EVERY_GROUP } from '../../shapes.js';

export const quoinUpdateBucket = defineCommand({
  ...EVERY_GROUP,
  name: 'quoin.update-bucket',
  id: 108,
  arity: 2,
  flags: ['write', 'admin'],
  category: 'server',
  summary: 'Changes the policy of a bucket in a group.',
  inEventualBuckets: 'control',
  execute(context, args) {
    const bucket = tryDecodeBucket(args[0]!);
    if (bucket instanceof ErrorReply) return bucket;
    if (context.control?.isBucketOpen(bucket.id) !== true)
      return ErrorReply.of('UNKNOWN_BUCKET', `bucket ${bucket.name} is not open in this group`);
    context.control.openBucket(bucket);
    return OK;
  },
});
