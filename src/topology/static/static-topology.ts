/**
 * The `static` topology: a file lists the shards and their nodes, and no group decides anything. Each node has the map that
 * follows from the file and from the events that it has seen (`shard-map.ts`), and nodes merge their maps whenever they are in
 * contact.
 *
 * Nodes with different files would send each other the wrong keys: they reject each other, and report where the files differ.
 */

import { DecodeError } from '../../base/encoding/bytes.js';
import { QuoinError } from '../../base/errors.js';
import { getLevel } from '../../base/levels.js';
import { type ClusterMap, hasManualFailover } from '../../cluster/map.js';
import { decodeMap, encodeMap } from '../../cluster/map-codec.js';
import { MESSAGE, type MessageKind } from '../../peers/frame.js';
import type { EntryRejection, Hello } from '../../peers/hello.js';
import type { NodeId } from '../../protocol/log-core.js';
import { Renewals } from '../renewal/renewals.js';
import { createReplacedDirectoryError } from '../replaced-directory.js';
import { waitForStoredMap } from '../stored-map.js';
import type {
  BucketAdministration,
  NodeAdministration,
  ShardAdministration,
  SlotAdministration,
  Topology,
  TopologyHost,
  UserAdministration,
} from '../topology.js';
import { describeNumberingConflict, NUMBERING_REMEDY } from './bucket-numbers.js';
import { admitToShard } from './empty-nodes.js';
import { withEmpty, withHalf, withoutLeavers } from './fewer-shards.js';
import { Founding } from './founding.js';
import { PlanHolders } from './plan-holders.js';
import { staticChangeError } from './rejections.js';
import { describeSettingsDifference, encodeSettings } from './settings.js';
import {
  describeShards,
  getShardCount,
  isOfFormerShard,
  isResharding,
  mapWithFile,
  mergedMap,
  type StaticStoreFile,
  withArrived,
  withNode,
  withShards,
} from './shard-map.js';
import { differenceBetween, listShardNodes, type ShardDescription } from './shards.js';

/** A response takes at most this long to arrive. */
const RESPONSE_DELAY_MS = 300;
/**
 * Interval at which maps are sent while slots move: two nodes that have each recorded a different migration have the same epoch,
 * and would not notice.
 */
const SHARE_MS = 1000;

const OTHER_STORE_REMEDY =
  'Start each node with its own data directory. Nodes that all start from another folder, or without their volumes, begin a second store.';

/** The file as read by the configuration. */
export function toStoreFile({
  cluster: { shards = [], shardsFile: name = 'the configuration', hasShardsAlone = false },
  buckets,
  users,
}: Pick<TopologyHost, 'cluster' | 'buckets' | 'users'>): StaticStoreFile {
  return { name, hasShardsAlone, shards, buckets, users };
}

export class StaticTopology implements Topology {
  readonly messageKinds = [MESSAGE.mapRequest, MESSAGE.mapReply];
  readonly settings: string;
  /** The files determine the members and users of the store. */
  readonly isFirst = true;
  readonly buckets: BucketAdministration;
  readonly nodes: NodeAdministration;
  readonly slots: SlotAdministration;
  readonly users: UserAdministration;
  readonly shards: ShardAdministration;
  readonly renewals: Renewals;
  isRefused = false;
  readonly #host: TopologyHost;
  readonly #file: StaticStoreFile;
  readonly #founding: Founding;
  readonly #planHolders: PlanHolders;
  /** Nodes with files that differ from this one's, and the difference; each is reported once. */
  readonly #differences = new Map<NodeId, string>();
  /** The members among them, as opposed to other processes under their ids. */
  readonly #refusedMembers = new Set<NodeId>();
  #nextShareMs = 0;
  /** Whether a hello since the start has told this node of the failovers that it missed. */
  #hasMetWitness = false;

