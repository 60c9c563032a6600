/**
 * Checks the keys of a command: their size, and, when clients must be redirected (`CONFIG SET cluster-redirects yes`, or the node is
 * leaving the cluster), whether another node leads them. Without redirections any node answers for any key.
 *
 * Invariant: clients are never redirected to a node without the role `coordinator`, which would refuse them. If only such nodes lead the
 * key, the request is answered here.
 */

import { getKeyMapping } from '../../../base/key-mapping.js';
import { formatRedisAddress } from '../../../base/network/address.js';
import { computeSlot } from '../../../base/slots.js';
import { computeCommandSlot, keyCount, keyIndex, SEVERAL_SLOTS } from '../../../commands/command-keys.js';
import { copy, parseCopyTarget } from '../../../commands/keys/copy.js';
import { getReplication } from '../../../keyspace/replication-kinds/index.js';
import { ErrorReply } from '../../../keyspace/reply.js';
import type { NodeServer } from '../../../node/types.js';
import type { CommandEntry } from '../commands/command-entry.js';
import { isCoordinator } from '../info/cluster-view.js';
import type { ServerState } from '../server-state.js';
import { CROSS_SLOT, notSupported } from '../wire/messages.js';
import type { ClientSession } from './session.js';
import { isClusterClient } from './visible-groups.js';

const SLOT_NOT_SERVED = new ErrorReply('NO_LEADER', 'CLUSTERDOWN Hash slot not served');

const COPY_BETWEEN_BUCKETS = notSupported(
  'COPY to another database is not supported: databases are buckets that may be on different nodes; use DUMP, and RESTORE in the other database',
);

/** The store sees only one bucket, so it would call every other index out of range. */
function copiesToOtherBucket(client: ClientSession, args: readonly Buffer[], node: NodeServer): boolean {
  const target = parseCopyTarget(args) ?? client.bucket.id;
  return target !== client.bucket.id && node.data.bucketById(target) !== undefined;
}

export function keyTooLarge(size: number, limit: number): ErrorReply {
  return ErrorReply.of('KEY_TOO_LARGE', `key of ${size} bytes is over the limit of ${limit}`);
}

/** Returns an error if a key is too large or in another bucket, or the client must be redirected, otherwise undefined. */
export function checkKeys(
  client: ClientSession,
  entry: CommandEntry,
  args: readonly Buffer[],
  server: ServerState,
): ErrorReply | undefined {
  const { limits, settings } = server;
  const shape = entry.getKeyShape(args);
  for (let n = 0; n < keyCount(shape, args.length); n++) {
    const { length } = args[keyIndex(shape, n)]!;
    if (length > limits.maxKeyBytes) return keyTooLarge(length, limits.maxKeyBytes);
  }
  if (entry.data === copy && copiesToOtherBucket(client, args, server.node)) return COPY_BETWEEN_BUCKETS;
  return settings.clusterRedirects || server.node.status.lifecycle.isLeaving
    ? redirectFor(client, entry, args, server)
    : undefined;
}

function redirectFor(
  client: ClientSession,
  entry: CommandEntry,
  args: readonly Buffer[],
  server: ServerState,
): ErrorReply | undefined {
  if (client.isConsole) return undefined;
  const shape = entry.getKeyShape(args);
  const slot = computeCommandSlot(getKeyMapping(client.bucket), shape, args);
  if (slot === SEVERAL_SLOTS) return server.settings.clusterRedirects ? CROSS_SLOT : undefined;
  return slot < 0 ? undefined : redirectForKey(client, args[keyIndex(shape, 0)]!, !entry.isWrite, server);
}

/**
 * MOVED or CLUSTERDOWN when a client must send its requests for a key to another node. With `cluster-redirects` this applies to all
 * clients. While the node is leaving, it applies to cluster clients, so that they no longer depend on it.
 */
export function redirectForKey(
  client: ClientSession,
  key: Buffer,
  isRead: boolean,
  server: ServerState,
): ErrorReply | undefined {
  if (client.isConsole) return undefined;
  const { settings, node } = server;
  if (settings.clusterRedirects) return findRedirect(client, key, isRead, node);
  if (!node.status.lifecycle.isLeaving || !isClusterClient(client)) return undefined;
  const redirect = findRedirect(client, key, isRead, node);
  return redirect === SLOT_NOT_SERVED ? undefined : redirect;
}

/** In an eventual bucket any replica will do. */
function redirectToReplica(
  node: NodeServer,
  slot: number,
  group: number,
  replicas: number,
): ErrorReply | undefined {
  const map = node.status.map();
  const members = map?.groups.find((one) => one.id === group)?.members.slice(0, replicas) ?? [];
  if (members.includes(node.id)) return undefined;
  const coordinators = members.flatMap(
    (id) => map?.nodes.find((one) => one.id === id && isCoordinator(one)) ?? [],
  );
  const nearest = coordinators.find(({ id }) => node.status.peerConnected(id));
  return nearest === undefined
    ? undefined
    : new ErrorReply('NOT_LEADER', `MOVED ${slot} ${formatRedisAddress(nearest.resp)}`);
}

/** Returns a redirection to the node that should serve the key, or undefined if this node should. */
function findRedirect(
  client: ClientSession,
  key: Buffer,
  isRead: boolean,
  node: NodeServer,
): ErrorReply | undefined {
  const { group, leader } = node.data.locate(getKeyMapping(client.bucket).computeSlot(key), client.bucket);
  // Clients compute the slot of a key by themselves.
  const slot = computeSlot(key);
  const replicas = getReplication(client.bucket).getCopies(client.bucket);
  if (replicas !== undefined) return redirectToReplica(node, slot, group, replicas.n);
  if (leader === undefined) return SLOT_NOT_SERVED;
  if (leader === node.id) return undefined;
  const map = node.status.map();
  if (isRead && client.readConsistency !== 'linearizable') {
    const members = map?.groups.find((one) => one.id === group)?.members;
    if (members?.includes(node.id)) return undefined;
  }
  const description = map?.nodes.find((one) => one.id === leader);
  if (description === undefined) return SLOT_NOT_SERVED;
  if (!isCoordinator(description)) return undefined;
  return new ErrorReply('NOT_LEADER', `MOVED ${slot} ${formatRedisAddress(description.resp)}`);
}
