/**
 * Asks all nodes of a cluster for its status. An unreachable node does not make the command fail: it counts as down unless another
 * node has a link to it.
 */
import { buildClusterStatus, type ClusterStatus } from '../../api/status/summary.js';
import { asList, asObject, type JsonObject } from '../../base/encoding/json-values.js';
import type { ClusterClient } from '../clients/cluster-client.js';

/** How long a node may take to answer. A node that another node has a link to gets more time, because it is probably just busy. */
const NODE_TIMEOUT_MS = 2000;
const BUSY_NODE_TIMEOUT_MS = 6000;

async function hasOnlyTypedAddress(cluster: ClusterClient): Promise<boolean> {
  if (cluster.isBehindTunnel) return true;
  const others = asList(cluster.map.nodes)
    .map(asObject)
    .filter(({ self }) => self !== true);
  if (cluster.sharedPort === 'forwarded') return others.length > 0;
  const probes = others
    .filter(({ connected }) => connected === true)
    .map(({ http }) => cluster.canReach(String(http)));
  return probes.length > 0 && !(await Promise.all(probes)).includes(true);
}

/** Requests each node's view of the cluster. If one of them has a newer map, all nodes of that map are queried instead. */
export async function fetchClusterStatus(
  cluster: ClusterClient,
  timeoutMs: number,
  first = cluster.map,
): Promise<ClusterStatus> {
  // The other nodes cannot be reached from here, so the node at the end of the tunnel asks them.
  if (await hasOnlyTypedAddress(cluster))
    return (await cluster.request('GET', '/v1/cluster/status')) as JsonObject & ClusterStatus;
  const nodes = asList(first.nodes).map(asObject);
  const views = await Promise.all(
    nodes.map(async (node) => {
      if (node.self === true) return first;
      const nodeTimeoutMs = node.connected === true ? BUSY_NODE_TIMEOUT_MS : NODE_TIMEOUT_MS;
      const found = cluster.findMember(
        String(node.id),
        String(node.http),
        Math.min(timeoutMs, nodeTimeoutMs),
      );
      return asObject((await found.catch(() => undefined))?.map);
    }),
  );
  const newest = views.find((view) => Number(view.epoch ?? 0) > Number(first.epoch ?? 0));
  if (newest !== undefined) return await fetchClusterStatus(cluster, timeoutMs, newest);
  return buildClusterStatus(first, views);
}
