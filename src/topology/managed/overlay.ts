/**
 * Chooses the neighbours of a node in a managed cluster: the other members of its groups, and the nodes before and after it on
 * three rings, each of which orders all nodes by another hash of their ids. Such rings form an expander graph (Suresh et al.,
 * "Stable and Consistent Membership at Scale with Rapid", USENIX ATC 2018): every node is a few hops from every other, whatever
 * ids and zones are, and a node that joins changes only the links beside it.
 *
 * A large cluster keeps links only between neighbours (`peers/kept-links.ts`). Maps, leaders, liveness and time spread over them.
 *
 * Invariants:
 * - nodes with the same map and the same view of who is dead choose each other;
 * - dead neighbours are kept, so that the parts of a partitioned cluster find each other again. The next live node on the ring is
 *   added, so that failures isolate no node.
 */
import { hash32 } from '../../base/slots.js';
import { usesOverlay } from '../../cluster/cluster-size.js';
import { type ClusterMap, getVoters, listPossibleVoters } from '../../cluster/map.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { TopologyHost } from '../topology.js';

const RINGS = 3;
const CHECK_INTERVAL_MS = 1000;

export type LinkOverlayHost = Pick<TopologyHost, 'self' | 'known' | 'peers' | 'membership'>;

export class Overlay {
  readonly #host: LinkOverlayHost;
  #nodes: readonly NodeId[] = [];
  /** The other nodes of each ring, starting with the one after this node. */
  #rings: readonly (readonly NodeId[])[] = [];
  #groupPeers: readonly NodeId[] = [];
  /** The peers to which links are kept, or undefined in a full mesh. */
  #neighbours: ReadonlySet<NodeId> | undefined;
  #nextCheckMs = 0;

  constructor(host: LinkOverlayHost) {
    this.#host = host;
  }

  /** Called when the map changes. */
  follow(): void {
    const { self, known, peers, membership } = this.#host;
    const map = known.current;
    if (map === undefined) return;
    const nodes = map.nodes.map(({ id }) => id);
    if (nodes.length !== this.#nodes.length || nodes.some((id, index) => id !== this.#nodes[index]))
      this.#rings = Array.from({ length: RINGS }, (_, ring) => orderRing(nodes, self.id, ring));
    this.#nodes = nodes;
    membership.setMonitored(this.#findMonitored(map));
    this.#groupPeers = map.groups
      .map(listPossibleVoters)
      .filter((members) => members.includes(self.id))
      .flat();
    if (usesOverlay(map)) this.#keepLinks();
    else if (this.#neighbours !== undefined) {
      this.#greetNewNeighbours(new Set(nodes));
      this.#neighbours = undefined;
      peers.keepLinksTo(undefined);
    }
  }

  tick(nowMs: number): void {
    if (this.#neighbours === undefined || nowMs < this.#nextCheckMs) return;
    this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS;
    this.#keepLinks();
  }

  /** A node that exchanges no heartbeats with any other and its two neighbours on the first ring monitor each other instead. */
  #findMonitored(map: ClusterMap): NodeId[] {
    const groups = map.groups.map(getVoters).filter((voters) => voters.length > 1);
    const withHeartbeats = new Set(map.withoutRaft === true ? [] : groups.flat());
    const [ring = []] = this.#rings;
    const adjacent = [...ring.slice(0, 1), ...ring.slice(-1)];
    return adjacent.filter((id) => !withHeartbeats.has(id) || !withHeartbeats.has(this.#host.self.id));
  }

  #keepLinks(): void {
    const { peers, membership } = this.#host;
    const isAlive = (id: NodeId): boolean => membership.missingMs(id) === 0;
    const neighbours = new Set(this.#groupPeers);
    for (const ring of this.#rings)
      for (const id of [ring[0], ring.at(-1), ring.find(isAlive), ring.findLast(isAlive)])
        if (id !== undefined) neighbours.add(id);
    const before = this.#neighbours;
    if (before?.size === neighbours.size && [...neighbours].every((id) => before.has(id))) return;
    this.#greetNewNeighbours(neighbours);
    this.#neighbours = neighbours;
    peers.keepLinksTo([...neighbours]);
  }

  /** A link that was opened on demand began without a hello, but the rollback check needs a node's neighbours to know its start. */
  #greetNewNeighbours(neighbours: ReadonlySet<NodeId>): void {
    const { peers } = this.#host;
    for (const id of peers.linkedIds()) if (neighbours.has(id) && !peers.keepsLinkTo(id)) peers.greet(id);
  }
}

/** Returns the nodes other than `self` in the order of a ring, starting with the one after `self`. */
function orderRing(nodes: readonly NodeId[], self: NodeId, ring: number): NodeId[] {
  const ordered = nodes
    .map((id) => ({ id, position: hash32(Buffer.from(`${ring} ${id}`, 'utf8')) }))
    .sort((left, right) => left.position - right.position)
    .map(({ id }) => id);
  const own = ordered.indexOf(self);
  return [...ordered.slice(own + 1), ...ordered.slice(0, own)];
}
