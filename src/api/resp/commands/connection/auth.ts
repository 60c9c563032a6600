/** AUTH [username] password */
import { DEFAULT_USER } from '../../../../access/user.js';
import { SYNTAX_ERROR } from '../../../../keyspace/arguments.js';
import { OK } from '../../../../keyspace/reply.js';
import { checkRemoteClient, logInClient } from '../../session/login.js';
import { invalidArgument } from '../../wire/messages.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

const NO_PASSWORD = invalidArgument(
  'AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?',
);

export const auth: ConnectionCommand = {
  ...KEYLESS,
  name: 'auth',
  arity: -2,
  flags: ['noscript', 'loading', 'stale', 'fast', 'no_auth'],
  category: 'connection',
  since: '1.0.0',
  summary: 'Authenticates the connection.',
  syntax: '[username] password',
  complexity: 'O(1)',
  inTransaction: 'queued',
  run(client, args, server) {
    if (args.length > 2) return SYNTAX_ERROR;
    if (args.length === 1 && server.access.openAccount !== undefined)
      return checkRemoteClient(client, server) ?? NO_PASSWORD;
    const name = args.length === 2 ? args[0]!.toString('utf8') : DEFAULT_USER;
    return logInClient(client, server, 'AUTH', name, args.at(-1)!, () => OK);
  },
};