  constructor(host: TopologyHost) {
    const { cluster, self } = host;
    this.#host = host;
    this.#file = toStoreFile(host);
    this.settings = encodeSettings(this.#file);
    this.#founding = new Founding({
      clusterName: cluster.name,
      self,
      file: this.#file,
      onMap: (map) => host.onMap(map),
      onDifference: (hello, difference) => this.#refuse(hello, `the files differ: ${difference}`),
    });
    this.#planHolders = new PlanHolders(self.id, host.logger);
    const refuse = (subject: Parameters<typeof staticChangeError>[0]) => (): Promise<never> =>
      Promise.reject(staticChangeError(subject, this.#file));
    const ofBuckets = refuse('buckets');
    const ofNodes = refuse('nodes');
    const ofSlots = refuse('slots');
    this.buckets = { create: ofBuckets, update: ofBuckets, drop: ofBuckets, flush: ofBuckets };
    this.renewals = new Renewals(
      host,
      (node) => this.#changeDurably((map) => withNode(map, node)),
      // A store of two nodes has no witness to wait for.
      () => !this.#hasMetWitness && (host.known.latest?.nodes.length ?? 0) > 2,
    );
    const admission = { host, renewals: this.renewals, changeMap: this.#changeDurably.bind(this) };
    this.nodes = {
      remove: ofNodes,
      replace: ofNodes,
      reportFilled: ofNodes,
      admit: (id, acceptsLoss) => admitToShard(admission, id, acceptsLoss),
    };
    const ofUsers = refuse('users');
    this.users = { set: ofUsers, remove: ofUsers };
    this.slots = {
      plan: ofSlots,
      pause: ofSlots,
      moved: (slots, replications) => this.#changeDurably((map) => withArrived(map, slots, replications)),
      mayMigrate: (map, source, target) => this.#planHolders.mayMigrate(map, source, target),
    };
    this.shards = {
      reshard: async (wanted) => this.#reshard(wanted),
      getWaitReason: () => this.#planHolders.waitReason,
    };
  }

  /**
   * The addresses from the file until this node has a map, then those of the map, since the file may list shards that the store
   * no longer has.
   */
  get contacts(): readonly string[] {
    const { current } = this.#host.known;
    return current === undefined
      ? listShardNodes(this.#file.shards).map(({ grpc }) => grpc)
      : current.nodes.map(({ grpc }) => grpc);
  }

  /** Changes this node's map; the others notice that it is newer. */
  #applyChange(change: (map: ClusterMap) => ClusterMap): void {
    const current = this.#host.known.latest;
    if (current === undefined) return;
    const next = change(current);
    if (next.epoch <= current.epoch) return;
    const { self } = this.#host;
    if (isOfFormerShard(self, current, next))
      this.#host.onFailure(
        new QuoinError(
          'FOREIGN_DIRECTORY',
          `the data directory of ${self.id} is from before its shard left the store and was added again`,
          { remedy: 'Move the data directory aside, and start the node with an empty one.' },
        ),
      );
    else if (next.nodes.some(({ id, incarnation }) => id === self.id && incarnation !== self.incarnation))
      this.#host.onFailure(createReplacedDirectoryError(this.#host.directory));
    else this.#host.onMap(next);
  }

  async #changeDurably(change: (map: ClusterMap) => ClusterMap): Promise<void> {
    this.#applyChange(change);
    if (!(await waitForStoredMap(this.#host)))
      throw new QuoinError('OUTCOME_UNKNOWN', 'the changed cluster map was not stored in time');
  }

  async #reshard(shards: readonly ShardDescription[]): Promise<ClusterMap> {
    const { known } = this.#host;
    const reason = this.#host.notServing();
    if (reason !== undefined || known.latest === undefined) throw new QuoinError('STARTING', reason ?? '');
    const currentShards = describeShards(known.latest);
    const difference = differenceBetween(currentShards, shards);
    const isHalf = 2 * shards.length === currentShards.length;
    if (difference !== undefined || (shards.length < currentShards.length && !isHalf))
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        `the new shards: ${difference ?? `there are ${currentShards.length} now`}`,
        {
          remedy:
            'List the current shards as `GET /v1/cluster/shards` returns them, followed by as many new ones; or list only the first half.',
        },
      );
    const next = isHalf ? withHalf(known.latest) : withShards(known.latest, shards, 'the new shards');
    await this.#changeDurably((map) => ({ ...next, epoch: Math.max(next.epoch, map.epoch + 1) }));
    return known.latest;
  }

  raiseLevel(level: number): Promise<void> {
    return this.#changeDurably((map) =>
      level > getLevel(map) ? { ...map, level, epoch: map.epoch + 1 } : map,
    );
  }

