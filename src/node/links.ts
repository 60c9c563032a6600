/** Keeps links to the nodes of the newest map, and monitors their availability and their time. */
import type { ClusterMap } from '../cluster/map.js';
import type { Clock } from '../env/env.js';
import type { Membership } from '../peers/membership.js';
import type { PeerHub } from '../peers/peer-hub.js';
import type { ClusterTime } from '../protocol/time/cluster-time.js';
import type { Topology } from '../topology/topology.js';

export interface LinksOptions {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  /** Id and address of this node. */
  readonly self: { readonly id: string; readonly grpc: string };
  readonly peers: PeerHub;
  readonly membership: Membership;
  readonly time: ClusterTime;
  readonly topology: Topology;
}

export class Links {
  readonly #options: LinksOptions;

  constructor(options: LinksOptions) {
    this.#options = options;
  }

  follow({ clusterId, epoch, nodes }: ClusterMap): void {
    const { self, peers, membership, topology } = this.#options;
    peers.setCluster(clusterId, epoch);
    const elsewhere = topology.contacts.filter((address) => address !== self.grpc);
    const staying = new Set(nodes.map(({ id }) => id));
    const departed = peers.linkedIds().filter((peer) => !staying.has(peer));
    for (const peer of departed) topology.dismiss(peer);
    if (departed.length > 0) peers.flush();
    topology.keepLinks?.();
    peers.setPeers(nodes, elsewhere);
    membership.setMembers(nodes);
    this.changed();
  }

  /** Updates the set of nodes that agree on the cluster time. Only nodes that this one regularly communicates with count. */
  changed(): void {
    const { clock, self, peers, time } = this.#options;
    time.setMembers([self.id, ...peers.linkedIds()], clock.monotonicMs());
  }
}
