/** QUOIN.REMOVE bucket key [IF condition] [W replicas] [TOKEN token] [STAMP session sequence acknowledged-below version] -> 1, or 0 when there was nothing */
import { encodeDeleteArguments, quoinDelete } from '../../../store/commands/quoin-delete.js';
import { CallOptions, submitCall } from '../bucket-call.js';
import type { ConnectionCommand } from '../connection-command.js';
import { KEY_BEHIND_BUCKET } from './quoin-read.js';

const OPTIONS: ReadonlySet<string> = new Set(['if', 'w', 'token', 'stamp']);

export const quoinRemove: ConnectionCommand = {
  ...KEY_BEHIND_BUCKET,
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
  run(client, words, server) {
    const options = new CallOptions();
    const wrong = options.read(words, 2, OPTIONS);
    if (wrong !== undefined) return wrong;
    const args = encodeDeleteArguments(words[1]!, options.condition);
    return submitCall(client, server, quoinDelete, words, args, options, undefined);
  },
};
