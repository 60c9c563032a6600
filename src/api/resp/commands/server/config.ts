/** CONFIG GET | SET | RESETSTAT | REWRITE */
import { GlobPattern } from '../../../../keyspace/glob.js';
import { MapReply, OK } from '../../../../keyspace/reply.js';
import { bulk, lower } from '../../wire/args.js';
import { invalidArgument, wrongArity } from '../../wire/messages.js';
import { container } from '../container.js';

export const config = container({
  name: 'config',
  category: 'server',
  since: '2.0.0',
  summary: 'Settings of this node.',
  flags: ['admin', 'noscript', 'loading', 'stale'],
  inTransaction: 'queued',
  subcommands: [
    {
      name: 'get',
      arity: -3,
      since: '2.0.0',
      usage: '<pattern> [<pattern> ...]',
      summary: 'Return the settings whose names match.',
      run(_client, args, server) {
        const patterns = args.map((arg) => new GlobPattern(bulk(lower(arg))));
        const found = server.settings.read((name) => {
          const bytes = bulk(name);
          return patterns.some((pattern) => pattern.matches(bytes));
        });
        return new MapReply(found.map(([name, value]) => [bulk(name), bulk(value)]));
      },
    },
    {
      name: 'set',
      arity: -4,
      since: '2.0.0',
      usage: '<directive> <value> [<directive> <value> ...]',
      summary: 'Change settings of this node until it stops.',
      run(_client, args, server) {
        if (args.length % 2 !== 0) return wrongArity('config|set');
        const changes: [string, string][] = [];
        for (let i = 0; i < args.length; i += 2) {
          changes.push([lower(args[i]), args[i + 1]!.toString('utf8')]);
        }
        return server.settings.write(changes);
      },
    },
    {
      name: 'resetstat',
      arity: 2,
      since: '2.0.0',
      summary: 'Reset the statistics of this server.',
      run(_client, _args, server) {
        server.resetStatistics();
        return OK;
      },
    },
    {
      name: 'rewrite',
      arity: 2,
      since: '2.8.0',
      summary: 'Refused: settings live in the configuration file.',
      run: () => invalidArgument('The server is running without a config file'),
    },
  ],
});
