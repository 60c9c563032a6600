/** Detects that the loopback addresses of a cluster are those of another machine or container. */
import { isError } from '../../base/errors.js';
import { isLoopbackHost, splitAddress } from '../../base/network/address.js';
import type { Login } from '../transport/login.js';
import { type FoundNode, queryNode } from '../transport/single-request.js';
import { isSameCluster, type NodeIdentity, parseNodeIdentity } from './node-identity.js';
import { SHORTCUT_WAIT_MS } from './reachability.js';

const PROBE_TIMEOUT_MS = 2000;
/** The server has other users, has another certificate authority, or does not speak TLS. */
const FOREIGN_CODES = /NOT_AUTHENTICATED|SELF_SIGNED|SIGNATURE|EPROTO|WRONG_VERSION_NUMBER/;

function isForeignRejection(error: unknown): boolean {
  if (!isError(error)) return false;
  return ('code' in error && FOREIGN_CODES.test(String(error.code))) || isForeignRejection(error.cause);
}

/**
 * Returns whether another cluster answers at the loopback address that a node advertises. None of the loopback addresses in the
 * node's map may be used then. Behind a local proxy the node itself answers there. `reachedAt` is the HTTP address at which it has
 * just responded. If `signal` ends the probe, the addresses count as those of another cluster.
 */
export async function detectTunnel(
  node: NodeIdentity,
  login: Login,
  reachedAt?: string,
  signal?: AbortSignal,
): Promise<boolean> {
  // The node of a shared directory listens at none of its addresses.
  if (login.locateSocket !== undefined) return true;
  const { http } = node;
  if (http === undefined || http === reachedAt || !isLoopbackHost(splitAddress(http).host)) return false;
  try {
    return !isSameCluster(
      node,
      parseNodeIdentity(await queryNode(http, '/v1/cluster', PROBE_TIMEOUT_MS, { login, signal })),
    );
  } catch (error) {
    return signal?.aborted === true || isForeignRejection(error);
  }
}

/** Like `detectTunnel`, for a command that waits for the result. A Redis port that also serves HTTP needs no other address. */
export async function detectTunnelQuickly(
  node: NodeIdentity,
  login: Login,
  { address, sharedPort }: Omit<FoundNode, 'map'>,
): Promise<boolean> {
  if (sharedPort === 'direct' && isLoopbackHost(splitAddress(address).host)) return false;
  return await detectTunnel(node, login, address, sharedPort && AbortSignal.timeout(SHORTCUT_WAIT_MS));
}
