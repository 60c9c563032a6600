/** Tells the cluster of a local directory from one with the same ports on another machine or behind a tunnel. */
import type { ClusterClient } from '../clients/cluster-client.js';
import type { LocalLayout } from './layout.js';

const PROBE_TIMEOUT_MS = 2000;

export async function isLocalCluster(cluster: ClusterClient, { nodes }: LocalLayout): Promise<boolean> {
  if (nodes.some(({ http }) => http === cluster.address)) return true;
  if (cluster.sharedPort === 'direct' && nodes.some(({ resp }) => resp === cluster.address)) return true;
  const members = await Promise.all(nodes.map(({ http }) => cluster.hasMemberAt(http, PROBE_TIMEOUT_MS)));
  return members.includes(true);
}
