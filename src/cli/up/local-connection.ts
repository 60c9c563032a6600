/** Points a command that takes `--dir` at the local cluster of that directory, instead of at the default ports. */

import { QuoinError } from '../../base/errors.js';
import { splitAddress } from '../../base/network/address.js';
import { readNodeUrls } from '../../client/discovery/node-urls.js';
import type { ClusterClient } from '../clients/cluster-client.js';
import { type NodeOptions, withCluster } from '../connection.js';
import { type CliIo, shortPath } from '../io.js';
import { type LocalLayout, readLocalLayout } from './layout.js';
import { isLocalCluster } from './local-identity.js';
import { localLogin } from './secured.js';

/** A command takes a limited number of addresses, and one node that answers is enough. */
const MAX_URLS = 16;

function hasPort({ nodes }: LocalLayout, { port }: { readonly port: number }): boolean {
  return nodes.some(({ resp, http }) => splitAddress(resp).port === port || splitAddress(http).port === port);
}

/** Returns the environment with the addresses of this cluster, and with its administrator if it has TLS. */
function toEnvironment(layout: LocalLayout, environment: CliIo['environment']): CliIo['environment'] {
  // If QUOIN_URL already names a node of this cluster, it is kept, because it may include a login.
  const { QUOIN_URL: given = '' } = environment;
  if (given !== '' && readNodeUrls(given, false).some((node) => hasPort(layout, node))) return environment;
  const nodes = layout.nodes.slice(0, MAX_URLS);
  const ca = nodes[0]?.ca;
  if (ca === undefined) {
    const urls = nodes.map(({ resp }) => `redis://${resp}`);
    return { ...environment, QUOIN_URL: urls.join(), QUOIN_CA: '', QUOIN_CERT: '', QUOIN_KEY: '' };
  }
  const { username, password } = localLogin(layout.dir);
  const urls = nodes.map(({ resp }) => `rediss://${username}@${resp}`);
  return { ...environment, QUOIN_URL: urls.join(), QUOIN_CA: ca, QUOIN_PASSWORD: password };
}

/** Like `withCluster`. Throws WRONG_CLUSTER when `--url` leads to a node that does not belong to `--dir`. */
export async function withLocalCluster<Result>(
  options: NodeOptions & { readonly dir?: string },
  io: CliIo,
  action: (cluster: ClusterClient) => Promise<Result>,
): Promise<Result> {
  if (options.dir === undefined) return await withCluster(options, io, action);
  const layout = readLocalLayout(options.dir);
  const environment = options.url === undefined ? toEnvironment(layout, io.environment) : io.environment;
  return await withCluster(options, { ...io, environment }, async (cluster) => {
    if (await isLocalCluster(cluster, layout)) return await action(cluster);
    throw new QuoinError(
      'WRONG_CLUSTER',
      `the node at ${cluster.address} does not belong to ${shortPath(layout.dir)}`,
      { remedy: 'Leave out --url: --dir says where the nodes are.' },
    );
  });
}
