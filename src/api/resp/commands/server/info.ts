/** INFO [section ...] */
import { isNumberedDatabase } from '../../../../base/databases.js';
import { VerbatimReply } from '../../../../keyspace/reply.js';
import { DEFAULT_SECTIONS, INFO_SECTIONS } from '../../info/info-sections.js';
import { renderSentinelInfo } from '../../sentinel/port.js';
import type { ServerState } from '../../server-state.js';
import type { ClientSession } from '../../session/session.js';
import { queriesEachNode } from '../../session/visible-groups.js';
import { lower } from '../../wire/args.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

function parseSections(args: readonly Buffer[]): ReadonlySet<string> {
  const wanted = new Set<string>();
  for (const arg of args) {
    const name = lower(arg);
    if (name === 'all' || name === 'everything')
      for (const section of INFO_SECTIONS.keys()) wanted.add(section);
    else if (name === 'default') for (const section of DEFAULT_SECTIONS) wanted.add(section);
    else wanted.add(name);
  }
  if (args.length === 0) for (const section of DEFAULT_SECTIONS) wanted.add(section);
  return wanted;
}

/**
 * Tools that detect a Redis Cluster switch to database 0, so a node hides it wherever other databases are in use. But redis-py 4 and
 * `redis-cli --cluster` insist on a cluster, in a plain INFO in database 0.
 */
function presentsCluster(server: ServerState, args: readonly Buffer[], client: ClientSession): boolean {
  if (queriesEachNode(client, server)) return true;
  // StackExchange.Redis sends SENTINEL and then INFO SERVER to its master, and refuses keys of several slots in a cluster.
  if (client.isSentinelClient && args.length > 0 && server.sentinel.addresses.hasSentinelPort) return false;
  if (client.isSelectedByNumber && client.bucket.id !== 0) return false;
  return args.length === 0 || server.node.status.map()?.buckets.some(isNumberedDatabase) !== true;
}

/** `client` is undefined for a script. */
export function renderInfo(
  server: ServerState,
  args: readonly Buffer[],
  client?: ClientSession,
): VerbatimReply {
  const wanted = parseSections(args);
  const isCluster = client === undefined || presentsCluster(server, args, client);
  const parts: string[] = [];
  for (const [name, section] of INFO_SECTIONS) {
    if (!wanted.has(name)) continue;
    const { title, rows } = section(server, { rights: client?.account.rights, isCluster });
    parts.push(`# ${title}\r\n${rows.map(([key, value]) => `${key}:${value}\r\n`).join('')}`);
  }
  return new VerbatimReply(parts.join('\r\n'));
}

export const info: ConnectionCommand = {
  ...KEYLESS,
  name: 'info',
  arity: -1,
  flags: ['loading', 'stale'],
  category: 'server',
  since: '1.0.0',
  summary: 'Returns information and statistics about this node.',
  syntax: '[section...]',
  complexity: 'O(1)',
  inTransaction: 'queued',
  followsWrites: true,
  run(client, args, server) {
    if (client.isOnSentinelPort) return renderSentinelInfo(server, args);
    const { keyCounter, node } = server;
    const render = (): VerbatimReply => renderInfo(server, args, client);
    const mustCount =
      parseSections(args).has('keyspace') &&
      node.status.state().phase === 'serving' &&
      (args.length > 0 || !keyCounter.isRecent);
    return mustCount ? keyCounter.refresh().then(render) : render();
  },
};
