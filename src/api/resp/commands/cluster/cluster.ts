/** CLUSTER: shows the cluster map as Redis Cluster's clients expect it. Subcommands that would change it are refused. */

import { splitAddress } from '../../../../base/network/address.js';
import { computeSlot, SLOT_COUNT } from '../../../../base/slots.js';
import type { NodeDescription } from '../../../../cluster/map.js';
import { NOT_AN_INTEGER, quoteArg } from '../../../../keyspace/arguments.js';
import { MapReply, type Reply } from '../../../../keyspace/reply.js';
import { clusterInfo, clusterNodeId, listClusterShards, nodeLines } from '../../info/cluster-view.js';
import { listKeysInSlot } from '../../info/slot-keys.js';
import type { ServerState } from '../../server-state.js';
import { checkSlotView } from '../../session/cut-off.js';
import type { ClientSession } from '../../session/session.js';
import { bulk, parseIntegerArg } from '../../wire/args.js';
import { invalidArgument, notSupported } from '../../wire/messages.js';
import { container, type RunnableSubcommand } from '../container.js';

function slots(client: ClientSession, server: ServerState): Reply {
  const describe = (node: NodeDescription): Reply => {
    const { host, port } = splitAddress(node.resp);
    return [bulk(host), port, bulk(clusterNodeId(node.id)), []];
  };
  const ranges = listClusterShards(server.node, client.bucket).flatMap((shard) =>
    shard.ranges.map((range) => ({ range, nodes: [shard.master, ...shard.replicas] })),
  );
  ranges.sort((left, right) => left.range.first - right.range.first);
  return ranges.map(({ range, nodes }) => [range.first, range.last, ...nodes.map(describe)]);
}

function shards(client: ClientSession, server: ServerState): Reply {
  const { node } = server;
  const status = new Map(node.status.groupStatus().map((one) => [one.group, one]));
  return listClusterShards(node, client.bucket).map((shard) => {
    const local = status.get(shard.group.id)?.local;
    const describe = (one: NodeDescription): Reply => {
      const offset = one.id === node.id ? local?.appliedIndex : local?.matchIndexes[one.id];
      const connected = one.id === node.id || node.status.peerConnected(one.id);
      const { host, port } = splitAddress(one.resp);
      return new MapReply([
        [bulk('id'), bulk(clusterNodeId(one.id))],
        [bulk('port'), port],
        [bulk('ip'), bulk(host)],
        [bulk('endpoint'), bulk(host)],
        [bulk('role'), bulk(one === shard.master ? 'master' : 'replica')],
        [bulk('replication-offset'), offset ?? 0],
        [bulk('health'), bulk(connected ? 'online' : 'fail')],
      ]);
    };
    return new MapReply([
      [bulk('slots'), shard.ranges.flatMap((range) => [range.first, range.last])],
      [bulk('nodes'), [shard.master, ...shard.replicas].map(describe)],
    ]);
  });
}

function unknownNode(id: Buffer): Reply {
  return invalidArgument(`Unknown node ${quoteArg(id)}`);
}

function replicas(client: ClientSession, args: readonly Buffer[], server: ServerState): Reply {
  const id = args[0]!.toString('latin1');
  const lines = nodeLines(server.node, client.bucket);
  const master = lines.find((line) => line.id === id);
  if (master === undefined) return unknownNode(args[0]!);
  if (master.masterId !== '-') return invalidArgument('The specified node is not a master');
  return lines.filter(({ masterId }) => masterId === id).map(({ text }) => bulk(text));
}

const LIST_REPLICAS = {
  arity: 3,
  usage: '<node-id>',
  summary: 'Return the replicas of a master, a line for each.',
  run: replicas,
};

/** Number of nodes that report a node as failed. This node only knows its own view. */
function failureReports(_client: ClientSession, args: readonly Buffer[], server: ServerState): Reply {
  const id = args[0]!.toString('latin1');
  const member = server.node.status.membership.states().find((one) => clusterNodeId(one.id) === id);
  if (member === undefined) return unknownNode(args[0]!);
  return member.state === 'dead' ? 1 : 0;
}

function parseSlot(arg: Buffer | undefined): number | undefined {
  const slot = parseIntegerArg(arg);
  return slot === undefined || slot < 0 || slot >= SLOT_COUNT ? undefined : slot;
}

