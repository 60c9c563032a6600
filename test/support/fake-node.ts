/**
 * A node for tests of the servers for clients: it has no log, no peers and no replicas, and executes each command at once on keys
 * held in a Map. Everything above `NodeServer` is the real thing.
 *
 * Several fake nodes may share one store, so that they look like a cluster to a client: every node answers for every key, and the
 * map says which node leads which slots. Tests may hold completions back and release them in any order.
 */

import type { KnownUsers, UserDescription } from '../../src/access/user.js';
import { QuoinError } from '../../src/base/errors.js';
import { type KeyPlaces, placesOf } from '../../src/base/key-places.js';
import { SLOT_COUNT, slotOf, slotOfToken, tokenOf } from '../../src/base/slots.js';
import { bucketFrom, changedBucket, isRefusal } from '../../src/cluster/bucket-policy.js';
import {
  type ClusterMap,
  type GroupDescription,
  isNeeded,
  type NodeDescription,
  type OwnedSlots,
  type SlotMovement,
} from '../../src/cluster/map.js';
import { type ChangeResult, unwrapMoves, unwrapUser } from '../../src/cluster/map-change.js';
import { planSlots } from '../../src/cluster/slot-changes.js';
import { changeUsers } from '../../src/cluster/user-changes.js';
import type { EngineRecord } from '../../src/engine/record.js';
import { RealClock } from '../../src/env/real/clock.js';
import type { NodeId } from '../../src/protocol/log-core.js';
import type { GroupStatus } from '../../src/replication/log/group-status.js';
import type { Obstacle } from '../../src/replication/obstacle.js';
import type { Request, Route } from '../../src/replication/request.js';
import { Channels } from '../../src/server/channels/channels.js';
import type { LevelStatus } from '../../src/server/levels/cluster-level.js';
import { RateHistory } from '../../src/server/rates/rate-history.js';
import { planRebalancing } from '../../src/server/rebalancing/plan.js';
import { ProgressMeter } from '../../src/server/rebalancing/progress-meter.js';
import type { SlotReport } from '../../src/server/rebalancing/slot-report.js';
import type { Measure, MoveProgress, RebalancePlan } from '../../src/server/rebalancing/types.js';
import { Reports } from '../../src/server/reports.js';
import { ClientTraffic } from '../../src/server/traffic/client-traffic.js';
import type {
  AdminApi,
  BucketChanges,
  BucketSpecification,
  DataApi,
  DiskStatus,
  MemberStatus,
  NodeCounters,
  NodeServer,
  NodeState,
  StatusApi,
} from '../../src/server/types.js';
import { checkWatchable } from '../../src/server/watches/index.js';
import type { Watch } from '../../src/server/watches/watch.js';
import type { Change, ChangeType } from '../../src/store/change.js';
import type { ExecutionContext, GroupControl } from '../../src/store/command.js';
import type { KeySpace, KeyVisitor } from '../../src/store/key-space-contract.js';
import { refusalOf } from '../../src/store/quorum/commands.js';
import { commandById } from '../../src/store/registry.js';
import { replicationOf } from '../../src/store/replication/index.js';
import type { PolicyRefusal } from '../../src/store/replication/kind.js';
import { ErrorReply, type Reply } from '../../src/store/reply.js';
import { Scripts } from '../../src/store/scripts/scripts.js';
import { ScriptSources } from '../../src/store/scripts/sources.js';
import type { BucketDescription } from '../../src/store/types.js';
import type { TopologyName } from '../../src/topology/names.js';
import type { ShardDescription } from '../../src/topology/static/shards.js';
import { FakeChanges } from './fake-changes.js';

interface Entry {
  readonly token: number;
  readonly key: Buffer;
  record: EngineRecord;
}

/** What eventual buckets refuse. */
function readsBeforeItWrites({ definition, args }: Request): boolean {
  if (definition.name === 'quoin.put') return args[3]?.toString() !== 'any';
  return definition.inEventualBuckets === 'read-modify-write';
}

