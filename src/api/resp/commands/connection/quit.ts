/** QUIT */
import { OK } from '../../../../keyspace/reply.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

export const quit: ConnectionCommand = {
  ...KEYLESS,
  name: 'quit',
  arity: -1,
  flags: ['fast', 'loading', 'stale', 'noscript', 'no_auth'],
  category: 'connection',
  since: '1.0.0',
  summary: 'Closes the connection after all pending replies are sent.',
  syntax: '',
  complexity: 'O(1)',
  inTransaction: 'immediate',
  run(client) {
    client.link.closeAfterReply();
    return OK;
  },
};
