/** QUOIN.WRITE bucket key value [TTL ms] [IF condition] [W replicas] [TOKEN token] [STAMP session sequence acknowledged-below version] -> the new version */
import { encodePutArguments, quoinPut } from '../../../../commands/internal/quoin-put.js';
import type { ConnectionCommand } from '../connection-command.js';
import { BucketCallOptions, submitBucketCall } from './bucket-call.js';
import { KEY_AFTER_BUCKET } from './quoin-read.js';

const OPTIONS: ReadonlySet<string> = new Set(['ttl', 'if', 'w', 'token', 'stamp']);

export const quoinWrite: ConnectionCommand = {
  ...KEY_AFTER_BUCKET,
  name: 'quoin.write',
  arity: -4,
  flags: ['write', 'denyoom', 'fast'],
  category: 'string',
  since: '0.2.0',
  summary: 'Sets a key of any bucket and returns its version; retries with the same STAMP are applied once.',
  syntax:
    'bucket key value [TTL milliseconds] [IF any|absent|present|version] [W replicas] [TOKEN token] [STAMP session sequence acknowledged-below version]',
  complexity: 'O(1)',
  inTransaction: 'refused',
  run(client, callArgs, server) {
    const options = new BucketCallOptions();
    const error = options.read(callArgs, 3, OPTIONS);
    if (error !== undefined) return error;
    const args = encodePutArguments(callArgs[1]!, callArgs[2]!, options.ttl, options.condition);
    return submitBucketCall(client, server, quoinPut, callArgs, args, options, undefined);
  },
};
