/** Removes a node that has left its cluster from the roster of a local cluster at once, even if its process had already ended. */

import { parseAddress } from '../../base/network/address.js';
import { findLockHolder } from '../../env/real/directory-lock.js';
import { findListeners } from '../../env/real/platform/port-owners.js';
import type { ClusterClient } from '../clients/cluster-client.js';
import { readLocalLayout } from './layout.js';
import { findClusterDirectory } from './listeners.js';
import { isLocalCluster } from './local-identity.js';
import { markNodeRemoved } from './roster.js';

const POLL_MS = 50;
const RELEASE_TIMEOUT_MS = 10_000;

/** `others` are the HTTP addresses of running nodes. The directory of the local cluster is found through their processes. */
export async function removeLocalNode(
  cluster: ClusterClient,
  id: string,
  http: string,
  others: readonly string[],
): Promise<void> {
  const ports = others.flatMap((address) => parseAddress(address)?.port ?? []);
  const [dir] = [...findListeners(ports).values()].flatMap(
    (listener) => findClusterDirectory(listener) ?? [],
  );
  if (dir === undefined) return;
  const layout = readLocalLayout(dir);
  const leaver = layout.nodes.find((node) => node.id === id && node.http === http);
  if (leaver === undefined || !(await isLocalCluster(cluster, layout))) return;
  await markNodeRemoved(dir, id);
  await waitUntilReleased(leaver.dir);
}

/** A node that has left closes its files shortly after it has stopped answering. Only then may its directory be removed. */
export async function waitUntilReleased(directory: string): Promise<void> {
  const deadline = performance.now() + RELEASE_TIMEOUT_MS;
  while (performance.now() < deadline && findLockHolder(directory) !== undefined)
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
}
