/** UNWATCH */
import { OK } from '../../../../keyspace/reply.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

export const unwatch: ConnectionCommand = {
  ...KEYLESS,
  name: 'unwatch',
  arity: 1,
  flags: ['noscript', 'loading', 'stale', 'fast'],
  category: 'transactions',
  since: '2.2.0',
  summary: 'Unwatches all keys.',
  syntax: '',
  complexity: 'O(1)',
  inTransaction: 'queued',
  run(client) {
    client.watched.clear();
    return OK;
  },
};
