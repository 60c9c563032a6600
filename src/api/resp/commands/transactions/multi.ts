/** MULTI */
import { OK } from '../../../../keyspace/reply.js';
import { ClientTransaction } from '../../session/transaction.js';
import { invalidArgument } from '../../wire/messages.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

const NESTED = invalidArgument('MULTI calls can not be nested');

export const multi: ConnectionCommand = {
  ...KEYLESS,
  name: 'multi',
  arity: 1,
  flags: ['noscript', 'loading', 'stale', 'fast'],
  category: 'transactions',
  since: '1.2.0',
  summary: 'Starts a transaction: later commands are queued until EXEC.',
  syntax: '',
  complexity: 'O(1)',
  inTransaction: 'immediate',
  run(client) {
    if (client.transaction !== undefined) return NESTED;
    client.transaction = new ClientTransaction();
    return OK;
  },
};
