/** READONLY [STALE [milliseconds]] */
import { OK } from '../../../../keyspace/reply.js';
import { lower, parseIntegerArg } from '../../wire/args.js';
import { invalidArgument, wrongArity } from '../../wire/messages.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

export const readonly: ConnectionCommand = {
  ...KEYLESS,
  name: 'readonly',
  arity: -1,
  flags: ['fast', 'loading', 'stale'],
  category: 'cluster',
  since: '3.0.0',
  summary:
    'Serves reads from this node: still linearizable, or with STALE from its replica, whose data may be at most this number of milliseconds old.',
  syntax: '',
  complexity: 'O(1)',
  inTransaction: 'queued',
  run(client, args) {
    // Redis accepts no arguments.
    if (args.length > 2 || (args.length > 0 && lower(args[0]) !== 'stale')) return wrongArity('readonly');
    const maxStalenessMs = parseIntegerArg(args[1]);
    if (args.length === 2 && (maxStalenessMs === undefined || maxStalenessMs < 0))
      return invalidArgument('the staleness must be a number of milliseconds');
    if (maxStalenessMs !== undefined) client.readConsistency = { maxStalenessMs };
    else client.readConsistency = args.length === 1 ? 'stale' : 'follower';
    return OK;
  },
};
