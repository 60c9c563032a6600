/** MONITOR: see `monitors.ts`. */
import { OK } from '../../../../keyspace/reply.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

export const monitor: ConnectionCommand = {
  ...KEYLESS,
  name: 'monitor',
  arity: 1,
  flags: ['admin', 'noscript', 'loading', 'stale'],
  category: 'server',
  since: '1.0.0',
  summary: 'Streams the commands that Redis clients send to this node.',
  syntax: '',
  complexity: 'O(1)',
  inTransaction: 'refused',
  run(client, _args, server) {
    server.monitors.add(client);
    return OK;
  },
};
