/** The parts of the node that admitting and removing members needs. */
import type { Logger } from '../../base/logger.js';
import type { KnownMap } from '../../cluster/known-map.js';
import type { NodeDescription } from '../../cluster/map.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import type { NodeId } from '../../protocol/log-core.js';

export interface MembersHost {
  readonly logger: Logger;
  readonly known: Pick<KnownMap, 'current'>;
  readonly peers: Pick<PeerHub, 'silentMs' | 'keepsLinkTo' | 'probe' | 'introduce'>;
}

/** The node's entry in the cluster map. */
export function findNodeEntry(
  { known }: Pick<MembersHost, 'known'>,
  node: NodeId,
): NodeDescription | undefined {
  return known.current?.nodes.find(({ id }) => id === node);
}
