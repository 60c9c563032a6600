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

/** This is the only error after which Predis tries the next Sentinel. */
const MASTER_UNKNOWN = new ErrorReply(
  'NO_LEADER',
  'IDONTKNOW this node knows no leader; try another Sentinel',
);

type Fields = Readonly<Record<string, string | number>>;

interface QueryContext {
  readonly server: ServerState;
  readonly isOnSentinelPort: boolean;
  readonly master: NodeDescription | undefined;
}

/** Predis reads the first five fields by their positions. */
function describeInstance(
  server: ServerState,
  node: NodeDescription,
  address: string,
  role: string,
  more: Fields,
): Reply {
  const { host, port } = splitAddress(address);
  const flags = role === 'master' || server.sentinel.isUp(node.id) ? role : `s_down,${role},disconnected`;
  const fields = { name: address, ip: host, port, runid: clusterNodeId(node.id), flags, ...more };
  return new MapReply(Object.entries(fields).map(([name, value]) => [bulk(name), bulk(String(value))]));
}

function describeMaster({ server, isOnSentinelPort, master }: QueryContext, name: string): Reply {
  if (master === undefined) return NO_MASTER;
  const { sentinel } = server;
  const count = sentinel.listNodes().length;
  return describeInstance(server, master, sentinel.findRedisAddress(master, isOnSentinelPort), 'master', {
    name,
    'role-reported': 'master',
    'config-epoch': server.node.status.map()?.epoch ?? 0,
    'num-slaves': isOnSentinelPort ? 0 : count - 1,
    'num-other-sentinels': count - 1,
    quorum: Math.floor(count / 2) + 1,
  });
}

function listMasters(context: QueryContext): Reply {
  const { server, master } = context;
  return master === undefined ? [] : server.sentinel.masterNames.map((name) => describeMaster(context, name));
}

/** The Sentinel port lists none, because its clients reject a replica whose ROLE is `master`. */
function listReplicas({ server, isOnSentinelPort, master }: QueryContext): Reply {
  if (master === undefined || isOnSentinelPort) return [];
  const { sentinel } = server;
  const { host, port } = splitAddress(sentinel.findRedisAddress(master, false));
  const fields = { 'master-link-status': 'ok', 'master-host': host, 'master-port': port };
  const replicas = sentinel.listNodes().filter(({ id }) => id !== master.id);
  return replicas.map((node) =>
    describeInstance(server, node, sentinel.findRedisAddress(node, false), 'slave', fields),
  );
}

function listSentinels({ server, isOnSentinelPort }: QueryContext): Reply {
  return server.sentinel
    .listOtherSentinels(isOnSentinelPort)
    .map(({ node, address }) =>
      describeInstance(server, node, address, 'sentinel', { name: clusterNodeId(node.id) }),
    );
}

/** Predis takes nil for a wrong name and gives up. So during an election the Sentinel port names the failed master, as Redis does. */
function describeAddress({ server: { sentinel }, isOnSentinelPort, master }: QueryContext): Reply {
  if (master === undefined && !isOnSentinelPort) return NULL_ARRAY;
  const named = master ?? sentinel.findFailedMaster();
  if (named === undefined) return MASTER_UNKNOWN;
  const { host, port } = splitAddress(sentinel.findRedisAddress(named, isOnSentinelPort));
  return [bulk(host), bulk(String(port))];
}

function checkQuorum({ server, master }: QueryContext): Reply {
  const usable = server.sentinel.listNodes().filter(({ id }) => server.sentinel.isUp(id));
  return master === undefined ? NO_MASTER : new SimpleString(`OK ${usable.length} usable Sentinels.`);
}

interface MasterQuery {
  /** The subcommand with its synonyms. */
  readonly names: readonly string[];
  readonly summary: string;
  /** The reply to another name than the master's. It is absent if the subcommand takes no name. */
  readonly unknown?: Reply;
  reply(context: QueryContext, masterName: string): Reply;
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
    reply: describeMaster,
  },
  {
    names: ['masters', 'primaries'],
    summary: 'Return a list with the master, which is empty while there is none.',
    reply: listMasters,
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
      const masterName = args[0]?.toString('latin1') ?? '';
      if (unknown !== undefined && !server.sentinel.masterNames.includes(masterName)) return unknown;
      const master = await server.sentinel.awaitMaster();
      if (query.reply === describeMaster && master !== undefined) {
        await server.sentinel.handovers.awaitDrain(client);
        client.hasDescribedMaster = true;
      }
      return query.reply({ server, isOnSentinelPort: client.isOnSentinelPort, master }, masterName);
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
