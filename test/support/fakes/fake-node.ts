/**
 * A node for tests of the servers for clients: it has no log, no peers and no replicas, and executes each command at once in a
 * `FakeStore`. Everything above `NodeServer` is the real thing.
 *
 * Several fake nodes may share one store, so that they look like a cluster to a client: every node answers for every key, and the
 * map says which node leads which slots. Tests may hold completions back and release them in any order. A test that needs other
 * behaviour replaces a member of `data`, `admin` or `status`.
 */

import type { KnownUsers } from '../../../src/access/user.js';
import { QuoinError } from '../../../src/base/errors.js';
import { THIS_RELEASE } from '../../../src/base/levels.js';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { SLOT_COUNT } from '../../../src/base/slots.js';
import {
  type ClusterMap,
  type GroupDescription,
  isNeeded,
  type NodeDescription,
  type SlotMigration,
} from '../../../src/cluster/map.js';
import { type ChangeResult, unwrapMoves, unwrapUser } from '../../../src/cluster/map-change.js';
import { planSlots } from '../../../src/cluster/slot-changes.js';
import { changeUsers } from '../../../src/cluster/user-changes.js';
import { RealClock } from '../../../src/env/real/clock.js';
import { ErrorReply, type Reply } from '../../../src/keyspace/reply.js';
import { ClientTraffic } from '../../../src/node/statistics/client-traffic.js';
import { RateHistory } from '../../../src/node/statistics/rate-history.js';
import { Reports } from '../../../src/node/statistics/reports.js';
import type { AdminApi, DataApi, NodeServer, NodeState, StatusApi } from '../../../src/node/types.js';
import type { GroupStatus } from '../../../src/replication/log/group-status.js';
import { TransferHistory } from '../../../src/replication/log/leadership/transfer-history.js';
import type { ReadinessReason } from '../../../src/replication/readiness-reason.js';
import { completeRequest, type Request } from '../../../src/replication/request.js';
import { Channels } from '../../../src/services/pubsub/channels.js';
import { planRebalancing } from '../../../src/services/rebalance/plan.js';
import { ProgressMeter } from '../../../src/services/rebalance/progress-meter.js';
import type { SlotReport } from '../../../src/services/rebalance/slot-report.js';
import { checkWatchable } from '../../../src/services/watch/index.js';
import type { TopologyName } from '../../../src/topology/names.js';
import { FakeStore } from '../fake-store.js';

const VERSION = '0.0.0-fake';
const RELEASE = { ...THIS_RELEASE, version: VERSION, keepsLevelMs: 0 };
const PHASE_ERRORS = { starting: 'STARTING', stopping: 'SHUTTING_DOWN', failed: 'SYNC_FAILED' } as const;

const FIXED_COUNTERS = {
  expiredKeys: 0,
  evictedKeys: 0,
  recordsRepaired: 0,
  damagedParts: 0,
  lostParts: 0,
  commandsForwarded: 0,
  slotsRepaired: 0,
  slotsMissing: 0,
  slotsWrong: 0,
  slotsUndecided: 0,
  scrubbedBytes: 0,
  elections: 1,
  discardedWrites: 0,
  framesSent: 0,
  framesReceived: 0,
  peerBytesSent: 0,
  peerBytesReceived: 0,
  checkpoints: 0,
  logBytes: 0,
  logWrittenBytes: 0,
  logSyncs: 0,
  logSyncMs: 0,
  logTotalSyncMs: 0,
  logCopies: 1,
  logRepairedPlaces: 0,
  memoryBytes: 0,
  dataBytes: 0,
};

/** What the real channels and reports need of a node without peers. */
const WITHOUT_PEERS = {
  clock: new RealClock(),
  peers: { boot: '0', sendMessage: () => false, sendLarge: () => false, queuedBytes: () => 0 },
  membership: { reachable: () => false, isReachableOrBusy: () => false },
  conditions: { until: async () => true },
  driver: { schedule: () => {} },
  time: { at: () => 1 },
};

function throwNotSupported(): never {
  throw new QuoinError('NOT_SUPPORTED', 'a fake node has no shards, primaries or backups');
}

export function describeNode(id: string, resp = '127.0.0.1:0', http = '127.0.0.1:0'): NodeDescription {
  return {
    id,
    resp,
    http,
    grpc: '127.0.0.1:0',
    roles: ['storage', 'coordinator'],
    zone: '',
    weight: 1,
    incarnation: `${id}-incarnation`,
  };
}

