/**
 * The `managed` topology: group 0, a Raft group of up to five nodes, decides the cluster map, and every node has a copy of it.
 * New maps spread by themselves: each frame has its sender's epoch, and a node that is behind asks for the newer map.
 */

import { DecodeError } from '../../base/encoding/bytes.js';
import { QuoinError } from '../../base/errors.js';
import { getLevel } from '../../base/levels.js';
import type { ClusterMap, NodeDescription } from '../../cluster/map.js';
import type { MapChange, MapResponse } from '../../cluster/map-change.js';
import { decodeMap, encodeMap, parseClusterId } from '../../cluster/map-codec.js';
import { MESSAGE, type MessageKind } from '../../peers/frame.js';
import type { EntryRejection, FoundingVote, Hello } from '../../peers/hello.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { RecoverGroup } from '../../replication/log/log-groups.js';
import type { ReplicaHost } from '../../replication/log/replica/replica-host.js';
import { describeOutlook } from '../renewal/messages.js';
import { Renewals } from '../renewal/renewals.js';
import { waitForStoredMap } from '../stored-map.js';
import type {
  NodeAdministration,
  SlotAdministration,
  Topology,
  TopologyHost,
  UserAdministration,
} from '../topology.js';
import { Administration } from './administration.js';
import { Admissions } from './admissions.js';
import { CallBacks } from './call-backs.js';
import { Departure } from './departure.js';
import { EphemeralNodes } from './ephemeral-nodes.js';
import { Formation } from './formation.js';
import { MapChanges } from './map-changes.js';
import { MapFetcher } from './map-fetcher.js';
import { type MapDecider, type MapReplica, openMapReplica } from './map-replica.js';
import { Overlay } from './overlay.js';
import { OwnEntry } from './own-entry.js';
import { Replacement } from './replacement.js';
import { SecondCluster } from './second-cluster.js';
import { StoredVote } from './vote-file.js';

const MAX_LOGGED_OUTSIDERS = 100;

export class ManagedTopology implements Topology {
  readonly messageKinds: readonly MessageKind[] = [
    MESSAGE.mapRequest,
    MESSAGE.mapReply,
    MESSAGE.administration,
    MESSAGE.administrationReply,
  ];
  readonly buckets: MapChanges;
  readonly nodes: NodeAdministration;
  readonly slots: SlotAdministration;
  readonly users: UserAdministration;
  readonly renewals: Renewals;
  readonly #host: TopologyHost;
  readonly #formation: Formation;
  readonly #secondCluster: SecondCluster;
  readonly #administration: Administration;
  readonly #admissions: Admissions;
  readonly #callBacks: CallBacks;
  readonly #replacement: Replacement;
  readonly #ephemeralNodes: EphemeralNodes;
  readonly #ownEntry: OwnEntry;
  readonly #departure: Departure;
  readonly #overlay: Overlay;
  readonly #mapFetcher: MapFetcher;
  /** Groups whose completed change of members is being reported to the map. */
  readonly #settling = new Set<number>();
  /** The incarnations of the nodes of other clusters that were logged. */
  readonly #outsiders = new Set<string>();
  /** The number of nodes needed to change the map, as text for messages. */
  readonly #deciders: string;

  /** `decider` changes the map on this node. Without it, the replica of group 0 does. */
  constructor(host: TopologyHost, decider?: MapDecider) {
    const { env, logger, self, peers, known, cluster } = host;
    this.#host = host;
    this.#deciders = decider === undefined ? 'a majority' : 'one';
    this.#formation = new Formation(host, new StoredVote(env.disk, host.directory));
    this.#secondCluster = new SecondCluster(host);
    this.#administration = new Administration(host);
    this.#administration.decider = decider && respondWhenStored(host, decider);
    this.buckets = new MapChanges(host, this.#administration);
    const getRevision = (name: string): number | undefined =>
      known.current?.users?.find((user) => user.name === name)?.revision;
    this.users = {
      set: (user) =>
        this.buckets.spread(
          () => this.#administration.setUser(user),
          ({ name, revision }) => (getRevision(name) ?? 0) >= revision,
        ),
      remove: async (names) => {
        await this.buckets.spread(
          () => this.#administration.removeUsers(names),
          ({ name, revision }) => getRevision(name) !== revision,
        );
      },
    };
    this.slots = {
      plan: async (owners, epoch) => this.#administrationWhenServing().planSlots(owners, epoch),
      pause: async (paused) => this.#administrationWhenServing().pauseSlots(paused),
      moved: (slots, replications) => this.#administration.slotsMoved(slots, replications),
      report: (report) => this.#administration.reportSlots(report),
    };
    this.nodes = {
      remove: async (id, givesUp = false) => {
        const node = await this.#administrationWhenServing().removeNode(id);
        if (givesUp) await this.#giveUp(id);
        return node;
      },
      replace: async (id, by, givesUp = false) => {
        const node = await this.#administrationWhenServing().replaceNode(id, by);
        if (givesUp) await this.#giveUp(id);
        return node;
      },
      admit: async (id, acceptsLoss) => (await this.renewals.admit(id, acceptsLoss)).map(describeOutlook),
      reportFilled: async (id, report) => this.#administrationWhenServing().reportFilled(id, report),
    };
    this.#callBacks = new CallBacks(peers, logger);
    this.renewals = new Renewals(host, async (node, replaces) => {
      await this.#callBacks.reach(node);
      await this.#administration.renewNode(node, replaces);
    });
    this.#admissions = new Admissions(host, this.#administration, this.#callBacks, this.contacts);
    this.#departure = new Departure(host);
    this.#overlay = new Overlay(host);
    this.#mapFetcher = new MapFetcher(host);
    this.#replacement = new Replacement(host, this.#administration);
    this.#ephemeralNodes = new EphemeralNodes(host, this.#administration);
    const configured = { replicas: cluster.replicas, placement: cluster.placement };
    this.#ownEntry = new OwnEntry(host, this.#administration, { ...self, configured });
  }

  /**
   * Gives up the data that only this other node may have. Does nothing while this node is connected to it: the caller may be the
   * only one that cannot reach it.
   */
  async #giveUp(id: NodeId): Promise<void> {
    const { self, peers } = this.#host;
    if (id === self.id || peers.connected(id)) return;
    try {
      await this.#administration.giveUpNode(id);
    } catch (error) {
      // The node held nothing, and was removed at once.
      if (!(error instanceof QuoinError) || error.code !== 'NOT_FOUND') throw error;
    }
  }

