/** Reads from the configuration how a node proves itself to its peers, and refuses a start at which it could not. */
import { QuoinError } from '../base/errors.js';
import { formatAddress, isLoopbackHost, splitAddress } from '../base/network/address.js';
import type { ClusterMap } from '../cluster/map.js';
import type { NodeConfiguration } from '../config/types.js';
import { hasUsers, type PeerCredentials, PROOF_REMEDY } from '../peers/peer-credentials.js';

export function readPeerCredentials({ listen, cluster, security }: NodeConfiguration): PeerCredentials {
  return {
    secrets: cluster.secrets ?? [],
    isTrusted: security?.trustedNetwork === true,
    isExposed: !isLoopbackHost(splitAddress(listen.grpc).host),
    hasCertificate: security?.tls !== undefined,
  };
}

/** Throws CONFIG_INVALID if the node has peers that must prove themselves, and nothing that they could prove. */
export function checkPeerCredentials(
  configuration: NodeConfiguration,
  hasConfiguredUsers: boolean,
  readMap: () => ClusterMap | undefined,
): void {
  const { secrets, isTrusted, isExposed, hasCertificate } = readPeerCredentials(configuration);
  if (secrets.length > 0 || isTrusted || hasCertificate) return;
  const { listen, advertise, cluster } = configuration;
  const map = readMap();
  const own = formatAddress(advertise, splitAddress(listen.grpc).port);
  const hasPeers = map === undefined ? cluster.join.some((address) => address !== own) : map.nodes.length > 1;
  if (!hasPeers || !(isExposed || hasConfiguredUsers || hasUsers(map ?? {}))) return;
  const cause = isExposed ? `its gRPC port ${listen.grpc} is open beyond loopback` : 'its cluster has users';
  throw new QuoinError(
    'CONFIG_INVALID',
    `the peers of this node must prove themselves, because ${cause}, but it has neither cluster.secret nor a certificate`,
    { remedy: PROOF_REMEDY },
  );
}
