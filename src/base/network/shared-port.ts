/** What nodes and their clients agree on to carry HTTP over a Redis port. */
import { QuoinError } from '../errors.js';

/** Marks a request that a Redis port may serve. Web pages cannot set a header whose name begins with `Sec-` (Fetch, 2.2.2). */
export const SHARED_PORT_HEADER = 'sec-quoin';
/** The sixth element of the reply to CLIENT NODE, if the port also serves HTTP. */
export const SERVES_HTTP = 'http';
/** Marks the rejection of a request that the node's HTTP port would accept. */
export const NEEDS_HTTP_PORT_HEADER = 'quoin-needs-http-port';
/** Names the only cluster that may serve a request on a Redis port. */
export const EXPECTED_CLUSTER_HEADER = 'quoin-expected-cluster';

export function createReplacedClusterError(address: string): QuoinError {
  return new QuoinError('UNREACHABLE', `${address} now belongs to another cluster`, {
    remedy:
      'Check that the tunnel or proxy still runs. If the cluster was replaced on purpose, open a new client.',
  });
}
