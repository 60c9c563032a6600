/** QUOIN.ENTRY bucket key [R replicas] -> value (or its length, as QUOIN.READ), version, when it expires in milliseconds since 1970 */
import { quoinGet } from '../../../../commands/internal/quoin-get.js';
import { isArrayReply } from '../../../../keyspace/reply.js';
import type { ReplyTransform } from '../../session/transaction.js';
import type { ConnectionCommand } from '../connection-command.js';
import { BucketCallOptions, submitBucketCall } from './bucket-call.js';
import { KEY_AFTER_BUCKET, READ_OPTIONS, replaceLongValueWithLength } from './quoin-read.js';

const SHORT_VALUES: ReplyTransform = {
  transform: (reply) => (isArrayReply(reply) ? reply.map(replaceLongValueWithLength) : reply),
};

export const quoinEntry: ConnectionCommand = {
  ...KEY_AFTER_BUCKET,
  name: 'quoin.entry',
  arity: -3,
  flags: ['readonly', 'fast'],
  category: 'string',
  since: '0.2.0',
  summary: 'Returns value, version and time of expiry (0: none) of a key of any bucket.',
  syntax: 'bucket key [R replicas]',
  complexity: 'O(1)',
  inTransaction: 'refused',
  run(client, callArgs, server) {
    const options = new BucketCallOptions();
    const error = options.read(callArgs, 2, READ_OPTIONS);
    if (error !== undefined) return error;
    return submitBucketCall(client, server, quoinGet, callArgs, [callArgs[1]!], options, SHORT_VALUES);
  },
};