  check(map: ClusterMap): Promise<ClusterMap> {
    if (map.groups.some(({ id }) => id === 0))
      return Promise.reject(
        new QuoinError(
          'WRONG_CLUSTER',
          `${this.#host.directory} belongs to a managed cluster, not to a sharded store`,
          {
            remedy: 'Start the node with a configuration without shards.',
          },
        ),
      );
    return Promise.resolve().then(() => {
      const next = mapWithFile(map, this.#file);
      this.#warnOfRemovedReplicas(map, next);
      return next;
    });
  }

  /** Such a replica may have taken over while this node was down, and its removal then acts as a forced failover. */
  #warnOfRemovedReplicas(before: ClusterMap, after: ClusterMap): void {
    for (const { name, members } of before.groups.filter(hasManualFailover)) {
      const removed = members.filter((member) => !after.nodes.some(({ id }) => id === member));
      if (removed.length > 0)
        this.#host.logger.warn(
          { shard: name, removed },
          'the shard file no longer lists these replicas; if one was the primary, keep its data directory, which may have the only copy of its latest writes',
        );
    }
  }

  begin(): void {
    const { peers, self } = this.#host;
    peers.introduce(this.contacts.filter((address) => address !== self.grpc));
    this.#founding.beginIfComplete();
  }

  awaited(): string | undefined {
    if (this.#host.known.current !== undefined) return undefined;
    const { readinessReason, missing } = this.#founding;
    if (readinessReason !== undefined) return readinessReason;
    const nodes = missing.map(({ id, grpc }) => {
      const problem = this.#host.peers.problemAt(grpc);
      return `${id} at ${grpc}${problem === undefined ? '' : ` (${problem})`}`;
    });
    return nodes.length === 0
      ? undefined
      : `a store begins when all its nodes are there; waiting for ${nodes.join(', ')}`;
  }

  receiveHello(hello: Hello): boolean {
    const { known, cluster } = this.#host;
    const { current } = known;
    const theirs = hello.map === '' ? undefined : decodePeerMap(Buffer.from(hello.map, 'utf8'));
    const leastShards = Math.min(...[current, theirs].flatMap((map) => map?.shardCounts ?? []));
    const difference =
      hello.clusterName === cluster.name
        ? describeSettingsDifference(this.#file, hello.settings, leastShards)
        : `cluster.name is ${cluster.name} here and ${hello.clusterName} there`;
    if (difference !== undefined) return this.#refuse(hello, `the files differ: ${difference}`);
    if (current === undefined) this.#founding.receive(hello, theirs);
    else if (theirs === undefined) this.#admit(hello);
    else if (theirs.clusterId !== current.clusterId)
      return this.#refuse(hello, 'its data directory is from another store', OTHER_STORE_REMEDY);
    else {
      const conflict = this.#findNumberingConflict(current, theirs);
      if (conflict === undefined) this.#applyChange((map) => mergedMap(map, theirs));
      // A starting node may still take the numbers from the response.
      else if (hello.wantsAnswer && theirs.epoch < current.epoch) return true;
      else return this.#refuse(hello, conflict, NUMBERING_REMEDY);
    }
    if (current === undefined || theirs !== undefined) this.#hasMetWitness = true;
    this.#differences.delete(hello.node.id);
    this.#refusedMembers.delete(hello.node.id);
    return true;
  }

  /** A newer map may renumber only the buckets that this start has added, and only before the node serves them. */
  #findNumberingConflict(mine: ClusterMap, theirs: ClusterMap): string | undefined {
    const conflict = describeNumberingConflict(mine, theirs);
    if (conflict === undefined || theirs.epoch <= mine.epoch || this.#host.notServing() === undefined)
      return conflict;
    return describeNumberingConflict(this.#host.known.stored()?.newest ?? mine, theirs);
  }

  /**
   * Rejects a node whose file or data differs. If it wants a response it still gets one, from which it detects the difference
   * itself.
   */
  #refuse(
    { node, wantsAnswer }: Hello,
    difference: string,
    remedy = `Give all nodes the same ${this.#file.name}, then start them again.`,
  ): boolean {
    if (this.#host.known.knows(node.id, node.incarnation)) this.#refusedMembers.add(node.id);
    if (this.#differences.get(node.id) === difference) return wantsAnswer;
    this.#differences.set(node.id, difference);
    const { env, logger } = this.#host;
    const message = `${node.id} at ${node.http} is refused, because ${difference}`;
    if (this.#host.notServing() === undefined) logger.error({ peer: node.id }, message);
    else {
      this.isRefused = true;
      // Delay the failure, so that the other node gets its response first and can report the same error.
      env.clock.setTimer(RESPONSE_DELAY_MS, () =>
        this.#host.onFailure(new QuoinError('WRONG_CLUSTER', message, { remedy })),
      );
    }
    return wantsAnswer;
  }

  /** Handles a node without a map: it is new, or has lost its disk. It repeats its hello until a map includes it. */
  #admit(hello: Hello): void {
    const recorded = this.#host.known.latest?.nodes.find(({ id }) => id === hello.node.id);
    if (recorded?.incarnation === '') this.#applyChange((map) => withNode(map, hello.node));
    else this.renewals.consider(hello);
  }

  getEntryRejection(node: NodeId): EntryRejection | undefined {
    return this.renewals.getRejection(node);
  }

  newerMapSeen(peer: NodeId): void {
    this.#host.peers.sendMessage(peer, MESSAGE.mapRequest, 0, Buffer.alloc(0));
    this.#host.driver.schedule();
  }

  /** Sending the map is enough to tell a node that its shard has been removed. */
  dismiss(peer: NodeId): void {
    this.#sendMap(peer);
  }

  openMapReplica(): never {
    throw new QuoinError('INTERNAL', 'no group decides the map of a static store');
  }

  settleGroup(): void {
    // The members of the groups follow the file.
  }

  receive(from: NodeId, kind: MessageKind, _group: number, body: Buffer): void {
    // The map of a node with another file would impose that file on the whole store.
    if (this.#refusedMembers.has(from)) return;
    if (kind === MESSAGE.mapRequest) this.#sendMap(from);
    else {
      const theirs = decodePeerMap(body);
      if (theirs.clusterId === this.#host.known.current?.clusterId) this.#planHolders.note(from, theirs);
      this.#applyChange((map) =>
        theirs.clusterId === map.clusterId && this.#findNumberingConflict(map, theirs) === undefined
          ? mergedMap(map, theirs)
          : map,
      );
    }
  }

  #sendMap(to: NodeId): void {
    const { known, peers } = this.#host;
    if (known.current !== undefined) peers.sendMessage(to, MESSAGE.mapReply, 0, encodeMap(known.current));
    this.#host.driver.schedule();
  }

  tick(nowMs: number): void {
    const { known, peers } = this.#host;
    if (nowMs < this.#nextShareMs) return;
    this.#nextShareMs = nowMs + SHARE_MS;
    if (known.current === undefined) return;
    this.#planHolders.tick(known.current, nowMs);
    if (!isResharding(known.current)) return;
    this.#applyChange((map) => this.#withoutEmptyShards(map));
    for (const peer of peers.peerIds()) this.#sendMap(peer);
  }

  /** Returns the map updated with what this node knows about the shards that are being removed. */
  #withoutEmptyShards(map: ClusterMap): ClusterMap {
    const { self } = this.#host;
    const own = map.groups.find(({ members }) => members.includes(self.id));
    if (own === undefined || own.id <= getShardCount(map)) return withoutLeavers(map) ?? map;
    const isOver = map.moves === undefined && own.isEmpty !== true && this.#host.hasMigratedAll(own.id);
    return isOver ? withEmpty(map, own.id) : map;
  }

  stop(): void {
    // There are no changes in flight.
  }
}

/**
 * Decodes a map. An unreadable one counts as a bad frame: its link is closed, and nothing else happens. One of a newer version
 * stops the node.
 */
function decodePeerMap(body: Buffer): ClusterMap {
  try {
    return decodeMap(body);
  } catch (error) {
    if (error instanceof QuoinError && error.code !== 'LOG_TOO_NEW')
      throw new DecodeError(`a map cannot be read: ${error.message}`, { cause: error });
    throw error;
  }
}
