/**
 * Decides which keys DBSIZE, KEYS, SCAN and RANDOMKEY see. A plain client asks one node and expects the keys of the whole cluster. A
 * cluster client asks each master and combines the replies, so each node must answer only for the slots of which it is the master in
 * CLUSTER SLOTS.
 *
 * The protocol does not distinguish the two: ioredis, node-redis and redis-py ask for the slots on one connection, and open the others as
 * plain clients do. So a connection sees all keys, except
 * - with a client name that is `cluster` or begins with `cluster:`, which all client libraries can set on each connection;
 * - after CLUSTER NODES, if it has sent nothing else but AUTH, HELLO, INFO and CLUSTER, as `redis-cli --cluster` does;
 * - or when the node serves only cluster clients (`CONFIG SET cluster-redirects yes`).
 */

import type { CommandDefinition } from '../../../commands/definition.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import type { NodeServer } from '../../../node/types.js';
import { listClusterShards } from '../info/cluster-view.js';
import type { ServerState } from '../server-state.js';
import type { ClientSession } from './session.js';

const CLUSTER_NAME = /^cluster(:|$)/;
const CLUSTER_TOOL_COMMANDS: ReadonlySet<string> = new Set(['auth', 'hello', 'info', 'cluster']);

/** Returns whether cluster tools send this command before they inspect a cluster node by node. */
export function isClusterToolCommand(commandName: string): boolean {
  return CLUSTER_TOOL_COMMANDS.has(commandName);
}

/** Returns whether the client's name marks it as a cluster client. */
export function isClusterClient({ name }: ClientSession): boolean {
  return CLUSTER_NAME.test(name);
}

/** Returns whether the client is known to query each node and to combine the replies. */
export function queriesEachNode(client: ClientSession, { settings }: ServerState): boolean {
  if (client.isConsole) return false;
  return settings.clusterRedirects || client.inspectsEachNode || isClusterClient(client);
}

/** Returns the groups whose keys a keyspace-wide command sees, or undefined for all groups. */
export function getVisibleGroups(
  client: ClientSession,
  definition: CommandDefinition,
  server: ServerState,
): ReadonlySet<number> | undefined {
  if (definition.isWrite) return undefined;
  return queriesEachNode(client, server) ? listMasterGroups(server.node, client.bucket) : undefined;
}

/** The groups of which this node is shown as master. For a replica they are the groups of its master, as in Redis. */
function listMasterGroups(node: NodeServer, bucket: BucketDescription): ReadonlySet<number> {
  const shards = listClusterShards(node, bucket);
  const followed = shards.find(({ replicas }) => replicas.some(({ id }) => id === node.id));
  const isMaster = shards.some(({ master }) => master.id === node.id);
  const masterId = isMaster ? node.id : followed?.master.id;
  return new Set(shards.filter(({ master }) => master.id === masterId).map(({ group }) => group.id));
}
