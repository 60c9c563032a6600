/**
 * Combines everything that a node does for eventual buckets: their records and journal, the quorum core with repair and hand-off,
 * and the routes for requests. The node informs it about maps, peers, time and messages.
 *
 * Invariants:
 * - the open buckets are those of the newest map known here, with its policies;
 * - no request is served before the journal has been replayed;
 * - a node that the map marks as having lost its disk (`forgot`), or that has lost power and acknowledges writes before it syncs
 *   them, answers no reads from its own records until it has been filled (`filling.ts`).
 */

import { invariant } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { NodeLevel } from '../../base/node-level.js';
import { computeSlot, KEY_HASH_END, keyHashToSlot, slotToFirstKeyHash } from '../../base/slots.js';
import { TimeBudget } from '../../base/time-budget.js';
import { hasWideOrdinals } from '../../cluster/cluster-size.js';
import type { KnownMap } from '../../cluster/known-map.js';
import { type ClusterMap, getGroupSize, getOrdinals } from '../../cluster/map.js';
import type { FilledReport } from '../../cluster/map-change.js';
import { awaitedNodes } from '../../cluster/replica-changes.js';
import type { EngineHost } from '../../engine/engine-host.js';
import { RecordDamaged } from '../../engine/repair/damage.js';
import { LOST_NOTES_NOTE } from '../../engine/repair/note-loss.js';
import type { Env } from '../../env/env.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { MESSAGE, type MessageKind } from '../../peers/frame.js';
import type { Membership } from '../../peers/membership.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import { AntiEntropy } from '../../protocol/anti-entropy/anti-entropy.js';
import { Filling } from '../../protocol/anti-entropy/filling.js';
import type { NodeId } from '../../protocol/log-core.js';
import { MutationEncoder } from '../../protocol/quorum/codec.js';
import { QuorumCore } from '../../protocol/quorum/core.js';
import type { ReplicaSet } from '../../protocol/quorum/types.js';
import type { ClusterTime } from '../../protocol/time/cluster-time.js';
import { versionMs } from '../../protocol/time/hybrid-clock.js';
import { QuorumStore } from '../../store/eventual/quorum-store.js';
import type { SlotLoads } from '../../store/slots/slot-loads.js';
import type { WriteAheadLog } from '../../wal/types.js';
import type { Checkpointed, Checkpointer, CheckpointParticipant } from '../checkpointer.js';
import type { ClientClock } from '../client-clock.js';
import type { DamageStatistics } from '../damage-statistics.js';
import type { DiskSpaceStatus } from '../disk-space-status.js';
import type { Driver } from '../driver.js';
import type { ReadinessReason } from '../readiness-reason.js';
import type { Request } from '../request.js';
import type { MessageReceiver, ReplicationRuntime } from '../runtime.js';
import { DamageRepair } from './damage-repair.js';
import { EarlyMessages } from './early-messages.js';
import { EventualRetention } from './eventual-retention.js';
import { FirstContact } from './first-contact.js';
import { HintedHandoff } from './hinted-handoff.js';
import { Journal } from './journal.js';
import { PipelineBrake } from './pipeline-brake.js';
import { PurgeGate } from './purge-gate.js';
import { QuorumReplica } from './quorum-replica.js';
import { QuorumRoute } from './quorum-route.js';
import { type RegionRead, RemoteQueries } from './remote-queries.js';
import { ReplicaSets } from './replica-sets.js';
import { ReplicaTransition } from './replica-transition.js';
import type { QuorumConfiguration } from './settings.js';
import { readHeldSlots } from './slot-reading.js';
import type { EventualStatistics } from './statistics.js';

/** A comparison of replicas ends when the other side has been silent for this long. */
const REPAIR_RESPONSE_TIMEOUT_MS = 5000;
/** The share of the event loop's time for comparisons, purges and hints. */
const REPAIR_SHARE = 0.5;
/** The share of the event loop's time for removing flushed records, and for moving those of joined buckets. */
const CLEANUP_SHARE = 0.25;
/** Another replica is asked when a response takes longer than this quantile of the recent ones, and longer than the minimum below. */
const SPECULATION_QUANTILE = 0.99;
const MIN_SPECULATION_MS = 2;
/** The margin added to the lower bound for cluster time at a start, so that new versions exceed all stored ones. */
const START_MARGIN_MS = 50;
/** The longest delay until a time-out is noticed. */
const TIMEOUT_MARGIN_MS = 250;

