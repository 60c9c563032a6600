/** QUOIN.REMOVE bucket key [IF condition] [W replicas] [TOKEN token] [STAMP session sequence acknowledged-below version] -> 1, or 0 when there was nothing */
import { encodeDeleteArguments, quoinDelete } from '../../../../commands/internal/quoin-delete.js';
import type { ConnectionCommand } from '../connection-command.js';
import { BucketCallOptions, submitBucketCall } from './bucket-call.js';
import { KEY_AFTER_BUCKET } from './quoin-read.js';

const OPTIONS: ReadonlySet<string> = new Set(['if', 'w', 'token', 'stamp']);

export const quoinRemove: ConnectionCommand = {
  ...KEY_AFTER_BUCKET,
  name: 'quoin.remove',
  arity: -3,
  flags: ['write', 'fast'],
  category: 'generic',
  since: '0.2.0',
  summary: 'Removes a key of any bucket; retries with the same STAMP are applied once.',
  syntax:
    'bucket key [IF any|absent|present|version] [W replicas] [TOKEN token] [STAMP session sequence acknowledged-below version]',
  complexity: 'O(1)',
  inTransaction: 'refused',
  run(client, callArgs, server) {
    const options = new BucketCallOptions();
    const error = options.read(callArgs, 2, OPTIONS);
    if (error !== undefined) return error;
    const args = encodeDeleteArguments(callArgs[1]!, options.condition);
    return submitBucketCall(client, server, quoinDelete, callArgs, args, options, undefined);
  },
};