function createData(node: FakeNode): DataApi {
  const { store } = node;
  return {
    channels: new Channels({
      ...WITHOUT_PEERS,
      self: node.id,
      known: {
        get current() {
          return node.status.map();
        },
      },
      watches: { open: (...watched) => node.data.watch(...watched) },
    }),
    scriptNode: { info: undefined },
    loop: { addParticipant: () => {}, runScheduled: () => {} },
    submit(request) {
      if (node.recording) node.requests.push(request);
      node.counts[request.definition.isWrite ? 'writes' : 'reads']++;
      const { phase, reason } = node.phase;
      const reply =
        phase === 'serving'
          ? store.execute(request, node.slotOwners)
          : ErrorReply.of(PHASE_ERRORS[phase], reason);
      if (node.holding) node.held.push({ request, reply });
      else completeRequest(request, reply);
    },
    wait(request, route = node.data): undefined {
      route.submit(request);
    },
    watch(bucket, prefix, after, onEvents) {
      checkWatchable(bucket);
      return store.changes.watched(bucket.id).open(prefix.toString('latin1'), after, onEvents);
    },
    bucketByName: (name) => store.buckets.find((bucket) => bucket.name === name),
    bucketById: (id) => store.buckets.find((bucket) => bucket.id === id),
    locate(slot) {
      const group = node.slotOwners[slot] ?? 0;
      return { group, leader: node.leaders.get(group) };
    },
    recheckRequests: () => {},
    holdsPipeline: () => false,
    keysWritten: () => undefined,
    leadsKey: () => true,
    waitForReplicas: async () => 0,
  };
}

/** Changes are decided, but no data moves: a node stays `leaving`, and planned moves stay planned. */
function createAdmin(node: FakeNode): AdminApi {
  const { store } = node;
  const map = (): ClusterMap => node.status.map()!;
  const applyUsers = ({ answer, changed }: ChangeResult) => {
    if (changed !== undefined) {
      store.users = changed.users;
      store.epoch++;
    }
    return unwrapUser(answer);
  };
  return {
    buckets: {
      create: async (specification) => store.create(specification),
      update: async (name, changes) => store.update(name, changes),
      drop: async (name) => store.drop(name),
      apply: async (specification) => {
        if (node.data.bucketByName(specification.name) === undefined) store.create(specification);
      },
    },
    nodes: {
      async remove(id) {
        const found = node.nodes.find((one) => one.id === id);
        if (found === undefined) throw new QuoinError('NOT_FOUND', `there is no node '${id}'`);
        const leaving = { ...found, leaving: true };
        node.nodes = node.nodes.map((one) => (one === found ? leaving : one));
        return leaving;
      },
      async admit(id, acceptsLoss) {
        if (!acceptsLoss) throw new QuoinError('CONDITION_FAILED', `${id} has an empty data directory`);
        return [`${id} begins again without keys`];
      },
      async replace(id, by) {
        await node.admin.nodes.remove(id);
        return node.nodes.find((one) => one.id === by)!;
      },
    },
    slots: {
      async plan(owners, epoch) {
        const { answer, changed } = planSlots(map(), owners, epoch);
        if (changed !== undefined) node.moves = changed.moves;
        return unwrapMoves(answer);
      },
      async pause(paused) {
        node.movesPausedSince = paused ? 1 : undefined;
        return node.moves ?? [];
      },
    },
    users: {
      set: async (user) => applyUsers(changeUsers(map(), { change: 'change-users', user })),
      remove: async (removed) => void applyUsers(changeUsers(map(), { change: 'change-users', removed })),
    },
    rebalancer: {
      async rebalance(by, isDryRun) {
        const plan = planRebalancing(map(), by, node.slotReports);
        const owners = plan.moves.flatMap(({ to, ranges }) =>
          ranges.map((range) => ({ ...range, group: to })),
        );
        if (!isDryRun) await node.admin.slots.plan(owners, plan.epoch);
        return plan;
      },
      get progress() {
        const meter = new ProgressMeter();
        if (node.phase.phase !== 'starting') meter.follow(map(), 0);
        return meter.progress;
      },
    },
    level: { raise: async () => ({ level: store.level, levelBefore: store.level }), keepWhile: () => {} },
    shards: { reshard: async () => throwNotSupported() },
    failovers: { getPrimary: () => undefined, order: async () => throwNotSupported() },
    backups: { make: throwNotSupported, running: [] },
    compactor: { start: () => {}, status: { state: 'none' } },
    discardKeptCopy(acceptsLoss) {
      if (!acceptsLoss) throw new QuoinError('CONDITION_FAILED', 'this node may have the last copy of keys');
      return [1];
    },
    clean: async () => {},
  };
}

