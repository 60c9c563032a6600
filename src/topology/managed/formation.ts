/**
 * Forms a cluster from a list of addresses: collects the hellos of all founding nodes (the "first nodes" in `cluster.join`), and
 * computes the first map when all have arrived, or when a majority has decided to begin without the others. A node whose cluster
 * has already formed takes the map from any member that responds. A first node that is not in that map joins as any other node
 * does.
 *
 * Invariants:
 * - nodes that would compute different first maps compute none: two maps with one epoch would give one group two majorities.
 *   `founding-votes.ts` explains why this also holds for a majority that begins without the others;
 * - with `cluster.founding: all`, a node neither proposes nor votes before it has heard all first nodes without a map. So nodes
 *   that have lost their disks form no second cluster while one first node keeps its data;
 * - a node that has seen a map with its id and another incarnation takes no part in a founding until it restarts. It does not
 *   vote, its hellos do not name it as a first node, and it ignores a first map that others have computed from its earlier hellos;
 * - a node whose own address is not in `cluster.join` joins an existing cluster, and never forms one itself;
 * - a node whose incarnation differs from the map takes no part until the cluster has recorded the new one: it has lost its
 *   promises, and all nodes must know (see `renew-node` in `cluster/map-change.ts`).
 */
import type { UserDescription } from '../../access/user.js';
import { QuoinError } from '../../base/errors.js';
import { parseAddress } from '../../base/network/address.js';
import { usesOverlay } from '../../cluster/cluster-size.js';
import { firstMap } from '../../cluster/formation.js';
import type { BucketSpecification, ClusterMap, NodeDescription } from '../../cluster/map.js';
import { decodeMap } from '../../cluster/map-codec.js';
import type { FoundingVote, Hello } from '../../peers/hello.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import type { PlacementName } from '../../placement/index.js';
import type { FoundingRule } from '../names.js';
import { formatFirstBucket, formatUsers } from '../settings-text.js';
import { FoundingVotes, type VoteFile } from './founding-votes.js';

/**
 * How long a majority waits for the next founding node. Nodes that are started together arrive within this time. A later one only
 * costs the time that its share of the slots takes to migrate.
 */
export const FOUNDING_TIMEOUT_MS = 5000;
/** Interval between the ballots of different first nodes, so that they rarely disturb each other. */
const BALLOT_MS = 3000;
/** Members of a large cluster that a new node asks for admission, besides those in `cluster.join`. */
const MAX_CONTACTED_MEMBERS = 5;

/** What the formation needs of the node. */
export interface FormationHost {
  readonly self: NodeDescription;
  readonly cluster: {
    readonly name: string;
    /** Peer addresses of all first nodes. */
    readonly join: readonly string[];
    readonly founding: FoundingRule;
    readonly replicas: number;
    readonly placement: PlacementName;
  };
  readonly buckets: readonly BucketSpecification[];
  readonly users: readonly UserDescription[];
  /** Whether the data directory has never been used before. */
  readonly isFirstStart: boolean;
  readonly peers: Pick<PeerHub, 'hasReached'>;
  onMap(map: ClusterMap): void;
  onFailure(error: QuoinError): void;
}

export class Formation {
  readonly #host: FormationHost;
  readonly #join: readonly string[];
  readonly #heard = new Map<string, NodeDescription>();
  #done = false;
  #lostDisk = false;
  /** The ids of the clusters that have known this node with another data directory. */
  readonly #formerClusters = new Set<string>();
  /** Nodes that respond but are not in a cluster either, by address, with the reason why they wait. */
  readonly #waiting = new Map<string, string>();
  #joinsOthers: boolean;
  readonly #votes: FoundingVotes;
  /** First nodes that have sent a hello without a vote. */
  readonly #withoutVote = new Set<string>();
  #proposeAtMs: number | undefined;
  /** Addresses of members of the cluster that has not admitted this node yet, by id. */
  readonly #members = new Map<string, string>();
  #newestEpoch = 0;
  /** Why members do not admit this node yet, by member. */
  readonly #rejections = new Map<string, string>();

