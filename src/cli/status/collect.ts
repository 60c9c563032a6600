/**
 * Asks all nodes of a cluster for its status. An unreachable node does not make the command fail: it counts as down unless another
 * node has a link to it.
 */
import { buildClusterStatus, type ClusterStatus } from '../../api/status/summary.js';
import { asList, asObject } from '../../base/encoding/json-values.js';
import { queryNode } from '../../client/transport/single-request.js';
import type { ClusterClient } from '../clients/cluster-client.js';

/** How long a node may take to answer. A node that another node has a link to gets more time, because it is probably just busy. */
const NODE_TIMEOUT_MS = 2000;
const BUSY_NODE_TIMEOUT_MS = 6000;

/** Requests each node's view of the cluster. If one of them has a newer map, all nodes of that map are queried instead. */
export async function fetchClusterStatus(
  cluster: Pick<ClusterClient, 'map' | 'login'>,
  timeoutMs: number,
): Promise<ClusterStatus> {
  const { map: first, login } = cluster;
  const nodes = asList(first.nodes).map(asObject);
  const views = await Promise.all(
    nodes.map(async (node) => {
      if (node.self === true) return first;
      const nodeTimeoutMs = node.connected === true ? BUSY_NODE_TIMEOUT_MS : NODE_TIMEOUT_MS;
      const view = queryNode(String(node.http), '/v1/cluster', Math.min(timeoutMs, nodeTimeoutMs), { login });
      return asObject(await view.catch(() => undefined));
    }),
  );
  const newest = views.find((view) => Number(view.epoch ?? 0) > Number(first.epoch ?? 0));
  if (newest !== undefined) return await fetchClusterStatus({ map: newest, login }, timeoutMs);
  return buildClusterStatus(first, views);
}
