/** READWRITE */
import { OK } from '../../../../keyspace/reply.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

export const readwrite: ConnectionCommand = {
  ...KEYLESS,
  name: 'readwrite',
  arity: 1,
  flags: ['fast', 'loading', 'stale'],
  category: 'cluster',
  since: '3.0.0',
  summary: 'Ends READONLY: reads are served by the leader.',
  syntax: '',
  complexity: 'O(1)',
  inTransaction: 'queued',
  run(client) {
    client.readConsistency = 'linearizable';
    return OK;
  },
};
