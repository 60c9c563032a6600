/** ASKING: accepted for Redis Cluster clients; any node serves moving slots, so it has no effect. */
import { OK } from '../../../../keyspace/reply.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

export const asking: ConnectionCommand = {
  ...KEYLESS,
  name: 'asking',
  arity: 1,
  flags: ['fast'],
  category: 'cluster',
  since: '3.0.0',
  summary: 'Accepted for clients that follow ASK redirections.',
  syntax: '',
  complexity: 'O(1)',
  inTransaction: 'queued',
  run() {
    return OK;
  },
};