function describeGroup(node: FakeNode, { id: group, members }: GroupDescription): GroupStatus {
  const leader = node.leaders.get(group);
  if (!members.includes(node.id)) return { group, members, leader, local: undefined };
  const isLeader = leader === node.id;
  const index = node.store.version;
  const local: GroupStatus['local'] = {
    member: node.id,
    role: isLeader ? 'leader' : 'follower',
    term: 1,
    commitIndex: index,
    appliedIndex: index,
    lastIndex: index,
    durableIndex: index,
    pendingRequests: node.held.length,
    voters: members,
    learners: [],
    isInDoubt: false,
    matchIndexes: Object.fromEntries(isLeader ? members.map((member) => [member, index]) : []),
  };
  return { group, members, leader, local };
}

function createStatus(node: FakeNode): StatusApi {
  const { store, counts } = node;
  const startedAtMs = Date.now();
  const traffic = new ClientTraffic();
  const clusterTimeMs = (): number => store.nowMs();
  const peerConnected = (id: string): boolean => !node.disconnected.has(id);
  const readinessReasons = (): readonly ReadinessReason[] => [
    ...node.groups
      .filter(({ id }) => !node.leaders.has(id) && isNeeded(node, id))
      .map(({ id }) => ({ group: id, isLeaderless: true, text: 'no leader known' })),
    ...node.shortfalls,
  ];
  let known: ClusterMap | undefined;
  return {
    lifecycle: { isLeaving: false, readinessReasons, watchTicks: () => {} },
    isolation: {
      elapsedMs: 0,
      hasLostLogs: false,
      measureSilence: () => 0,
      getLogNumber: () => 1,
      isCutOff: () => false,
      isCutOffFromLog: () => false,
    },
    lateWrites: {
      minStallMs: 0,
      onAbsence: () => {},
      revision: 0,
      wasAbsentRecently: false,
      awaitsEnd: () => false,
      checkClock: () => 0,
      isOutdated: () => false,
      wasDelayed: () => false,
      holdsWrite: () => false,
    },
    level: {
      get inUse() {
        return store.level;
      },
      earlierReleases: { warnings: [] },
      credentials: { warnings: [] },
      keptBy: undefined,
      report: RELEASE,
      getRelease: () => RELEASE,
    },
    membership: {
      states: () =>
        (node.status.map()?.nodes ?? []).map(({ id }) => {
          const reachable = peerConnected(id);
          return { id, state: reachable ? 'alive' : 'dead', reachable, stateAgeMs: 0, load: undefined };
        }),
    },
    renewals: { getWaitReason: () => undefined },
    peers: { getProblem: (id) => (peerConnected(id) ? undefined : `${id}: nothing listens there`) },
    eventual: { statistics: () => undefined, digestOfSlot: () => 0 },
    engines: { bucketBytes: () => new Map() },
    loads: { hottest: () => undefined },
    traffic,
    transfers: new TransferHistory('n1', SILENT_LOGGER),
    reports: new Reports({ ...WITHOUT_PEERS, self: 'n1', known: { current: undefined } }),
    rates: new RateHistory({ traffic, clusterTimeMs, map: () => node.status.map() }),
    state: () => node.phase,
    ready: () => node.phase.phase === 'serving' && readinessReasons().length === 0,
    self: () => node.nodes.find(({ id }) => id === node.id) ?? describeNode(node.id),
    map(wanted = store.epoch) {
      const { epoch, buckets, nextBucketId, users, level } = store;
      if (node.phase.phase === 'starting' || wanted !== epoch) return undefined;
      const { clusterId, nodes, groups, slotOwners, moves, movesPausedSince } = node;
      const fields = { epoch, clusterId, nodes, groups, slotOwners, moves, movesPausedSince, users, level };
      // The servers compare maps by identity, so the map stays the same object until a field changes.
      if (Object.entries(fields).some(([name, value]) => known?.[name as keyof ClusterMap] !== value))
        known = { ...fields, clusterName: 'fake', buckets, nextBucketId };
      return known;
    },
    users: () => (node.phase.phase === 'starting' ? node.firstUsers : store.users),
    clusterTimeMs,
    measureQueues: () => ({ queues: [], isTruncated: false }),
    listSetAsideFiles: () => [],
    describeUnfinishedRestores: () => [],
    disk: () => ({ state: 'ample', freeBytes: 2 ** 40, totalBytes: 2 ** 41 }),
    ringPosition: () => undefined,
    groupStatus: () => node.groups.map((group) => describeGroup(node, group)),
    counters: () => ({
      ...FIXED_COUNTERS,
      ...counts,
      startedAtMs,
      commandsProcessed: counts.reads + counts.writes,
      entriesApplied: store.version,
    }),
    peerConnected,
    getPeerStart: () => 1,
    digestOfSlot: () => 0,
  };
}