/** Nodes report their load once a second. */
const RATES_MS = 1000;

/** The senders of these messages may know newer buckets than this node. */
const WAIT_FOR_MAPS: ReadonlySet<MessageKind> = new Set([MESSAGE.quorum, MESSAGE.antiEntropy, MESSAGE.query]);

/** After this error the caller asks another replica. */
const BEING_FILLED = ErrorReply.of(
  'STARTING',
  'this node lacks records that it had acknowledged, and is being filled',
);
const NOT_HELD_HERE = ErrorReply.of('STARTING', 'this node does not hold these keys');

export interface EventualBucketsOptions {
  readonly env: Env;
  readonly time: ClusterTime;
  readonly self: NodeId;
  readonly known: Pick<
    KnownMap,
    'epoch' | 'first' | 'latestEpoch' | 'blocked' | 'hasUnstoredDrop' | 'getUnstoredFlush'
  >;
  readonly peers: PeerHub;
  readonly driver: Driver;
  readonly log: WriteAheadLog;
  readonly engines: EngineHost;
  readonly loads: SlotLoads;
  readonly level: NodeLevel;
  readonly clientClock: ClientClock;
  readonly settings: QuorumConfiguration;
  readonly membership: Pick<Membership, 'reachable' | 'hasHeardFrom' | 'getLoad'>;
  readonly checkpointer: Checkpointer;
  /** The part of the topology (`src/topology/topology.ts`) that decides the cluster map. */
  readonly topology: {
    readonly nodes: {
      /** Reports which of the eventual bucket records that a node has to hold are on its disk. */
      reportFilled(id: NodeId, report: FilledReport): Promise<unknown>;
    };
  };
  readonly diskSpace: DiskSpaceStatus;
  /** Whether the machine has lost power, and with it possibly records that this node has acknowledged (`src/node/directory/starts.ts`). */
  readonly mayLackWrites: boolean;
  /** Whether records were lost together with part of the log (`src/recovery/log-repair/log-repair.ts`). */
  readonly lacksRecords: boolean;
  /** Called when a record is damaged on every replica. */
  readonly onRecordLost: (bucketId: number, key: string) => void;
}

/** The parts that are created once the cluster is known. */
interface Opened {
  readonly store: QuorumStore;
  readonly journal: Journal;
  readonly core: QuorumCore;
  readonly antiEntropy: AntiEntropy;
  readonly handoff: HintedHandoff;
  readonly retention: EventualRetention;
  readonly replica: QuorumReplica;
  /**
   * Present if this node has lost its disk, or its latest records in a power failure, and was not known to be filled again when
   * it started.
   */
  readonly filling: Filling | undefined;
  readonly transition: ReplicaTransition;
  readonly damageRepair: DamageRepair;
}

/** A request that waits for a newer map. */
interface Postponed {
  readonly retry: () => void;
  readonly giveUp: () => void;
  readonly deadlineMs: number;
}

export class EventualBuckets implements ReplicationRuntime, MessageReceiver, CheckpointParticipant {
  readonly replication = 'quorum';
  readonly messageKinds = [
    MESSAGE.quorum,
    MESSAGE.antiEntropy,
    MESSAGE.query,
    MESSAGE.queryReply,
    MESSAGE.retention,
  ];
  /** Routes by group. */
  readonly routes = new Map<number, QuorumRoute>();
  readonly #options: EventualBucketsOptions;
  readonly #queries: RemoteQueries;
  readonly #early = new EarlyMessages();
  readonly firstContact: FirstContact;
  readonly pipelines = new PipelineBrake(
    () => this.#opened?.replica.isJournalHalfFull === true || !this.#options.checkpointer.mayApplyPipeline(),
  );
  readonly #cleanupTime: TimeBudget;
  #opened: Opened | undefined;
  #map: ClusterMap | undefined;
  readonly #sets: ReplicaSets;
  #ordinals: ReadonlyMap<NodeId, number> = new Map();
  #nodesByOrdinal: ReadonlyMap<number, NodeId> = new Map();
  #postponed: Postponed[] = [];
  #nextRatesMs = 0;

