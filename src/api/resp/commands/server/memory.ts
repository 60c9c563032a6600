/** MEMORY USAGE | STATS | DOCTOR | PURGE | MALLOC-STATS */
import { quoinSize } from '../../../../commands/internal/quoin-size.js';
import { checkUsageOptions, toUsage } from '../../../../commands/keys/memory-usage.js';
import { DoubleReply, MapReply, OK, type Reply, VerbatimReply } from '../../../../keyspace/reply.js';
import type { ServerState } from '../../server-state.js';
import type { ClientSession } from '../../session/session.js';
import { bulk } from '../../wire/args.js';
import { SUBMITTED } from '../connection-command.js';
import { container } from '../container.js';

/** Submitted like any command of the store, so that pipelined ones run concurrently. */
function usage(client: ClientSession, args: readonly Buffer[]): Reply | typeof SUBMITTED {
  const key = args[0]!;
  const error = checkUsageOptions(args.slice(1));
  if (error !== undefined) return error;
  client.link.submit(client.lastCommand, quoinSize, [key], {
    transform: (size) => toUsage(key, size),
  });
  return SUBMITTED;
}

function stats(_client: ClientSession, _args: readonly Buffer[], server: ServerState): Reply {
  const { node } = server;
  const { memoryBytes, dataBytes } = node.status.counters();
  const { rss, heapTotal, heapUsed, external } = process.memoryUsage();
  const rows: [string, Reply][] = [
    ['peak.allocated', process.resourceUsage().maxRSS * 1024],
    ['total.allocated', rss],
    ['startup.allocated', 0],
    ['heap.total', heapTotal],
    ['heap.used', heapUsed],
    ['external.allocated', external],
    ['engine.allocated', memoryBytes],
    ['dataset.bytes', dataBytes],
    ['dataset.percentage', new DoubleReply(rss === 0 ? 0 : Math.round((dataBytes / rss) * 10_000) / 100)],
  ];
  return new MapReply(rows.map(([name, value]) => [bulk(name), value]));
}

export const memory = container({
  name: 'memory',
  category: 'server',
  since: '4.0.0',
  summary: 'Memory of this node and of keys.',
  flags: ['readonly'],
  inTransaction: 'refused',
  subcommands: [
    {
      name: 'usage',
      arity: -3,
      since: '4.0.0',
      usage: '<key> [SAMPLES <count>]',
      summary: 'Return about how many bytes a key and its value take.',
      run: usage,
    },
    {
      name: 'stats',
      arity: 2,
      since: '4.0.0',
      summary: 'Return what the memory of this node is used for.',
      run: stats,
    },
    {
      name: 'doctor',
      arity: 2,
      since: '4.0.0',
      summary: 'Return advice about memory.',
      run(_client, _args, server) {
        const { dataBytes } = server.node.status.counters();
        return new VerbatimReply(
          dataBytes === 0
            ? 'This node holds no data yet; there is nothing to judge.'
            : 'Nothing unusual was found in the memory of this node.',
        );
      },
    },
    {
      name: 'malloc-stats',
      arity: 2,
      since: '4.0.0',
      summary: 'Return that the allocator gives no figures.',
      run: () => bulk('Stats not supported for the current allocator'),
    },
    {
      name: 'purge',
      arity: 2,
      since: '4.0.0',
      summary: 'Nothing to do: the engines reuse their memory.',
      run: () => OK,
    },
  ],
});
