/** QUOIN.READ bucket key [R replicas] -> the value, or its length if it is long */
import { LIMITS } from '../../../../base/limits.js';
import { get } from '../../../../commands/string/get.js';
import type { Reply } from '../../../../keyspace/reply.js';
import type { ReplyTransform } from '../../session/transaction.js';
import type { ConnectionCommand } from '../connection-command.js';
import { BucketCallOptions, submitBucketCall } from './bucket-call.js';

export const KEY_AFTER_BUCKET = { firstKey: 2, lastKey: 2, keyStep: 1 } as const;
export const READ_OPTIONS: ReadonlySet<string> = new Set(['r']);

/** A long value would delay all replies behind it, so the client fetches it on another connection. */
export function replaceLongValueWithLength(value: Reply): Reply {
  return Buffer.isBuffer(value) && value.length > LIMITS.maxPipelinedValueBytes ? value.length : value;
}

const SHORT_VALUES: ReplyTransform = { transform: replaceLongValueWithLength };

export const quoinRead: ConnectionCommand = {
  ...KEY_AFTER_BUCKET,
  name: 'quoin.read',
  arity: -3,
  flags: ['readonly', 'fast'],
  category: 'string',
  since: '0.2.0',
  summary: 'Returns the value of a key of any bucket; for a long value, only its length.',
  syntax: 'bucket key [R replicas]',
  complexity: 'O(1)',
  inTransaction: 'refused',
  run(client, callArgs, server) {
    let options: BucketCallOptions | undefined;
    if (callArgs.length > 2) {
      options = new BucketCallOptions();
      const error = options.read(callArgs, 2, READ_OPTIONS);
      if (error !== undefined) return error;
    }
    return submitBucketCall(client, server, get, callArgs, [callArgs[1]!], options, SHORT_VALUES);
  },
};
