/** DISCARD */
import { OK } from '../../../../keyspace/reply.js';
import { invalidArgument } from '../../wire/messages.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

const WITHOUT_MULTI = invalidArgument('DISCARD without MULTI');

export const discard: ConnectionCommand = {
  ...KEYLESS,
  name: 'discard',
  arity: 1,
  flags: ['noscript', 'loading', 'stale', 'fast'],
  category: 'transactions',
  since: '2.0.0',
  summary: 'Discards the transaction and unwatches all keys.',
  syntax: '',
  complexity: 'O(1)',
  inTransaction: 'immediate',
  run(client) {
    if (client.transaction === undefined) return WITHOUT_MULTI;
    client.endTransaction();
    return OK;
  },
};
