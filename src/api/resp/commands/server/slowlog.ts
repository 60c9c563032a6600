/** SLOWLOG GET | LEN | RESET */

import { OK } from '../../../../keyspace/reply.js';
import { maySeeArguments, REDACTED_ARGUMENT } from '../../info/slowlog.js';
import { bulk, parseIntegerArg } from '../../wire/args.js';
import { invalidArgument } from '../../wire/messages.js';
import { container } from '../container.js';

const DEFAULT_COUNT = 10;

export const slowlog = container({
  name: 'slowlog',
  category: 'server',
  since: '2.2.12',
  summary: 'Inspects the log of slow commands.',
  flags: ['admin', 'loading', 'stale'],
  inTransaction: 'queued',
  subcommands: [
    {
      name: 'get',
      arity: -2,
      since: '2.2.12',
      usage: '[<count>]',
      summary: `Return the newest <count> entries (default ${DEFAULT_COUNT}, -1 for all).`,
      run(client, args, server) {
        const count = args.length === 0 ? DEFAULT_COUNT : parseIntegerArg(args[0]);
        if (count === undefined || count < -1 || args.length > 1) {
          return invalidArgument('count should be greater than or equal to -1');
        }
        const { slowLog } = server;
        return slowLog
          .latest(count === -1 ? slowLog.length : count)
          .map((entry) => [
            entry.id,
            Math.floor(entry.wallMs / 1000),
            entry.durationMicros,
            maySeeArguments(client.account, entry.scope)
              ? entry.argv
              : [entry.argv[0]!, bulk(REDACTED_ARGUMENT)],
            bulk(entry.address),
            bulk(entry.clientName),
          ]);
      },
    },
    {
      name: 'len',
      arity: 2,
      since: '2.2.12',
      summary: 'Return how many entries there are.',
      run: (_client, _args, server) => server.slowLog.length,
    },
    {
      name: 'reset',
      arity: 2,
      since: '2.2.12',
      summary: 'Forget all entries.',
      run(_client, _args, server) {
        server.slowLog.reset();
        return OK;
      },
    },
  ],
});