/** One bucket's keys in a Map; expired keys are absent as soon as they are asked for. */
class MapKeySpace implements KeySpace {
  readonly #entries = new Map<string, Entry>();
  readonly #store: FakeStore;
  bucket: BucketDescription;
  isSeen: (slot: number) => boolean = () => true;
  /** Newest version among the records that were removed. */
  removedVersion = 0;

  constructor(store: FakeStore, bucket: BucketDescription) {
    this.#store = store;
    this.bucket = bucket;
  }

  get places(): KeyPlaces {
    return placesOf(this.bucket);
  }

  /** What the next write gets, for a read. */
  get version(): number {
    return this.#store.version + (this.#store.reading ? 1 : 0);
  }

  get(key: Buffer): EngineRecord | undefined {
    const name = key.toString('latin1');
    const entry = this.#entries.get(name);
    if (entry === undefined) return undefined;
    const { expiresAtMs } = entry.record;
    if (expiresAtMs !== 0 && expiresAtMs <= this.#store.nowMs()) {
      this.#drop(name);
      return undefined;
    }
    return entry.record;
  }

  put(key: Buffer, value: Buffer, expiresAtMs: number): void {
    const record = { value: Buffer.from(value), version: this.version, expiresAtMs };
    const name = key.toString('latin1');
    const entry = this.#entries.get(name);
    if (entry === undefined) this.#entries.set(name, { token: tokenOf(key), key: Buffer.from(key), record });
    else entry.record = record;
    this.#note('put', key, record);
  }

