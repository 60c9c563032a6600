/**
 * Detects that this node has left the cluster. The others send it the map without it, and then stop communicating with it. In
 * case that map was lost, a node that hears nothing introduces itself, and checks whether the map in the responses still includes
 * it. A node that was away meanwhile finds out in the same way.
 */
import { QuoinError } from '../../base/errors.js';
import { usesOverlay } from '../../cluster/cluster-size.js';
import type { ClusterMap, NodeDescription } from '../../cluster/map.js';
import { decodeMap } from '../../cluster/map-codec.js';
import type { Hello } from '../../peers/hello.js';
import type { TopologyHost } from '../topology.js';

const CHECK_INTERVAL_MS = 500;
/** Connected peers send many messages in this time. */
const SILENT_MS = 1500;

export class Departure {
  readonly #host: TopologyHost;
  #nextCheckMs = 0;
  #isProbing = false;

  constructor(host: TopologyHost) {
    this.#host = host;
  }

  tick(nowMs: number): void {
    if (nowMs < this.#nextCheckMs) return;
    this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS;
    const { self, known, peers } = this.#host;
    const map = known.current;
    // In an overlay only neighbours are heard regularly.
    const isNeighbour = (id: string): boolean =>
      map === undefined || !usesOverlay(map) || peers.keepsLinkTo(id);
    const others = map?.nodes.filter(({ id }) => id !== self.id && isNeighbour(id)) ?? [];
    const isAlone = others.length > 0 && others.every(({ id }) => peers.silentMs(id) > SILENT_MS);
    if (isAlone) peers.introduce(others.map(({ grpc }) => grpc));
    else if (this.#isProbing) peers.introduce([]);
    this.#isProbing = isAlone;
  }

  /** Returns the map in a peer's hello if it is a newer map of this cluster that no longer includes this node. */
  mapWithoutSelf({ map: encoded, knownIncarnation }: Hello): ClusterMap | undefined {
    const known = this.#host.known.current;
    if (known === undefined || encoded === '' || knownIncarnation !== '') return undefined;
    const map = decodeMap(Buffer.from(encoded, 'utf8'));
    const isNewer = map.clusterId === known.clusterId && map.epoch > known.epoch;
    return isNewer && !hasNode(map, this.#host.self) ? map : undefined;
  }
}

export function hasNode({ nodes }: ClusterMap, { id }: Pick<NodeDescription, 'id'>): boolean {
  return nodes.some((node) => node.id === id);
}

export function hasLeft({ id }: NodeDescription): QuoinError {
  return new QuoinError('NODE_REMOVED', `node '${id}' has left the cluster`);
}