  #administrationWhenServing(): Administration {
    const reason = this.#host.notServing();
    if (reason !== undefined) throw new QuoinError('STARTING', reason);
    return this.#administration;
  }

  async changeMap(change: MapChange): Promise<void> {
    const { known, peers } = this.#host;
    await this.buckets.spread(
      // The frame of the reply has told this node the epoch of the one that decided.
      () => this.#administration.changeMap(change).then(() => Math.max(peers.newestEpoch, known.latestEpoch)),
      (epoch) => known.epoch >= epoch,
    );
  }

  async raiseLevel(level: number): Promise<void> {
    await this.buckets.spread(
      () => this.#administration.raiseLevel(level),
      () => getLevel(this.#host.known.current ?? {}) >= level,
    );
  }

  get contacts(): readonly string[] {
    return this.#formation.join;
  }

  get settings(): string {
    return this.#formation.settings;
  }

  get isFirst(): boolean {
    return this.#formation.isFirst;
  }

  async check(map: ClusterMap): Promise<ClusterMap> {
    this.#secondCluster.check(map);
    await this.#ownEntry.check(map);
    return map;
  }

  begin(): void {
    this.#host.peers.introduce(this.#formation.missing);
    this.#formation.begin();
  }

  awaited(): string | undefined {
    const { rejection } = this.#formation;
    if (rejection !== undefined) return `not let into the cluster: ${rejection}`;
    if (this.#formation.isOutside && !this.#formation.lostDisk) return this.#awaitedOutside();
    if (this.#formation.lostDisk)
      return `this node has an empty data directory, and waits for ${this.#deciders} of the others to let it in again`;
    const missing = this.#formation.missing.map((address) => {
      const problem = this.#host.peers.problemAt(address) ?? this.#formation.readinessReasonAt(address);
      return problem === undefined ? address : `${address} (${problem})`;
    });
    return missing.length > 0 ? `waiting for ${missing.join(', ')}; ${this.#formation.outlook}` : undefined;
  }

  #awaitedOutside(): string {
    const readinessReasons = this.contacts.map(
      (address) => this.#host.peers.problemAt(address) ?? this.#formation.readinessReasonAt(address),
    );
    if (readinessReasons.includes(undefined))
      return `waiting to be let into the cluster of ${this.contacts.join(', ')}, which needs ${this.#deciders} of its nodes`;
    const contacts = this.contacts.map((address, index) => `${address} (${readinessReasons[index]})`);
    return `waiting for a node of the cluster to join: ${contacts.join(', ')}; ${this.#host.self.grpc} is not in cluster.join, so this node forms no cluster`;
  }

  receiveHello(hello: Hello): boolean {
    if (this.#host.known.current === undefined) {
      const belongs = this.#formation.receive(hello);
      const { admissionAddresses } = this.#formation;
      if (admissionAddresses.length > 0) this.#host.peers.introduce(admissionAddresses);
      return belongs;
    }
    // Respond to a node that asks to join, so that it learns that this is another cluster.
    if (hello.clusterName !== this.#host.cluster.name)
      return hello.map === '' && !hello.join.includes(hello.node.grpc);
    const map = this.#host.known.current;
    // The search for the id avoids parsing the map in each hello of a member.
    if (hello.map !== '' && !hello.map.includes(map.clusterId)) {
      const error = parseOrReject(() => this.#secondCluster.receive(hello, map));
      if (error !== undefined) {
        this.#host.onFailure(error);
        return false;
      }
      this.#logOutsider(hello);
    }
    const mapWithoutSelf = this.#departure.mapWithoutSelf(hello);
    if (mapWithoutSelf !== undefined) {
      this.#host.onMap(mapWithoutSelf);
      return true;
    }
    this.renewals.consider(hello);
    this.#admissions.consider(hello);
    return true;
  }

  wantsForeignMap(node: NodeDescription): boolean {
    const map = this.#host.known.current;
    return (
      map !== undefined && this.#secondCluster.heeds(node, map) && !this.#outsiders.has(node.incarnation)
    );
  }

  #logOutsider({ node, map }: Hello): void {
    if (this.#outsiders.has(node.incarnation) || this.#outsiders.size >= MAX_LOGGED_OUTSIDERS) return;
    this.#outsiders.add(node.incarnation);
    this.#host.logger.warn(
      { peer: node.id, address: node.grpc, clusterId: parseClusterId(map) },
      'a node of another cluster with this name is ignored; check that both nodes have their own data directories; after `quoin recover`, stop the former members, and move their directories aside before they join',
    );
  }

  get foundingVote(): FoundingVote | undefined {
    return this.#formation.vote;
  }

  getEntryRejection(node: NodeId): EntryRejection | undefined {
    return (
      this.#admissions.getRejection(node) ??
      this.renewals.getRejection(node) ??
      this.#callBacks.getRejection(node)
    );
  }

  newerMapSeen(peer: NodeId): void {
    this.#mapFetcher.request(peer);
  }

  keepLinks(): void {
    this.#overlay.follow();
  }

  /** The map itself tells the peer that it is no longer a member. */
  dismiss(peer: NodeId): void {
    this.#sendMap(peer);
  }

  openMapReplica(host: ReplicaHost, recover: RecoverGroup): MapReplica {
    const replica = openMapReplica(host, recover, this.#host.known.first, (map) => this.#host.onMap(map));
    this.#administration.decider = respondWhenStored(this.#host, replica);
    return replica;
  }

  settleGroup(group: number, epoch: number): void {
    if (this.#settling.has(group)) return;
    this.#settling.add(group);
    this.#administration
      .settleGroup(group, epoch)
      // The leader repeats its report as long as the map does not reflect it.
      .catch((error: unknown) => this.#host.logger.debug({ group, error: String(error) }, 'not settled'))
      .finally(() => this.#settling.delete(group));
  }

  receive(from: NodeId, kind: MessageKind, _group: number, body: Buffer): void {
    if (kind === MESSAGE.mapRequest) this.#sendMap(from);
    else if (kind === MESSAGE.mapReply) {
      this.#host.onMap(parseOrReject(() => decodeMap(body)));
      this.#mapFetcher.noteResponse();
    } else if (kind === MESSAGE.administration) parseOrReject(() => this.#administration.receive(from, body));
    else parseOrReject(() => this.#administration.receiveReply(body));
  }

  #sendMap(to: NodeId): void {
    const { known, peers } = this.#host;
    if (known.current !== undefined) peers.sendMessage(to, MESSAGE.mapReply, 0, encodeMap(known.current));
    this.#host.driver.schedule();
  }

  tick(nowMs: number): void {
    if (this.#host.known.current === undefined) this.#formation.tick(nowMs);
    this.#administration.tick(nowMs);
    this.#ownEntry.tick(nowMs);
    this.#replacement.tick(nowMs);
    this.#ephemeralNodes.tick(nowMs);
    this.#departure.tick(nowMs);
    this.#overlay.tick(nowMs);
  }

  stop(): void {
    this.#administration.stop();
  }
}

/** Delays the responses of a decider until this node uses the changed map. On a ring no other node has the change before that. */
function respondWhenStored(host: TopologyHost, decider: MapDecider): MapDecider {
  const { known, driver } = host;
  return {
    propose: (pending) => {
      const respond = (response: MapResponse): void => {
        if (known.latest === known.current) pending.respond(response);
        else
          void waitForStoredMap(host).then((isStored) => {
            if (isStored) pending.respond(response);
            driver.schedule();
          });
      };
      decider.propose({ ...pending, respond });
    },
  };
}

/**
 * Runs `read`, and treats unreadable JSON as a bad frame: its link is closed, and nothing else happens. A map of a newer version
 * stops the node.
 */
export function parseOrReject<Result>(read: () => Result): Result {
  try {
    return read();
  } catch (error) {
    if (error instanceof SyntaxError || (error instanceof QuoinError && error.code !== 'LOG_TOO_NEW')) {
      throw new DecodeError(`a message cannot be read: ${error.message}`, { cause: error });
    }
    throw error;
  }
}