  #note(type: ChangeType, key: Buffer, { value, expiresAtMs }: EngineRecord): void {
    const { version } = this;
    const change = { type, token: tokenOf(key), key, value, version, expiresAtMs, commandId: 0 };
    this.#store.changes.feed.note(this.bucket.id, change);
  }

  find(key: Buffer): EngineRecord | undefined {
    return this.get(key);
  }

  putStored(key: Buffer, stored: Buffer, expiresAtMs: number): void {
    this.put(key, stored, expiresAtMs);
  }

  rename(key: Buffer, newKey: Buffer): void {
    const record = this.get(key);
    if (record === undefined) return;
    this.remove(key);
    this.put(newKey, record.value, record.expiresAtMs);
  }

  remove(key: Buffer): boolean {
    const record = this.get(key);
    if (record === undefined) return false;
    this.#note('delete', key, record);
    return this.#drop(key.toString('latin1'));
  }

  setExpiry(key: Buffer, expiresAtMs: number): boolean {
    const record = this.get(key);
    if (record === undefined) return false;
    this.put(key, record.value, expiresAtMs);
    return true;
  }

  defaultExpiryMs(): number {
    return this.bucket.ttlMs === 0 ? 0 : this.#store.nowMs() + this.bucket.ttlMs;
  }

  scan(fromToken: number, toToken: number, visitor: KeyVisitor): void {
    const found = [...this.#entries.values()].filter(
      (one) => one.token >= fromToken && one.token < toToken && this.isSeen(slotOfToken(one.token)),
    );
    found.sort((left, right) => left.token - right.token || Buffer.compare(left.key, right.key));
    for (const entry of found) {
      const record = this.get(entry.key);
      if (record !== undefined && !visitor(entry.token, entry.key, record.version, record.expiresAtMs))
        return;
    }
  }

  keyCount(): number {
    return [...this.#entries.values()].filter((one) => this.isSeen(slotOfToken(one.token))).length;
  }

  keyCountInSlot(slot: number): number {
    let count = 0;
    for (const entry of this.#entries.values()) if (slotOf(entry.key) === slot) count++;
    return count;
  }

  #drop(name: string): boolean {
    this.removedVersion = Math.max(this.removedVersion, this.#entries.get(name)?.record.version ?? 0);
    return this.#entries.delete(name);
  }

  clear(): void {
    for (const name of [...this.#entries.keys()]) this.#drop(name);
    this.#store.changes.feed.cleared(this.bucket.id);
  }

  /** As watchers get them. */
  records(): Change[] {
    const entries = [...this.#entries.values()].sort((left, right) => left.token - right.token);
    return entries.map(({ token, key, record }) => ({ type: 'put', token, key, ...record, commandId: 0 }));
  }
}

/** Members of each group, as far as buckets are asked. */
const GROUP_SIZE = 3;

function allowed(outcome: BucketDescription | PolicyRefusal): BucketDescription {
  if (isRefusal(outcome)) throw new QuoinError(outcome.code, outcome.message);
  return outcome;
}

/** What the fake nodes of one cluster share: buckets, keys and the number of the last write. */
export class FakeStore {
  readonly keyspaces = new Map<number, MapKeySpace>();
  buckets: BucketDescription[] = [];
  version = 0;
  /** The command that runs only reads. */
  reading = false;
  epoch = 1;
  nextBucketId = 0;
  users: readonly UserDescription[] | undefined;
  /** What watchers are told. */
  readonly changes = new FakeChanges(this);
  #seed = 0;
  /** The store's wall clock; a test may replace it. */
  nowMs: () => number = () => Date.now();

  constructor() {
    this.create({ name: 'default', replication: 'raft', engine: 'memory', ttlMs: 0 });
  }

  create(specification: BucketSpecification): BucketDescription {
    if (this.buckets.some((bucket) => bucket.name === specification.name)) {
      throw new QuoinError('BUCKET_EXISTS', `bucket '${specification.name}' exists`);
    }
    const bucket = allowed(bucketFrom(this.nextBucketId++, specification, GROUP_SIZE));
    this.buckets = [...this.buckets, bucket];
    this.keyspaces.set(bucket.id, new MapKeySpace(this, bucket));
    this.epoch++;
    return bucket;
  }

  update(name: string, changes: BucketChanges): BucketDescription {
    const bucket = allowed(changedBucket(this.bucket(name), changes, GROUP_SIZE));
    this.buckets = this.buckets.map((one) => (one.id === bucket.id ? bucket : one));
    const keyspace = this.keyspaces.get(bucket.id);
    if (keyspace !== undefined) keyspace.bucket = bucket;
    this.epoch++;
    return bucket;
  }

  drop(name: string): void {
    const { id } = this.bucket(name);
    this.buckets = this.buckets.filter((bucket) => bucket.id !== id);
    this.keyspaces.delete(id);
    this.epoch++;
  }

  bucket(name: string): BucketDescription {
    const found = this.buckets.find((bucket) => bucket.name === name);
    if (found === undefined) throw new QuoinError('UNKNOWN_BUCKET', `no bucket '${name}'`);
    return found;
  }

  presentRecords(bucketId: number): readonly Change[] {
    return this.keyspaces.get(bucketId)?.records() ?? [];
  }

  /** `slotOwners`: to see the groups that the request is about. */
  execute(request: Request, slotOwners: Uint16Array): Reply {
    const { definition, args, groups } = request;
    const keyspace = this.keyspaces.get(request.bucket.id);
    if (keyspace === undefined)
      return ErrorReply.of('UNKNOWN_BUCKET', `no such bucket '${request.bucket.name}'`);
    if (!replicationOf(request.bucket).linearizable && readsBeforeItWrites(request))
      return refusalOf(definition, request.bucket);
    this.reading = !definition.isWrite;
    if (definition.isWrite) this.version++;
    keyspace.isSeen = groups === undefined ? () => true : (slot) => groups.has(slotOwners[slot]!);
    this.#scripts.follow(definition, args, 0);
    const reply = definition.execute(this.#context(request.bucket.id, keyspace), args);
    return definition.merge === undefined ? reply : definition.merge([reply], args);
  }

  #context(bucketId: number, keyspace: KeySpace): ExecutionContext {
    return {
      keyspace,
      nowMs: this.nowMs(),
      bucketId,
      seed: this.#seed++,
      control: this.#control,
      scripts: this.#scripts,
    };
  }

  /** What the state machine of a group offers to internal commands. */
  readonly #scripts = new Scripts(new ScriptSources(() => false));

  readonly #control: GroupControl = {
    openBucket: () => undefined,
    applyEffects: () => undefined,
    dropBucket: (bucketId) => this.keyspaces.delete(bucketId),
    isBucketOpen: (bucketId) => this.keyspaces.has(bucketId),
    clearAllBuckets: () => {
      for (const keyspace of this.keyspaces.values()) keyspace.clear();
    },
    removeExpired: () => false,
    executeWithPieces: () => null,
    evict: () => false,
    versionOf: (bucketId, key) => {
      const keyspace = this.keyspaces.get(bucketId);
      return keyspace === undefined ? undefined : (keyspace.get(key)?.version ?? 0);
    },
    isAbsentSince: (bucketId, key, position) => {
      const keyspace = this.keyspaces.get(bucketId);
      return keyspace !== undefined && keyspace.get(key) === undefined && keyspace.removedVersion < position;
    },
    execute: (bucketId, commandId, args) => {
      const keyspace = this.keyspaces.get(bucketId);
      const definition = commandById(commandId);
      if (keyspace === undefined || definition === undefined)
        return ErrorReply.of('INTERNAL', `no bucket ${bucketId} or command ${commandId}`);
      return definition.execute(this.#context(bucketId, keyspace), args);
    },
  };
}

export interface FakeNodeOptions {
  readonly id?: string;
  readonly store?: FakeStore;
  /** All nodes of the cluster, this one included; by default it is alone. */
  readonly nodes?: readonly NodeDescription[];
  /** Owner of each slot among `groups`; by default the groups get equal runs. */
  readonly slotOwners?: Uint16Array;
  /** By default one group for each node, led by it, with the others behind it in order. */
  readonly groups?: readonly GroupDescription[];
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

/** A `NodeServer` that answers at once. Its public fields are for tests to change. */
/** Channels of a node that has no peers. */
function channelsAlone(node: FakeNode): Channels {
  return new Channels({
    self: node.id,
    clock: new RealClock(),
    peers: { boot: '0', sendMessage: () => false, sendLarge: () => false, queuedBytes: () => 0 },
    known: {
      get current() {
        return node.map();
      },
    },
    membership: { reachable: () => false },
    pump: { schedule: () => {} },
    time: { at: () => 1 },
    watches: { open: (...watched) => node.watch(...watched) },
  });
}

const reportsAlone = (): Reports =>
  new Reports({
    clock: new RealClock(),
    self: 'n1',
    peers: { boot: '0', sendMessage: () => false, sendLarge: () => false },
    known: { current: undefined },
    membership: { reachable: () => false },
    conditions: { until: async () => true },
    pump: { schedule: () => {} },
  });

export class FakeNode implements NodeServer {
  readonly id: string;
  readonly version = '0.0.0-fake';
  readonly level: LevelStatus = {
    inUse: 1,
    earlierReleases: { warnings: [] },
    report: { version: this.version, lowestLevel: 1, highestLevel: 1, keepsLevelMs: 0 },
    releaseOf: () => this.level.report,
    raise: () => Promise.resolve({ level: 1, levelBefore: 1 }),
  };
  readonly topology: TopologyName = 'managed';
  readonly data: DataApi = this;
  readonly status: StatusApi = this;
  readonly lifecycle = this;
  readonly engines = this;
  readonly loop = { invite: () => {}, runScheduled: () => {} };
  readonly membership = { states: () => this.members() };
  readonly peers = { problemOf: (node: string) => this.peerProblem(node) };
  readonly eventual = { statistics: () => undefined, digestOfSlot: () => 0 };
  readonly loads = { hottest: () => undefined };
  readonly admin: AdminApi = {
    buckets: {
      create: async (specification) => this.store.create(specification),
      update: async (name, changes) => this.store.update(name, changes),
      drop: async (name) => this.store.drop(name),
    },
    nodes: { remove: (id) => this.removeNode(id), replace: (id, by) => this.replaceNode(id, by) },
    slots: {
      plan: (owners, epoch) => this.moveSlots(owners, epoch),
      pause: (paused) => this.pauseMoves(paused),
    },
    users: { set: (user) => this.setUser(user), remove: (names) => this.removeUsers(names) },
    shards: { reshard: (shards) => this.reshard(shards) },
    level: this.level,
    rebalancer: this,
    failovers: { primaryOf: () => undefined, order: () => this.failover() },
    backups: { make: () => this.backup(), running: [] },
    clean: async () => {},
  };
  readonly channels: Channels;
  readonly scriptNode: DataApi['scriptNode'] = { info: undefined };
  readonly traffic = new ClientTraffic();
  readonly reports = reportsAlone();
  readonly rates: RateHistory = new RateHistory(this);
  clusterId = 'fake-cluster';
  readonly store: FakeStore;
  nodes: readonly NodeDescription[];
  groups: readonly GroupDescription[];
  moves: readonly SlotMovement[] | undefined;
  movesPausedSince: number | undefined;
  /** What nodes say of slots. */
  slotReports: readonly SlotReport[] = [];
  slotOwners: Uint16Array;
  phase: NodeState = { phase: 'serving', reason: 'serving' };
  /** What it knows of users while it starts. */
  firstUsers: KnownUsers = 'none yet';
  /** Leader of each group; absent: none is known. */
  readonly leaders = new Map<number, string>();
  /** Why it is not ready although all leaders are known. */
  shortfalls: readonly Obstacle[] = [];
  /** The leader of all keys of a bucket, by name, where it is another node. */
  readonly leadersOfBuckets = new Map<string, string>();
  isLeaving = false;
  /** Peers that are not connected. */
  readonly disconnected = new Set<string>();
  /** While true, completions are kept in `held`. */
  holding = false;
  readonly held: { readonly request: Request; readonly reply: Reply }[] = [];
  /** Every request that was submitted, when `recording`. */
  recording = false;
  readonly requests: Request[] = [];
  replicasReached = 0;
  stopped = false;
  #map: ClusterMap | undefined;
  #reads = 0;
  #writes = 0;
  readonly #startedAtMs = Date.now();

  constructor(options: FakeNodeOptions = {}) {
    this.id = options.id ?? 'n1';
    this.channels = channelsAlone(this);
    this.store = options.store ?? new FakeStore();
    this.nodes = options.nodes ?? [describeNode(this.id)];
    const ids = this.nodes.map((node) => node.id);
    this.groups =
      options.groups ??
      ids.map((_, first) => ({
        id: first + 1,
        members: ids.map((__, offset) => ids[(first + offset) % ids.length]!),
      }));
    this.slotOwners = options.slotOwners ?? equalRuns(this.groups);
    for (const group of this.groups) {
      const leader = group.members[0];
      if (leader !== undefined) this.leaders.set(group.id, leader);
    }
  }

  users(): KnownUsers {
    return this.phase.phase === 'starting' ? this.firstUsers : this.store.users;
  }

  /** It keeps no earlier maps. */
  map(wanted = this.store.epoch): ClusterMap | undefined {
    const { epoch, buckets, nextBucketId, users } = this.store;
    if (this.phase.phase === 'starting' || wanted !== epoch) return undefined;
    const known = this.#map;
    if (
      known === undefined ||
      known.epoch !== epoch ||
      known.users !== users ||
      known.nodes !== this.nodes ||
      known.groups !== this.groups ||
      known.slotOwners !== this.slotOwners ||
      known.moves !== this.moves ||
      known.movesPausedSince !== this.movesPausedSince
    ) {
      this.#map = {
        epoch,
        clusterName: 'fake',
        clusterId: this.clusterId,
        nodes: this.nodes,
        groups: this.groups,
        slotOwners: this.slotOwners,
        moves: this.moves,
        movesPausedSince: this.movesPausedSince,
        buckets,
        nextBucketId,
        users,
      };
    }
    return this.#map;
  }

  self(): NodeDescription {
    return this.nodes.find((node) => node.id === this.id) ?? describeNode(this.id);
  }

  state(): NodeState {
    return this.phase;
  }

  ready(): boolean {
    return this.phase.phase === 'serving' && this.obstacles().length === 0;
  }

  obstacles(): readonly Obstacle[] {
    const { slotOwners } = this;
    const leaderless = this.groups.filter(({ id }) => !this.leaders.has(id) && isNeeded({ slotOwners }, id));
    return [
      ...leaderless.map(({ id }) => ({ group: id, isLeaderless: true, text: 'no leader known' })),
      ...this.shortfalls,
    ];
  }

  backup(): AsyncGenerator<Buffer, void, undefined> {
    throw new QuoinError('NOT_SUPPORTED', 'a fake node makes no backups');
  }

  watch(bucket: BucketDescription, prefix: Buffer, after: string | undefined, onEvents: () => void): Watch {
    checkWatchable(bucket);
    return this.store.changes.watched(bucket.id).open(prefix.toString('latin1'), after, onEvents);
  }

  /** No command waits here. */
  wait(request: Request, route: Route = this): undefined {
    route.submit(request);
  }

  watchTicks(): void {}

  submit(request: Request): void {
    if (this.recording) this.requests.push(request);
    if (request.definition.isWrite) this.#writes++;
    else this.#reads++;
    const reply = this.#answer(request);
    if (this.holding) this.held.push({ request, reply });
    else request.completion.complete(reply);
  }

  #answer(request: Request): Reply {
    switch (this.phase.phase) {
      case 'starting':
        return ErrorReply.of('STARTING', this.phase.reason);
      case 'stopping':
        return ErrorReply.of('SHUTTING_DOWN', this.phase.reason);
      case 'failed':
        return ErrorReply.of('SYNC_FAILED', this.phase.reason);
      case 'serving':
        return this.store.execute(request, this.slotOwners);
    }
  }

  /** Completes what was held back, in the order given by `order` (default: as submitted). */
  release(order?: (held: FakeNode['held']) => FakeNode['held']): void {
    const held = this.held.splice(0);
    for (const { request, reply } of order === undefined ? held : order(held))
      request.completion.complete(reply);
  }

  bucketByName(name: string): BucketDescription | undefined {
    return this.store.buckets.find((bucket) => bucket.name === name);
  }

  bucketById(id: number): BucketDescription | undefined {
    return this.store.buckets.find((bucket) => bucket.id === id);
  }

  locate(
    slot: number,
    bucket?: BucketDescription,
  ): { readonly group: number; readonly leader: string | undefined } {
    const group = this.slotOwners[slot] ?? 0;
    return { group, leader: this.leadersOfBuckets.get(bucket?.name ?? '') ?? this.leaders.get(group) };
  }

  groupStatus(): GroupStatus[] {
    return this.groups.map((group) => {
      const leader = this.leaders.get(group.id);
      const isLeader = leader === this.id;
      const matchIndexes: Record<string, number> = {};
      if (isLeader) for (const member of group.members) matchIndexes[member] = this.store.version;
      return {
        group: group.id,
        members: group.members,
        leader,
        local: group.members.includes(this.id)
          ? {
              member: this.id,
              role: isLeader ? 'leader' : 'follower',
              term: 1,
              commitIndex: this.store.version,
              appliedIndex: this.store.version,
              lastIndex: this.store.version,
              durableIndex: this.store.version,
              pendingRequests: this.held.length,
              voters: group.members,
              learners: [],
              isInDoubt: false,
              matchIndexes,
            }
          : undefined,
      };
    });
  }

  bucketBytes(): ReadonlyMap<number, number> {
    return new Map();
  }

  counters(): NodeCounters {
    return {
      startedAtMs: this.#startedAtMs,
      commandsProcessed: this.#reads + this.#writes,
      expiredKeys: 0,
      evictedKeys: 0,
      recordsRepaired: 0,
      damagedParts: 0,
      lostParts: 0,
      commandsForwarded: 0,
      reads: this.#reads,
      writes: this.#writes,
      entriesApplied: this.store.version,
      slotsRepaired: 0,
      slotsMissing: 0,
      slotsWrong: 0,
      slotsUndecided: 0,
      scrubbedBytes: 0,
      elections: 1,
      framesSent: 0,
      framesReceived: 0,
      peerBytesSent: 0,
      peerBytesReceived: 0,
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
  }

  clusterTimeMs(): number {
    return this.store.nowMs();
  }

  members(): readonly MemberStatus[] {
    return (this.map()?.nodes ?? []).map(({ id }) => ({
      id,
      state: this.disconnected.has(id) ? 'dead' : 'alive',
      reachable: !this.disconnected.has(id),
      stateAgeMs: 0,
      load: undefined,
    }));
  }

  peerProblem(node: string): string | undefined {
    return this.peerConnected(node) ? undefined : `${node}: nothing listens there`;
  }

  ringPlace(): undefined {
    return undefined;
  }

  peerConnected(node: string): boolean {
    return !this.disconnected.has(node);
  }

  digestOfSlot(_slot: number): number {
    return 0;
  }

  async removeNode(id: NodeId): Promise<NodeDescription> {
    const node = this.nodes.find((candidate) => candidate.id === id);
    if (node === undefined) throw new QuoinError('NOT_FOUND', `there is no node '${id}'`);
    const leaving = { ...node, leaving: true };
    this.nodes = this.nodes.map((candidate) => (candidate === node ? leaving : candidate));
    return leaving;
  }

  async replaceNode(id: NodeId, by: NodeId): Promise<NodeDescription> {
    await this.removeNode(id);
    return this.nodes.find((candidate) => candidate.id === by)!;
  }

  async setUser(user: UserDescription): Promise<UserDescription> {
    return this.#changeUsers(changeUsers(this.map()!, { change: 'change-users', user }));
  }

  async removeUsers(removed: readonly string[]): Promise<void> {
    this.#changeUsers(changeUsers(this.map()!, { change: 'change-users', removed }));
  }

  #changeUsers({ answer, changed }: ChangeResult): UserDescription {
    if (changed !== undefined) {
      this.store.users = changed.users;
      this.store.epoch++;
    }
    return unwrapUser(answer);
  }

  /** Nothing moves: what is planned stays so. */
  async moveSlots(owners: readonly OwnedSlots[], epoch?: number): Promise<readonly SlotMovement[]> {
    const { answer, changed } = planSlots(this.map()!, owners, epoch);
    if (changed !== undefined) this.moves = changed.moves;
    return unwrapMoves(answer);
  }

  async rebalance(by: Measure, isDryRun: boolean): Promise<RebalancePlan> {
    const plan = planRebalancing(this.map()!, by, this.slotReports);
    const owners = plan.moves.flatMap(({ to, ranges }) => ranges.map((range) => ({ ...range, group: to })));
    if (!isDryRun) await this.moveSlots(owners, plan.epoch);
    return plan;
  }

  disk(): DiskStatus {
    return { state: 'ample', freeBytes: 2 ** 40, totalBytes: 2 ** 41 };
  }

  get progress(): MoveProgress {
    const meter = new ProgressMeter();
    const map = this.map();
    if (map !== undefined) meter.follow(map, 0);
    return meter.progress;
  }

  keysWritten(): undefined {}

  leadsKey(): boolean {
    return true;
  }

  async failover(): Promise<NodeId> {
    throw new QuoinError('NOT_SUPPORTED', 'no bucket of this cluster has primary replication');
  }

  async reshard(_shards: readonly ShardDescription[]): Promise<ClusterMap> {
    throw new QuoinError('NOT_SUPPORTED', 'this cluster has no shards');
  }

  async pauseMoves(paused: boolean): Promise<readonly SlotMovement[]> {
    this.movesPausedSince = paused ? 1 : undefined;
    return this.moves ?? [];
  }

  async waitForReplicas(_slot: number, _replicas: number, _timeoutMs: number): Promise<number> {
    return this.replicasReached;
  }

  async stop(): Promise<void> {
    this.stopped = true;
    this.phase = { phase: 'stopping', reason: 'the node is stopping' };
  }
}

/** Equal runs of slots for the groups, in order. */
function equalRuns(groups: readonly GroupDescription[]): Uint16Array {
  const owners = new Uint16Array(SLOT_COUNT);
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    owners[slot] = groups[Math.floor((slot * groups.length) / SLOT_COUNT)]?.id ?? 0;
  }
  return owners;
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
