/** SHUTDOWN [NOSAVE | SAVE] [NOW] [FORCE] [ABORT] */
import { SYNTAX_ERROR } from '../../../../keyspace/arguments.js';
import { OK } from '../../../../keyspace/reply.js';
import { auditCommand } from '../../session/rights.js';
import { lower } from '../../wire/args.js';
import { invalidArgument } from '../../wire/messages.js';
import { type ConnectionCommand, KEYLESS, SUBMITTED } from '../connection-command.js';

const NOT_IN_PROGRESS = invalidArgument('No shutdown in progress.');

export const shutdown: ConnectionCommand = {
  ...KEYLESS,
  name: 'shutdown',
  arity: -1,
  flags: ['admin', 'noscript', 'loading', 'stale'],
  category: 'server',
  since: '1.0.0',
  summary: 'Stops this node; what was acknowledged is in its log.',
  syntax: '[NOSAVE|SAVE] [NOW] [FORCE] [ABORT]',
  complexity: 'O(1)',
  inTransaction: 'refused',
  run(client, args, server) {
    const options = args.map(lower);
    if (options.includes('save') && options.includes('nosave')) return SYNTAX_ERROR;
    for (const option of options) {
      if (option === 'abort') return args.length === 1 ? NOT_IN_PROGRESS : SYNTAX_ERROR;
      if (option !== 'nosave' && option !== 'save' && option !== 'now' && option !== 'force')
        return SYNTAX_ERROR;
    }
    // As in Redis, success has no reply: the connection ends with the process, when the data directory is free.
    const entry = server.table.byName(Buffer.from('shutdown'));
    if (entry !== undefined) auditCommand(client, entry, args, OK, server.access);
    client.link.keepUntilEnd();
    server.shutDown();
    return SUBMITTED;
  },
};
