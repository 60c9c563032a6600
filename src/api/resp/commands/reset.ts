/** RESET */
import { SimpleString } from '../../../store/reply.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';
import { noteFormerChoice } from './promised-copies.js';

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
    noteFormerChoice(client);
    server.monitors.remove(client);
    server.places?.logIn(client.link.ends, undefined);
    client.reset(server.defaultBucket() ?? client.bucket, server.access.defaultAccount);
    return RESET;
  },
};