const INVALID_SLOT = invalidArgument('Invalid or out of range slot');

function refused(name: string, since = '3.0.0'): RunnableSubcommand {
  return {
    name,
    arity: -2,
    since,
    summary: 'Refused: Quoin manages its cluster map itself.',
    run: () =>
      notSupported(`CLUSTER ${name.toUpperCase()} is not supported: the cluster manages its map itself`),
  };
}

export const cluster = container({
  name: 'cluster',
  category: 'cluster',
  since: '3.0.0',
  summary: 'The cluster map, as Redis Cluster shows it.',
  flags: ['stale', 'loading'],
  inTransaction: 'queued',
  subcommands: [
    {
      name: 'slots',
      arity: 2,
      since: '3.0.0',
      summary: 'Return runs of slots with their nodes, the leader first.',
      run: (client, _args, server) => checkSlotView(client, server) ?? slots(client, server),
    },
    {
      name: 'shards',
      arity: 2,
      since: '7.0.0',
      summary: 'Return groups with their slots and nodes.',
      run: (client, _args, server) => checkSlotView(client, server) ?? shards(client, server),
    },
    {
      name: 'nodes',
      arity: 2,
      since: '3.0.0',
      summary: 'Return a line for each node.',
      run(client, _args, server) {
        client.noteNodesListed();
        return bulk(
          nodeLines(server.node, client.bucket)
            .map(({ text }) => `${text}\n`)
            .join(''),
        );
      },
    },
    {
      name: 'info',
      arity: 2,
      since: '3.0.0',
      summary: 'Return the state of the cluster.',
      run: (client, _args, server) => bulk(clusterInfo(server.node, client.bucket)),
    },
    {
      name: 'keyslot',
      arity: 3,
      since: '3.0.0',
      usage: '<key>',
      summary: 'Return the slot of a key.',
      run: (_, args) => computeSlot(args[0]!),
    },
    {
      name: 'myid',
      arity: 2,
      since: '3.0.0',
      summary: 'Return the id of this node.',
      run: (_client, _args, server) => bulk(clusterNodeId(server.node.id)),
    },
    {
      name: 'countkeysinslot',
      arity: 3,
      since: '3.0.0',
      usage: '<slot>',
      summary: 'Return the number of keys in a slot.',
      async run(client, args) {
        const slot = parseSlot(args[0]);
        if (slot === undefined) return parseIntegerArg(args[0]) === undefined ? NOT_AN_INTEGER : INVALID_SLOT;
        const keys = await listKeysInSlot(client, slot, Number.POSITIVE_INFINITY);
        return Array.isArray(keys) ? keys.length : keys;
      },
    },
    {
      name: 'getkeysinslot',
      arity: 4,
      since: '3.0.0',
      usage: '<slot> <count>',
      summary: 'Return keys of a slot.',
      async run(client, args) {
        const slot = parseSlot(args[0]);
        const count = parseIntegerArg(args[1]);
        if (parseIntegerArg(args[0]) === undefined || count === undefined) return NOT_AN_INTEGER;
        if (slot === undefined || count < 0) return invalidArgument('Invalid slot or number of keys');
        return listKeysInSlot(client, slot, count);
      },
    },
    { name: 'replicas', since: '5.0.0', ...LIST_REPLICAS },
    { name: 'slaves', since: '3.0.0', ...LIST_REPLICAS },
    {
      name: 'count-failure-reports',
      arity: 3,
      since: '3.0.0',
      usage: '<node-id>',
      summary: 'Return 1 when this node considers the other dead, else 0.',
      run: failureReports,
    },
    { name: 'links', arity: 2, since: '7.0.0', summary: 'Return nothing: peers speak gRPC.', run: () => [] },
    refused('addslots'),
    refused('addslotsrange', '7.0.0'),
    refused('bumpepoch'),
    refused('delslots'),
    refused('delslotsrange', '7.0.0'),
    refused('failover'),
    refused('flushslots'),
    refused('forget'),
    refused('meet'),
    refused('replicate'),
    refused('reset'),
    refused('saveconfig'),
    refused('set-config-epoch'),
    refused('setslot'),
  ],
});
