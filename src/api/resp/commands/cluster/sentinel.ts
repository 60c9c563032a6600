/** SENTINEL: the subcommands with which clients find the master (`sentinel/sentinel.ts`). */
import { splitAddress } from '../../../../base/network/address.js';
import type { NodeDescription } from '../../../../cluster/map.js';
import { ErrorReply, MapReply, NULL_ARRAY, type Reply, SimpleString } from '../../../../keyspace/reply.js';
import { clusterNodeId } from '../../info/cluster-view.js';
import type { ServerState } from '../../server-state.js';
import { bulk } from '../../wire/args.js';
import { invalidArgument } from '../../wire/messages.js';
import { container, type RunnableSubcommand } from '../container.js';

/** node-redis tries the next Sentinel after an error, but stays with one that shows its master as down. */
const NO_MASTER = new ErrorReply('NO_LEADER', 'NOQUORUM this node knows no leader; try another Sentinel');

type Fields = Readonly<Record<string, string | number>>;

function describeInstance(server: ServerState, node: NodeDescription, role: string, more: Fields): Reply {
  const { host, port } = splitAddress(node.resp);
  const flags = role === 'master' || server.sentinel.isUp(node.id) ? role : `s_down,${role},disconnected`;
  const fields = { name: node.resp, ip: host, port, runid: clusterNodeId(node.id), flags, ...more };
  return new MapReply(Object.entries(fields).map(([name, value]) => [bulk(name), bulk(String(value))]));
}

function describeMaster(server: ServerState, master: NodeDescription): Reply {
  const count = server.sentinel.listNodes().length;
  return describeInstance(server, master, 'master', {
    name: server.sentinel.configuration.masterName,
    'role-reported': 'master',
    'config-epoch': server.node.status.map()?.epoch ?? 0,
    'num-slaves': count - 1,
    'num-other-sentinels': count - 1,
    quorum: Math.floor(count / 2) + 1,
  });
}

function listReplicas(server: ServerState, master: NodeDescription | undefined): Reply {
  if (master === undefined) return [];
  const { host, port } = splitAddress(master.resp);
  const fields = { 'master-link-status': 'ok', 'master-host': host, 'master-port': port };
  const replicas = server.sentinel.listNodes().filter(({ id }) => id !== master.id);
  return replicas.map((node) => describeInstance(server, node, 'slave', fields));
}

function listSentinels(server: ServerState): Reply {
  const others = server.sentinel.listNodes().filter(({ id }) => id !== server.node.id);
  return others.map((node) => describeInstance(server, node, 'sentinel', { name: clusterNodeId(node.id) }));
}

function describeAddress(_server: ServerState, master: NodeDescription | undefined): Reply {
  if (master === undefined) return NULL_ARRAY;
  const { host, port } = splitAddress(master.resp);
  return [bulk(host), bulk(String(port))];
}

function checkQuorum(server: ServerState, master: NodeDescription | undefined): Reply {
  const usable = server.sentinel.listNodes().filter(({ id }) => server.sentinel.isUp(id));
  return master === undefined ? NO_MASTER : new SimpleString(`OK ${usable.length} usable Sentinels.`);
}

interface MasterQuery {
  /** The subcommand with its synonyms. */
  readonly names: readonly string[];
  readonly summary: string;
  /** The reply to another name than the master's. It is absent if the subcommand takes no name. */
  readonly unknown?: Reply;
  reply(server: ServerState, master: NodeDescription | undefined): Reply;
}

const UNKNOWN_MASTER = invalidArgument('No such master with that name');

const QUERIES: readonly MasterQuery[] = [
  {
    names: ['get-master-addr-by-name', 'get-primary-addr-by-name'],
    summary: 'Return the host and port of the master.',
    unknown: NULL_ARRAY,
    reply: describeAddress,
  },
  {
    names: ['master', 'primary'],
    summary: 'Describe the master.',
    unknown: UNKNOWN_MASTER,
    reply: (server, master) => (master === undefined ? NO_MASTER : describeMaster(server, master)),
  },
  {
    names: ['masters', 'primaries'],
    summary: 'Return a list with the master, which is empty while there is none.',
    reply: (server, master) => (master === undefined ? [] : [describeMaster(server, master)]),
  },
  {
    names: ['replicas', 'slaves'],
    summary: 'Describe the nodes besides the master.',
    unknown: UNKNOWN_MASTER,
    reply: listReplicas,
  },
  {
    names: ['sentinels'],
    summary: 'Describe the nodes besides this one.',
    unknown: UNKNOWN_MASTER,
    reply: listSentinels,
  },
  {
    names: ['ckquorum'],
    summary: 'Check that this node knows a master.',
    unknown: UNKNOWN_MASTER,
    reply: checkQuorum,
  },
];

function toSubcommands(query: MasterQuery): RunnableSubcommand[] {
  const { names, summary, unknown } = query;
  return names.map((name) => ({
    name,
    summary,
    since: '2.8.4',
    ...(unknown === undefined ? { arity: 2 } : { arity: 3, usage: '<master-name>' }),
    async run(client, args, server) {
      client.isSentinelClient = true;
      if (unknown !== undefined && !args[0]!.equals(bulk(server.sentinel.configuration.masterName)))
        return unknown;
      return query.reply(server, await server.sentinel.awaitMaster());
    },
  }));
}

export const sentinel = container({
  name: 'sentinel',
  category: 'cluster',
  since: '2.8.4',
  summary: 'Names the node to connect to, as Redis Sentinel does.',
  flags: ['noscript', 'loading', 'stale'],
  inTransaction: 'refused',
  subcommands: [
    ...QUERIES.flatMap(toSubcommands),
    {
      name: 'myid',
      arity: 2,
      since: '6.2.0',
      summary: 'Return the id of this node.',
      run: (_client, _args, server) => bulk(clusterNodeId(server.node.id)),
    },
  ],
});