  constructor(host: FormationHost, votes: VoteFile) {
    this.#host = host;
    const own = host.self.grpc;
    const { join } = host.cluster;
    this.#join = [...new Set(join.length === 0 ? [own] : join)].sort();
    this.#joinsOthers = !this.#join.includes(own);
    this.#heard.set(own, host.self);
    this.#withoutVote.add(own);
    this.#votes = new FoundingVotes(host.self, this.#join, votes);
  }

  /** True while a node whose own address is not in `join` has not been admitted. */
  get isOutside(): boolean {
    return this.#joinsOthers && !this.#done;
  }

  /** True while this node takes part in forming a new cluster, as far as it knows. */
  get isFirst(): boolean {
    return !this.#joinsOthers && !this.#lostDisk;
  }

  /** The list for this node's hellos. Others count the node as a founder only if that has its own address. */
  get join(): readonly string[] {
    if (this.#done || this.#formerClusters.size === 0) return this.#join;
    return this.#join.filter((address) => address !== this.#host.self.grpc);
  }

  /**
   * Addresses at which to ask for admission; empty while no member has responded. The addresses in `join` may not suffice: their
   * nodes may have left, or moved.
   */
  get admissionAddresses(): readonly string[] {
    if (this.#done || this.#members.size === 0) return [];
    const addresses = new Set([...this.#join, ...this.#members.values()]);
    addresses.delete(this.#host.self.grpc);
    return [...addresses];
  }

  /** The settings from which the first map is computed, besides the nodes, as readable text. */
  get settings(): string {
    const { cluster, buckets, users } = this.#host;
    const described = buckets.map(formatFirstBucket);
    const settings = `replicas ${cluster.replicas}; placement ${cluster.placement}; buckets ${described.join(', ')}`;
    return users.length === 0 ? settings : `${settings}; users ${formatUsers(users)}`;
  }

  /** Why a member does not admit this node yet; it may do so later. */
  get rejection(): string | undefined {
    return this.#done ? undefined : [...this.#rejections.values()][0];
  }

  /** True while the cluster, which knew this node with another data directory, has not admitted it again. */
  get lostDisk(): boolean {
    return this.#lostDisk && !this.#done;
  }

  /** Addresses whose nodes have not introduced themselves yet. */
  get missing(): string[] {
    return this.#join.filter((address) => !this.#heard.has(address));
  }

  /** A human-readable explanation of whether the cluster will form without the missing first nodes. */
  get outlook(): string {
    if (!this.#mayVote)
      return `a new cluster begins only with all ${this.#join.length} first nodes (cluster.founding), because a missing one may have the data of an existing cluster`;
    const { majority, possibleFounders } = this.#votes;
    if (possibleFounders.length > 0)
      return `${possibleFounders.join(', ')} may have begun the cluster already: start it; if it never ran, move the data directories of the waiting nodes aside, and start them again`;
    return this.#heard.size < majority
      ? `the cluster begins with ${majority} of its ${this.#join.length} first nodes`
      : 'a majority is up, and forms the cluster without the others soon';
  }

  /** Returns why the node that responds at an address neither admits this one nor forms a cluster with it, or undefined if it may. */
  readinessReasonAt(address: string): string | undefined {
    return this.#waiting.get(address);
  }

  begin(): void {
    if (this.#joinsOthers) return;
    this.#votes.recover();
    this.#formIfComplete();
  }

  get vote(): FoundingVote | undefined {
    return this.#votes.own;
  }

  get #mayVote(): boolean {
    return this.#host.cluster.founding === 'majority' || this.#heard.size === this.#join.length;
  }

  /** Must be called regularly, because a majority waits only for a limited time. */
  tick(nowMs: number): void {
    if (this.#done || !this.isFirst || !this.#mayVote || this.#heard.size < this.#votes.majority) return;
    const rank = this.#join.filter((address) => this.#heard.has(address)).indexOf(this.#host.self.grpc);
    this.#proposeAtMs ??= nowMs + FOUNDING_TIMEOUT_MS + BALLOT_MS * rank;
    if (nowMs < this.#proposeAtMs) return;
    this.#proposeAtMs = nowMs + BALLOT_MS * this.#join.length;
    this.#votes.propose(this.#unmet);
    this.#formIfComplete();
  }

  /** First nodes that this one has never contacted; none after a restart, because an earlier process may have contacted any of them. */
  get #unmet(): readonly string[] {
    const { isFirstStart, peers } = this.#host;
    return isFirstStart ? this.missing.filter((address) => !peers.hasReached(address)) : [];
  }

  /** Handles a hello. Returns false if the sender does not belong to this cluster. */
  receive(hello: Hello): boolean {
    if (this.#done) return true;
    const { self, cluster } = this.#host;
    if (hello.clusterName !== cluster.name) {
      // Fail only if the hello is a response to this node, and not a request from an unrelated one.
      if (this.#joinsOthers && !hello.wantsAnswer)
        this.#fail(
          new QuoinError(
            'WRONG_CLUSTER',
            `${hello.node.id} at ${hello.node.grpc} belongs to the cluster '${hello.clusterName}', this node to '${cluster.name}'`,
          ),
        );
      return false;
    }
    this.#rejections.delete(hello.node.id);
    const { entryRefusal: entryRejection } = hello;
    if (entryRejection?.incarnation === self.incarnation && entryRejection.address === self.grpc) {
      const { reason, isTemporary, isRemoved } = entryRejection;
      const rejection = `${hello.node.id} does not let this node in: ${reason}`;
      if (isTemporary !== true) {
        this.#fail(new QuoinError(isRemoved === true ? 'NODE_REMOVED' : 'NODE_EXISTS', rejection));
        return false;
      }
      this.#rejections.set(hello.node.id, rejection);
    }
    if (hello.map !== '') {
      this.#waiting.delete(hello.node.grpc);
      return this.#take(hello);
    }
    const { node } = hello;
    const isFirst = hello.join.includes(node.grpc);
    if (this.#joinsOthers) {
      this.#waiting.set(
        node.grpc,
        isFirst ? 'its cluster has not formed yet' : 'it waits to join a cluster itself',
      );
      return true;
    }
    if (node.id === self.id && node.incarnation !== self.incarnation) {
      this.#fail(
        new QuoinError('WRONG_CLUSTER', `two nodes have the id '${node.id}': ${self.grpc} and ${node.grpc}`),
      );
      return false;
    }
    if (!this.#join.includes(node.grpc)) return false;
    // The sender forms no cluster, so its list may differ. This node may have lost its disk while that one joins their cluster.
    if (!isFirst) {
      this.#waiting.set(
        node.grpc,
        'it waits for an existing cluster, because its own address is not in its cluster.join, or a member has called it since it started',
      );
      this.#heard.delete(node.grpc);
      this.#withoutVote.delete(node.grpc);
      return false;
    }
    if (hello.join.join(',') !== this.#join.join(',')) {
      this.#fail(
        new QuoinError(
          'WRONG_CLUSTER',
          `${node.id} would form a cluster of ${hello.join.join(', ')}, this node one of ${this.#join.join(', ')}`,
        ),
      );
      return false;
    }
    if (hello.settings !== this.settings) {
      this.#fail(
        new QuoinError(
          'WRONG_CLUSTER',
          `${node.id} would form a cluster with ${hello.settings}, this node one with ${this.settings}`,
          {
            remedy:
              "Give all founding nodes the same settings. Beside a node of 0.9, name `keys` in each listed bucket: 'together' for default and the numbered databases, and 'spread' for the others.",
          },
        ),
      );
      return false;
    }
    if (this.#lostDisk) return true;
    // Restart the timeout: while nodes keep arriving, the rest are probably starting too.
    if (!this.#heard.has(node.grpc)) this.#proposeAtMs = undefined;
    this.#heard.set(node.grpc, node);
    if (hello.vote === undefined) this.#withoutVote.add(node.grpc);
    else if (this.#mayVote) this.#votes.hear(node, hello.vote, this.#unmet);
    this.#formIfComplete();
    return true;
  }

  /** Processes the map in a hello. Returns false if it is not valid. */
  #take({ map: encoded, node, join }: Hello): boolean {
    let map: ClusterMap;
    try {
      map = decodeMap(Buffer.from(encoded, 'utf8'));
    } catch (error) {
      if (!(error instanceof QuoinError)) throw error;
      if (error.code === 'LOG_TOO_NEW') this.#fail(error);
      return false;
    }
    if (this.#isSecondCluster(map)) return false;
    this.#acceptMap(map, join);
    this.#noteMembers(map, node);
    return true;
  }

  /** Returns whether the map has this node as a founder, although the node waits for another cluster. */
  #isSecondCluster({ clusterId, nodes }: ClusterMap): boolean {
    const own = nodes.find(({ incarnation }) => incarnation === this.#host.self.incarnation);
    return this.#lostDisk && own !== undefined && own.joined !== true && !this.#formerClusters.has(clusterId);
  }

  /** Records the members' addresses from the newest map. The sender's own address overrides the map's. */
  #noteMembers(map: ClusterMap, sender: NodeDescription): void {
    const { epoch, nodes } = map;
    if (epoch > this.#newestEpoch) {
      this.#newestEpoch = epoch;
      this.#members.clear();
      // Each member responds with the whole map. A node that the map already names needs its neighbours, so it asks all.
      const asksAll = !usesOverlay(map) || nodes.some(({ id }) => id === this.#host.self.id);
      for (const { id, grpc } of asksAll ? nodes : nodes.slice(0, MAX_CONTACTED_MEMBERS))
        if (id !== this.#host.self.id) this.#members.set(id, grpc);
    }
    if (this.#members.has(sender.id) && parseAddress(sender.grpc) !== undefined)
      this.#members.set(sender.id, sender.grpc);
  }

  /** Adopts the map if it includes this incarnation of the node. `join` lists the first nodes according to a member. */
  #acceptMap(map: ClusterMap, join: readonly string[]): void {
    const { self } = this.#host;
    const known = map.nodes.find((node) => node.id === self.id);
    if (known === undefined) {
      // This node's hello asks for admission; a later response has the map that includes it.
      if (join.includes(self.grpc) || this.#lostDisk) this.#joinsOthers = true;
      // After `quoin recover` the map no longer has the node whose disk was lost.
      this.#lostDisk = false;
      if (this.#joinsOthers) return;
      this.#fail(
        new QuoinError(
          'WRONG_CLUSTER',
          `the cluster has formed without node '${self.id}'; to join it, remove this node's own address, ${self.grpc}, from cluster.join`,
        ),
      );
    } else if (known.incarnation !== self.incarnation) {
      // This node's hello asks for readmission; a later response has the map that records it.
      this.#lostDisk = true;
      this.#formerClusters.add(map.clusterId);
    } else {
      this.#done = true;
      this.#host.onMap(map);
    }
  }

  #formIfComplete(): void {
    if (this.#done) return;
    const areAllHere = this.#votes.own === undefined && this.#withoutVote.size === this.#join.length;
    const nodes = areAllHere ? this.#join.map((address) => this.#heard.get(address)!) : this.#votes.founders;
    const { self, buckets, users } = this.#host;
    const { name: clusterName, replicas, placement } = this.#host.cluster;
    // A node that is not among the decided founders joins them once one of them has the map.
    if (nodes?.some(({ incarnation }) => incarnation === self.incarnation) !== true) return;
    const missing = this.#join.length - nodes.length;
    if (new Set(nodes.map((node) => node.id)).size !== nodes.length) {
      this.#fail(
        new QuoinError(
          'WRONG_CLUSTER',
          `two nodes of cluster.join have the same id: ${nodes.map((node) => node.id).join(', ')}`,
        ),
      );
      return;
    }
    let map: ClusterMap;
    try {
      map = firstMap({ clusterName, nodes, missing, replicas, placement, buckets, users });
    } catch (error) {
      if (!(error instanceof QuoinError)) throw error;
      this.#fail(error);
      return;
    }
    this.#done = true;
    this.#host.onMap(map);
  }

  #fail(error: QuoinError): void {
    this.#done = true;
    this.#host.onFailure(error);
  }
}
