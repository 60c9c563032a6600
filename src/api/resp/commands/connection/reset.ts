/** RESET */
import { SimpleString } from '../../../../keyspace/reply.js';
import { recordWriteQuorum } from '../cluster/guaranteed-replicas.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

const RESET = new SimpleString('RESET');

export const reset: ConnectionCommand = {
  ...KEYLESS,
  name: 'reset',
  arity: 1,
  flags: ['fast', 'loading', 'stale', 'noscript', 'no_auth'],
  category: 'connection',
  since: '6.2.0',
  summary: 'Resets the connection to its initial state.',
  syntax: '',
  complexity: 'O(1)',
  inTransaction: 'immediate',
  run(client, _args, server) {
    recordWriteQuorum(client);
    server.monitors.remove(client);
    server.connectionLimiter?.logIn(client.link.ends, undefined);
    client.reset(server.defaultBucket() ?? client.bucket, server.access.defaultAccount);
    return RESET;
  },
};