/** Clients guess ports, and accept a server there by this id. So the fakes of test files that run at the same time must not share it. */
const CLUSTER_ID = `fake-${process.pid}`;

interface FakeNodeOptions {
  readonly id?: string;
  readonly store?: FakeStore;
  /** All nodes of the cluster, this one included; by default it is alone. */
  readonly nodes?: readonly NodeDescription[];
}

export class FakeNode implements NodeServer {
  readonly id: string;
  readonly version = VERSION;
  readonly topology: TopologyName = 'managed';
  readonly data: DataApi;
  readonly admin: AdminApi;
  readonly status: StatusApi;
  readonly store: FakeStore;
  clusterId = CLUSTER_ID;
  nodes: readonly NodeDescription[];
  /** At first there is one group for each node, led by it, and the groups own equal runs of slots. */
  groups: readonly GroupDescription[];
  slotOwners: Uint16Array;
  /** The leader of each group for which one is known. */
  readonly leaders: Map<number, string>;
  moves: readonly SlotMigration[] | undefined;
  movesPausedSince: number | undefined;
  /** The reports from which a rebalancing is planned. */
  slotReports: readonly SlotReport[] = [];
  phase: NodeState = { phase: 'serving', reason: 'serving' };
  /** The users that the node knows while it starts. */
  firstUsers: KnownUsers = 'none yet';
  /** Why the node is not ready although all leaders are known. */
  shortfalls: readonly ReadinessReason[] = [];
  /** Peers that are not connected. */
  readonly disconnected = new Set<string>();
  /** While true, completions are kept in `held`. */
  holding = false;
  readonly held: { readonly request: Request; readonly reply: Reply }[] = [];
  /** While true, submitted requests are kept in `requests`. */
  recording = false;
  readonly requests: Request[] = [];
  readonly counts = { reads: 0, writes: 0 };
  stopped = false;

  constructor({ id = 'n1', store = new FakeStore(), nodes = [describeNode(id)] }: FakeNodeOptions = {}) {
    const ids = nodes.map((node) => node.id);
    this.id = id;
    this.store = store;
    this.nodes = nodes;
    this.groups = ids.map((_, at) => ({ id: at + 1, members: [...ids.slice(at), ...ids.slice(0, at)] }));
    this.slotOwners = new Uint16Array(SLOT_COUNT).map(
      (_, slot) => 1 + Math.floor((slot * ids.length) / SLOT_COUNT),
    );
    this.leaders = new Map(ids.map((leader, at) => [at + 1, leader]));
    this.data = createData(this);
    this.admin = createAdmin(this);
    this.status = createStatus(this);
  }

  /** Completes what was held back, in the order given by `order` (default: as submitted). */
  release(order?: (held: FakeNode['held']) => FakeNode['held']): void {
    const held = this.held.splice(0);
    for (const { request, reply } of order === undefined ? held : order(held))
      completeRequest(request, reply);
  }

  async stop(): Promise<void> {
    this.stopped = true;
    this.phase = { phase: 'stopping', reason: 'the node is stopping' };
  }
}

/** Fake nodes `n1`... that share one store and know each other. Their addresses are filled in by `setAddresses`. */
export function createFakeCluster(size: number, store = new FakeStore()): FakeNode[] {
  const nodes = Array.from({ length: size }, (_, index) => describeNode(`n${index + 1}`));
  return nodes.map(({ id }) => new FakeNode({ id, store, nodes }));
}

/** Tells every node of a fake cluster the addresses of the nodes' RESP (and HTTP) servers. */
export function setAddresses(
  cluster: readonly FakeNode[],
  resp: readonly string[],
  http?: readonly string[],
): void {
  const nodes = cluster.map((node, index) => describeNode(node.id, resp[index], http?.[index]));
  for (const node of cluster) node.nodes = nodes;
}
