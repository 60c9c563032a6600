/** LATENCY LATEST | HISTORY event | RESET [event ...] | HISTOGRAM [command ...] | GRAPH event | DOCTOR */
import { MapReply, type Reply, VerbatimReply } from '../../../../keyspace/reply.js';
import type { ServerState } from '../../server-state.js';
import type { ClientSession } from '../../session/session.js';
import { bulk } from '../../wire/args.js';
import { invalidArgument } from '../../wire/messages.js';
import type { CommandEntry } from '../command-entry.js';
import { container } from '../container.js';

/** Widest bar of LATENCY GRAPH. */
const BAR_WIDTH = 60;

/** As in Redis: the cumulative number of calls up to each duration in microseconds, without repeated numbers. */
function buildHistogram({ calls, durations }: CommandEntry): Reply {
  const rows: [Reply, Reply][] = [];
  let total = 0;
  for (const [power, count] of durations.entries()) {
    total += count;
    if (count > 0) rows.push([2 ** power, total]);
  }
  return new MapReply([
    [bulk('calls'), calls],
    [bulk('histogram_usec'), new MapReply(rows)],
  ]);
}

function histogram(_client: ClientSession, names: readonly Buffer[], server: ServerState): Reply {
  const { table } = server;
  const entries = names.length === 0 ? table.entries : names.flatMap((name) => table.byName(name) ?? []);
  return new MapReply(
    entries.filter(({ calls }) => calls > 0).map((entry) => [bulk(entry.name), buildHistogram(entry)]),
  );
}

function graph(_client: ClientSession, args: readonly Buffer[], server: ServerState): Reply {
  const event = args[0]!.toString('utf8');
  const samples = server.latency.history(event);
  if (samples.length === 0) return invalidArgument(`No samples available for event '${event.slice(0, 128)}'`);
  const worstMs = Math.max(...samples.map(({ latencyMs }) => latencyMs));
  const nowSeconds = Math.floor(Date.now() / 1000);
  const lines = samples.map(({ atSeconds, latencyMs }) => {
    const bar = '#'.repeat(Math.ceil((latencyMs / Math.max(1, worstMs)) * BAR_WIDTH));
    return `${String(nowSeconds - atSeconds).padStart(8)} s ago ${String(latencyMs).padStart(7)} ms ${bar}\n`;
  });
  return new VerbatimReply(lines.join(''));
}

function diagnose(server: ServerState): string {
  const { thresholdMs } = server.latency;
  if (thresholdMs === 0)
    return 'Latency is not monitored. CONFIG SET latency-monitor-threshold <milliseconds> records what takes longer.';
  const events = server.latency.latest();
  if (events.length === 0) return `Nothing has taken longer than ${thresholdMs} ms.`;
  const lines = events.map(({ event, maxMs }) => {
    const { length } = server.latency.history(event);
    return `${event}: spikes in ${length} different seconds, the worst of ${maxMs} ms.`;
  });
  return [...lines, 'SLOWLOG GET shows slow commands, INFO stats the time that the disk takes to sync.'].join(
    '\n',
  );
}

export const latency = container({
  name: 'latency',
  category: 'server',
  since: '2.8.13',
  summary: 'Latency spikes above latency-monitor-threshold.',
  flags: ['admin', 'noscript', 'loading', 'stale'],
  inTransaction: 'queued',
  subcommands: [
    {
      name: 'latest',
      arity: 2,
      since: '2.8.13',
      summary: 'Return the newest and the worst spike of every event.',
      run: (_client, _args, server) =>
        server.latency
          .latest()
          .map(({ event, sample, maxMs }) => [bulk(event), sample.atSeconds, sample.latencyMs, maxMs]),
    },
    {
      name: 'history',
      arity: 3,
      since: '2.8.13',
      usage: '<event>',
      summary: 'Return the spikes of an event.',
      run: (_client, args, server) =>
        server.latency
          .history(args[0]?.toString('utf8') ?? '')
          .map(({ atSeconds, latencyMs }) => [atSeconds, latencyMs]),
    },
    {
      name: 'reset',
      arity: -2,
      since: '2.8.13',
      usage: '[<event> ...]',
      summary: 'Forget the spikes of some events, or of all.',
      run: (_client, args, server) => server.latency.reset(args.map((arg) => arg.toString('utf8'))),
    },
    {
      name: 'histogram',
      arity: -2,
      since: '7.0.0',
      usage: '[<command> ...]',
      summary: 'Return how long some commands took, or all.',
      run: histogram,
    },
    {
      name: 'graph',
      arity: 3,
      since: '2.8.13',
      usage: '<event>',
      summary: 'Return the spikes of an event as bars.',
      run: graph,
    },
    {
      name: 'doctor',
      arity: 2,
      since: '2.8.13',
      summary: 'Return a report on the latency spikes.',
      run: (_client, _args, server) => new VerbatimReply(diagnose(server)),
    },
  ],
});