  constructor(options: EventualBucketsOptions) {
    this.#options = options;
    const { env, peers, driver } = options;
    options.checkpointer.include(this);
    this.#sets = new ReplicaSets(options.self);
    this.#cleanupTime = new TimeBudget(env.clock, CLEANUP_SHARE);
    this.firstContact = new FirstContact(options);
    this.#queries = new RemoteQueries({
      env,
      peers,
      timeoutMs: options.settings.timeoutMs,
      scheduleFlush: () => driver.schedule(),
      serve: (region, read, from) => {
        if (this.isFilling) return BEING_FILLED;
        // The sender's map may have the flush, which its client may have seen succeed.
        if (this.getUnstoredFlush(read.bucketId) > 0 && this.#getNewerEpoch(from) > 0) return NOT_HELD_HERE;
        return this.#isBehind(from) ? NOT_HELD_HERE : this.serve(region, read);
      },
    });
  }

  /** Recovers the records of this node and starts to serve. */
  open(map: ClusterMap): void {
    const {
      env,
      time,
      self,
      peers,
      driver,
      log,
      engines,
      settings,
      diskSpace,
      checkpointer,
      topology,
      membership,
    } = this.#options;
    this.#noteOrdinals(map);
    const ordinal = this.#ordinals.get(self);
    invariant(ordinal !== undefined, 'this node is in its map');
    const random = (): number => env.random.float();
    const store = new QuorumStore({ engines });
    const handoff = new HintedHandoff({
      engine: engines.openInternal('hints'),
      getOrdinal: (node) => this.#ordinals.get(node) ?? -1,
      getNodeId: (at) => this.#nodesByOrdinal.get(at),
      knowsBucket: (id) => store.knows(id),
      random,
      maxHintBytes: settings.maxHintBytes,
      maxHintAgeMs: settings.maxHintAgeMs,
      bytesPerSecond: settings.hintBytesPerSecond,
      responseTimeoutMs: settings.timeoutMs,
    });
    const journal = new Journal({
      log,
      note: (name) => engines.note(name),
      encodeMetadata: () => store.encodeMetadata(),
      restoreMetadata: (metadata) => store.restoreMetadata(metadata),
      waitingBytes: () => engines.mergedLedgerBytes(),
      mayLackRecords: map.nodes.length > 1 || engines.note(LOST_NOTES_NOTE) !== undefined,
    });
    for (const bucket of map.buckets) if (bucket.quorum !== undefined) store.openBucket(bucket);
    store.followJoined(map.joined ?? []);
    const transition = new ReplicaTransition({
      clock: env.clock,
      self,
      store,
      journal,
      checkpointer,
      sets: this.#sets,
      report: (report, ended) => void topology.nodes.reportFilled(self, report).then(ended, ended),
      isBehind: () => this.#knowsOfNewerMap(),
      // A peer without a link sends no frames that would show its epoch.
      missesChange: (peer) => this.#isBehind(peer) && peers.linkedIds().includes(peer),
      handOver: (bucketId, slot, replicas) =>
        this.#map?.history?.hasForked !== true || this.#handOver(bucketId, slot, replicas),
    });
    const replayedAtMs = this.timeMs;
    journal.replay({
      mutations: (bytes) => store.replay(bytes, replayedAtMs),
      hints: (change) => handoff.replayChange(change),
      removals: (bytes) => store.replayRemovals(bytes),
      renewal: (bytes) => transition.replay(bytes),
    });
    // The wall clock may have been set back since. The stored versions were ahead of the time by at most the drift.
    const storedMs = versionMs(store.highestVersion) - settings.maxClockDriftMs + START_MARGIN_MS;
    if (store.highestVersion > 0) time.startFrom(storedMs, env.clock.monotonicMs());
    const filling = this.#filling(map, store, journal);
    const core = new QuorumCore({
      self,
      ordinal,
      store,
      random,
      timing: {
        timeoutMs: settings.timeoutMs,
        maxClockDriftMs: settings.maxClockDriftMs,
        speculationQuantile: SPECULATION_QUANTILE,
        minSpeculationMs: MIN_SPECULATION_MS,
        readRepairChance: settings.readRepairChance,
      },
      lastVersion: store.highestVersion,
      filling,
      maxUnackedBytes: LIMITS.maxUncommittedBytes,
      hasFreeSpace: (peer) => diskSpace.hasFreeSpace(peer),
    });
    const repairTime = new TimeBudget(env.clock, REPAIR_SHARE);
    const purgeGate = new PurgeGate({
      store,
      checkpointer,
      getThroughMs: () => this.timeMs - settings.tombstoneGraceMs - REPAIR_RESPONSE_TIMEOUT_MS,
    });
    const antiEntropy = new AntiEntropy({
      hasTime: repairTime.hasTime,
      hasFreeSpace: (node) => diskSpace.hasFreeSpace(node),
      self,
      contents: store.contents,
      removals: store.contents,
      random,
      intervalMs: settings.repairIntervalMs,
      maxBytesPerSecond: settings.repairBytesPerSecond,
      responseTimeoutMs: REPAIR_RESPONSE_TIMEOUT_MS,
      graceMs: settings.tombstoneGraceMs,
      whenWrittenBack: (callback) => purgeGate.pass(callback),
      maxClockDriftMs: settings.maxClockDriftMs,
      filling,
      refill: transition.refill,
    });
    const retention = new EventualRetention({
      clock: env.clock,
      bounded: store.bounded,
      peers,
      findReplicas: (bucketId, slot) =>
        store.buckets.has(bucketId) ? this.#sets.at(slot, bucketId) : undefined,
    });
    time.onSetBack = (timeMs) => core.setBack(timeMs);
    const replica = new QuorumReplica({
      env,
      time,
      peers,
      driver,
      journal,
      core,
      antiEntropy,
      repairTime,
      handoff,
      retention,
      takeRemovals: () => store.takeRemovals(),
      checkpointer,
      isFull: () => !diskSpace.hasFreeSpace(self),
    });
    const damageRepair = new DamageRepair({
      store,
      settledMs: settings.timeoutMs + TIMEOUT_MARGIN_MS,
      findReplicas: (bucketId, key) => this.#sets.at(computeSlot(key), bucketId),
      read: (read) => replica.submit(read),
      isFilling: () => this.isFilling,
      onLost: this.#options.onRecordLost,
    });
    this.#opened = {
      store,
      journal,
      core,
      antiEntropy,
      handoff,
      retention,
      replica,
      filling,
      transition,
      damageRepair,
    };
    this.#take(map);
    for (const { id } of map.nodes) if (id !== self) replica.setReachable(id, membership.reachable(id));
  }

  /** Returns the task that fills this node before it may answer reads, or undefined when no records are known to be missing. */
  #filling(map: ClusterMap, store: QuorumStore, journal: Journal): Filling | undefined {
    const { self, settings, mayLackWrites, lacksRecords } = this.#options;
    const forgot = map.nodes.some((node) => node.id === self && node.forgot === true);
    const lacksAll = forgot && !store.filled;
    const gaps = store.listGaps();
    if (!lacksAll && !mayLackWrites && !lacksRecords && gaps.length === 0) return undefined;
    const lacksOld = lacksAll || lacksRecords || gaps.some(({ part }) => part.isDoubt);
    const buckets = map.buckets.flatMap(({ id, quorum, retention }) => {
      if (quorum === undefined) return [];
      const evicts =
        retention !== undefined && (retention.eviction !== 'noeviction' || retention.maxIdleMs > 0);
      return [{ bucketId: id, n: quorum.n, w: quorum.w, evicts }];
    });
    return new Filling({
      self,
      buckets,
      settledMs: settings.timeoutMs + TIMEOUT_MARGIN_MS,
      timeoutMs: lacksOld ? undefined : LIMITS.powerLossTimeoutMs,
      knowsBucket: (id) => store.buckets.has(id),
      getReplicaCount: (id) => store.buckets.get(id)?.quorum?.n,
      filled: () => {
        for (const gap of store.listGaps()) {
          // If there is no other replica, the lost records are gone. Otherwise `DoubtCheck` ends the doubts.
          const { members } = this.#sets.at(keyHashToSlot(gap.part.fromKeyHash), gap.bucketId);
          if (members.length < 2) store.markLost(gap);
          else if (!gap.part.isDoubt) store.closeGap(gap);
        }
        if (!lacksAll) return;
        store.filled = true;
        journal.writeBackSoon();
      },
    });
  }

  /** Cluster time. */
  get timeMs(): number {
    const { env, time } = this.#options;
    return time.at(env.clock.monotonicMs());
  }

  get epoch(): number {
    return this.#map?.epoch ?? 0;
  }

  get isFilling(): boolean {
    return this.#opened?.filling?.isFilling() ?? false;
  }

  /** Returns the reasons why this node is not ready. */
  readinessReasons(): ReadinessReason[] {
    const map = this.#map;
    const { self, membership } = this.#options;
    const awaited = this.#opened?.antiEntropy.waitsForSpace === true ? 'disk space for its' : 'its';
    const waiting = { text: `waits for ${awaited} records of eventual buckets`, isCovered: true };
    if (this.isFilling) return [waiting];
    // If all former replicas work, they answer for the new ones until these have everything.
    const isMissed =
      map?.replicas?.slots.some(({ before }) => before.some((node) => !membership.reachable(node))) ===
        true && awaitedNodes(map).has(self);
    return isMissed || this.#isGrowing ? [waiting] : [];
  }

  /** Whether this node's arrival has added a replica, and requests still depend on the fewer former ones. */
  get #isGrowing(): boolean {
    const map = this.#map;
    if (map?.replicas === undefined) return false;
    const { slots, begun: usual } = map.replicas;
    return slots.some(
      ({ before, begun = usual }) =>
        before.length < getGroupSize(map.groups) && begun <= this.#options.known.first.epoch,
    );
  }

  /** The highest version that is stored here. */
  get highestVersion(): number {
    return this.#opened?.store.highestVersion ?? 0;
  }

  /**
   * Called when another node holds versions up to this one. This node may have assigned it and forgotten that, so from now on it
   * assigns only higher ones. A version far ahead of the time has no effect, so that a node with a wrong clock cannot affect the
   * others.
   */
  observe(version: number): void {
    this.#opened?.core.observe(version, this.timeMs);
  }

  /** Opens, changes and drops buckets according to a newer map. */
  follow(map: ClusterMap): void {
    const opened = this.#opened;
    if (opened === undefined) return;
    this.firstContact.begin(this.#options.env.clock.monotonicMs());
    const { store } = opened;
    this.#renumber(map, opened);
    store.followJoined(map.joined ?? []);
    const wanted = new Set<number>();
    for (const bucket of map.buckets) {
      if (bucket.quorum === undefined) continue;
      wanted.add(bucket.id);
      if (store.buckets.has(bucket.id)) store.updateBucket(bucket);
      else store.openBucket(bucket);
    }
    for (const id of [...store.buckets.keys()]) if (!wanted.has(id)) store.dropBucket(id);
    const ordinals = getOrdinals(map);
    // Hints are stored by the ordinal of their target. Separated parts of a ring may have given the same ordinal to two nodes,
    // one of which has another ordinal afterwards.
    for (const [id, ordinal] of this.#ordinals)
      if (ordinals.get(id) !== ordinal) opened.handoff.dropTarget(id);
    this.#noteOrdinals(map);
    this.#take(map);
    this.#early.arrived(map.epoch);
    const postponed = this.#postponed;
    this.#postponed = [];
    for (const { retry } of postponed) retry();
  }

  /**
   * Handles buckets that got another number, because separated parts of a ring had given the same number to two buckets
   * (`topology/chord/ring-changes.ts`).
   */
  #renumber(map: ClusterMap, { store, handoff, journal }: Opened): void {
    const renumbered = (this.#map?.buckets ?? []).flatMap(({ id, name }) => {
      const bucket = map.buckets.find((candidate) => candidate.name === name);
      return bucket !== undefined && map.ambiguous?.includes(id) === true ? [{ from: id, bucket }] : [];
    });
    if (renumbered.length === 0) return;
    store.renumber(renumbered, this.timeMs);
    // Stored hints have the former numbers, so they are dropped. Comparisons of replicas supply the missing records.
    for (const id of this.#ordinals.keys()) handoff.dropTarget(id);
    journal.writeBackSoon();
  }

  #noteOrdinals(map: ClusterMap): void {
    this.#ordinals = getOrdinals(map);
    this.#nodesByOrdinal = new Map([...this.#ordinals].map(([id, ordinal]) => [ordinal, id]));
  }

  #take(map: ClusterMap): void {
    const before = this.#map;
    this.#map = map;
    const opened = this.#opened;
    if (opened === undefined) return;
    const { antiEntropy, transition, replica } = opened;
    const own = this.#ordinals.get(this.#options.self);
    if (own !== undefined) opened.core.setOrdinal(own, hasWideOrdinals(map));
    const formerRole = this.#sets.roleTest();
    this.#sets.take(map);
    transition.follow(map, formerRole);
    antiEntropy.setGroups(this.#sets.repairGroups());
    const groups = new Set(map.groups.map(({ id }) => id));
    for (const id of groups)
      if (id !== 0 && !this.routes.has(id)) this.routes.set(id, this.#route(id, replica));
    for (const id of this.routes.keys()) if (!groups.has(id)) this.routes.delete(id);
    if (before?.replicas?.since !== map.replicas?.since) replica.replicasChanged();
  }

  /**
   * Sends this node's records of a slot to its replicas, as hints. If separated parts of a cluster have changed the map
   * independently, this node may have accepted writes as a replica that the others did not know.
   */
  #handOver(bucketId: number, slot: number, replicas: readonly NodeId[]): boolean {
    const { store, handoff } = this.#opened!;
    const encoder = new MutationEncoder();
    const [from, end] = [slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1)];
    store.contents.scanRange(bucketId, from, end, (_keyHash, key, { value, version, expiresAtMs }) => {
      encoder.add(bucketId, key, value, version, expiresAtMs);
      return true;
    });
    if (handoff.keptBytes() + replicas.length * encoder.sizeBytes > this.#options.settings.maxHintBytes)
      return false;
    const batch = encoder.take();
    for (const replica of replicas) handoff.keep(replica, batch, this.timeMs);
    return true;
  }

  /** Records whether this peer can be asked, according to links and gossip. */
  setReachable(peer: NodeId, reachable: boolean): void {
    this.#opened?.replica.setReachable(peer, reachable);
  }

  /** Called when the link to this peer is new or has ended, so that unanswered messages may be lost. */
  peerReset(peer: NodeId): void {
    this.#queries.peerReset(peer);
    this.#opened?.replica.peerReset(peer);
  }

  peerDown(peer: NodeId): void {
    this.setReachable(peer, false);
    this.peerReset(peer);
  }

  peerDead(peer: NodeId): void {
    this.peerReset(peer);
  }

  receive(from: NodeId, kind: MessageKind, group: number, body: Buffer): void {
    // A node with a newer map may name buckets that are not known here yet, so its message waits for that map.
    const epoch = WAIT_FOR_MAPS.has(kind) ? this.#getNewerEpoch(from) : 0;
    if (epoch > 0 && this.#waitsForMap(epoch, body, () => this.receive(from, kind, group, body))) return;
    const replica = this.#opened?.replica;
    if (kind === MESSAGE.query) this.#queries.receive(from, group, body);
    else if (kind === MESSAGE.queryReply) this.#queries.receiveReply(from, body);
    else if (kind === MESSAGE.quorum) replica?.receive(from, body, this.#isBehind(from));
    else if (kind === MESSAGE.antiEntropy) replica?.receiveRepair(from, body, this.#isBehind(from));
    else replica?.receiveRetention(body);
  }

  /** Notes the load of other nodes, because reads prefer less busy ones. */
  #noteRates(nowMs: number): void {
    if (nowMs < this.#nextRatesMs) return;
    this.#nextRatesMs = nowMs + RATES_MS;
    const { membership } = this.#options;
    const rates = [...this.#ordinals.keys()].map((id): [NodeId, number] => [
      id,
      membership.getLoad(id)?.requestsPerSecond ?? 0,
    ]);
    this.#opened?.core.noteRates(new Map(rates));
  }

  tick(nowMs: number): void {
    this.#noteRates(nowMs);
    this.#queries.tick(nowMs);
    this.#early.tick(nowMs);
    this.firstContact.tick(nowMs);
    this.pipelines.tick(nowMs);
    this.#opened?.replica.tick(nowMs);
    this.#opened?.transition.tick(nowMs);
    this.#cleanupTime.run(this.#cleanUp);
    this.#opened?.damageRepair.tick(nowMs);
    const late = this.#postponed.filter(({ deadlineMs }) => deadlineMs <= nowMs);
    if (late.length === 0) return;
    this.#postponed = this.#postponed.filter(({ deadlineMs }) => deadlineMs > nowMs);
    for (const { giveUp } of late) giveUp();
  }

  /** Removals take memory until they are written back, so they also wait for a slow disk. */
  readonly #mayCleanUp = (): boolean => this.#cleanupTime.hasTime() && this.#options.checkpointer.mayApply();

  readonly #cleanUp = (): void => {
    const store = this.#opened?.store;
    if (store?.hasJoined === false && this.#mayCleanUp()) store.moveJoinedRecords(this.timeMs);
    store?.sweepFlushed(this.#mayCleanUp);
  };

  isIdle(): boolean {
    const opened = this.#opened;
    if (opened === undefined || this.#postponed.length > 0 || !opened.store.hasJoined) return false;
    if (opened.store.isSweeping || !this.pipelines.isIdle) return false;
    return opened.antiEntropy.isIdle && opened.replica.isIdle && opened.transition.isIdle;
  }

  /** Fails all requests in flight. */
  stop(): void {
    this.firstContact.end();
    const postponed = this.#postponed;
    this.#postponed = [];
    for (const { giveUp } of postponed) giveUp();
    this.#queries.stop();
    this.#opened?.replica.stop();
  }

  /**
   * Called after `stop`. Makes writes durable that were acknowledged from memory, and hints for writes that peers have not
   * acknowledged.
   */
  async finish(): Promise<void> {
    if (this.#opened?.replica.finish() !== true) return;
    const { log, peers } = this.#options;
    peers.flush();
    await new Promise<void>((resolve) => {
      // A log that fails reports this by itself, and nothing else can be done here.
      log.commit(() => resolve());
    });
  }

  /** Returns whether this peer does not know the latest change of replicas yet. */
  #isBehind(peer: NodeId): boolean {
    const since = this.#map?.replicas?.since;
    return since !== undefined && this.#options.peers.getEpoch(peer) < since;
  }

  #knowsOfNewerMap(): boolean {
    return [...this.#ordinals.keys()].some((id) => this.#getNewerEpoch(id) > 0);
  }

  /** Returns the epoch of the sender's map if it is newer than the one here, else 0. */
  #getNewerEpoch(from: NodeId): number {
    const epoch = this.#options.peers.getEpoch(from);
    return this.#map !== undefined && epoch > this.#map.epoch ? epoch : 0;
  }

  /** Returns whether the message is kept until the sender's map has arrived. */
  #waitsForMap(epoch: number, body: Buffer, take: () => void): boolean {
    return this.#early.keep(epoch, body.length, this.#options.env.clock.monotonicMs(), take);
  }

  /**
   * Returns a version that is at least as high as all versions assigned so far, as far as this node knows. Its later writes get
   * higher ones, so a flush up to this version does not remove them. Returns 0 when its clock is too far behind the stored
   * versions.
   */
  fence(): number {
    const opened = this.#opened;
    opened?.replica.beginSubmitted();
    return opened?.core.fence(this.timeMs, opened.store.highestVersion) ?? 0;
  }

  /** The 99th percentile of the recent response times of the slowest replica, for reads of this node. */
  readP99Ms(): number {
    const latencies = this.#opened?.core.statistics().latencies ?? {};
    return Math.max(0, ...Object.values(latencies).map(({ p99Ms }) => p99Ms));
  }

  /** Returns the counters of coordination, repair and hand-off, or undefined until the cluster is known. */
  statistics(): EventualStatistics | undefined {
    const opened = this.#opened;
    if (opened === undefined) return undefined;
    return {
      quorum: opened.core.statistics(),
      repair: opened.antiEntropy.statistics(),
      handoff: opened.handoff.statistics(),
      hintBytes: opened.handoff.keptBytes(),
      batchesShed: opened.replica.batchesShed,
      bounds: opened.retention.statistics(),
      filling: this.isFilling,
      waitsFor: opened.transition.refill.waitsFor(),
      damage: opened.damageRepair,
    };
  }

  /** Undefined until the cluster is known. */
  get damage(): DamageStatistics | undefined {
    return this.#opened?.damageRepair;
  }

  *checkpointed(): Iterable<Checkpointed> {
    if (this.#opened !== undefined) yield this.#opened.journal;
  }

  /** Returns the replicas of a bucket's keys in this slot. */
  replicasAt(slot: number, bucketId: number): ReplicaSet {
    return this.#sets.at(slot, bucketId);
  }

  /**
   * Returns this node's records of some slots (`slot-reading.ts`) for a peer that makes a backup, or undefined if it cannot
   * answer for them.
   */
  readSlots(from: NodeId, bucketId: number, firstSlot: number, endSlot: number): Buffer | undefined {
    const store = this.#opened?.store;
    const canServe = store?.buckets.has(bucketId) === true && !this.isFilling;
    if (!canServe || (from !== this.#options.self && this.#isBehind(from))) return undefined;
    const damaged = [...store.damaged()].filter((one) => one.bucketId === bucketId);
    if (damaged.some(({ part }) => part.isDoubt && !part.isLost)) return undefined;
    const hasLoss = damaged.some(({ part }) => part.isLost);
    return readHeldSlots(store.contents, bucketId, firstSlot, endSlot, hasLoss);
  }

  /** Returns whether this node's own replica has a live record of the key. */
  holdsKey(bucketId: number, key: Buffer): boolean {
    const record = this.knows(bucketId) ? this.#opened?.store.read(bucketId, key) : undefined;
    return typeof record === 'object' && (record.expiresAtMs === 0 || record.expiresAtMs > this.timeMs);
  }

  /** Returns a digest of the slot in all eventual buckets of this node. */
  digestOfSlot(slot: number): number {
    let digest = 0;
    const store = this.#opened?.store;
    if (store !== undefined) for (const id of store.buckets.keys()) digest ^= store.digestOfSlot(id, slot);
    return digest >>> 0;
  }

  #route(group: number, replica: QuorumReplica): QuorumRoute {
    return new QuorumRoute(group, {
      firstContact: this.firstContact,
      ...this.#options,
      replica,
      queries: this.#queries,
      sets: this.#sets,
      buckets: this,
    });
  }

  /** Returns whether this bucket is open here, and not known to be dropped. */
  knows(bucketId: number): boolean {
    return (
      this.#opened?.store.buckets.has(bucketId) === true && !this.#options.known.hasUnstoredDrop(bucketId)
    );
  }

  getBucket(bucketId: number): BucketDescription | undefined {
    return this.#opened?.store.buckets.get(bucketId);
  }

  getUnstoredFlush(bucketId: number): number {
    return this.#options.known.getUnstoredFlush(bucketId);
  }

  /** Whether the other replicas reject this node, because its disk hangs and it cannot store their latest change. */
  get missesReplicaChange(): boolean {
    const { blocked, epoch } = this.#options.known;
    return (blocked?.replicas?.since ?? 0) > epoch;
  }

  /** Resubmits a request whose times are already translated, after it reached nodes that are no longer replicas of the key. */
  resubmit(request: Request, key: Buffer): void {
    const route = this.routes.get(this.#map?.slotOwners[computeSlot(key)] ?? 0);
    if (route === undefined) request.completion.complete(NOT_HELD_HERE);
    else route.submitTranslated(request);
  }

  /**
   * Calls `retry` when a newer map is in use, or `giveUp` after the timeout. Returns false when no newer map is expected.
   * On a ring, a rejection by a replica also announces one: it may know other changes under the same epoch.
   */
  postpone(retry: () => void, giveUp: () => void, isRejected = false): boolean {
    const { env, settings, known } = this.#options;
    const expectsMap =
      known.blocked === undefined &&
      (known.latestEpoch > known.epoch ||
        this.#knowsOfNewerMap() ||
        (isRejected && this.#map?.history !== undefined));
    if (!expectsMap || this.#postponed.length >= LIMITS.maxInflightRequestsPerGroup) return false;
    this.#postponed.push({ retry, giveUp, deadlineMs: env.clock.monotonicMs() + settings.timeoutMs });
    return true;
  }

  /** Executes a read over many keys on this node's records of one part of a group. */
  serve(region: number, { bucketId, definition, args, slotsDigest }: RegionRead): Reply {
    const store = this.#opened?.store;
    if (store?.buckets.has(bucketId) !== true)
      return ErrorReply.of('STARTING', 'this node does not know the bucket yet');
    const slots = this.#sets.getServedSlots(region, bucketId, slotsDigest);
    if (slots === undefined) return NOT_HELD_HERE;
    // A walk from outside these slots would return its own cursor, and a cursor of 0 ends a scan.
    const keyHash = definition.cursorKeyHash?.(args) ?? KEY_HASH_END;
    if (keyHash < KEY_HASH_END && !slots.owns(keyHashToSlot(keyHash))) return NOT_HELD_HERE;
    const nowMs = this.timeMs;
    try {
      return definition.execute(
        {
          keyspace: store.keySpace(bucketId, slots, nowMs),
          nowMs,
          bucketId,
          level: this.#options.level.inUse,
          seed: this.#options.env.random.integer(2 ** 32),
        },
        args,
      );
    } catch (error) {
      if (error instanceof RecordDamaged) return error.isLost ? ErrorReply.from(error) : BEING_FILLED;
      throw error;
    }
  }
}
