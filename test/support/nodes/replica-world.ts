/**
 * A group of real replicas on simulated machines, without the node around them: each member has a log, engines, a peer
 * hub, a driver, a checkpointer and a `DataReplica`. Tests let virtual time pass, drop messages, crash and restart members.
 */

import { addressOfNode } from '../../../sim/env/addresses.js';
import { SimulatedDiskContents, SimulatedDiskStore } from '../../../sim/env/disk-store.js';
import { SimulatedMachine } from '../../../sim/env/env.js';
import type { CrashMode } from '../../../sim/env/inode.js';
import { SimulatedFabric } from '../../../sim/env/network.js';
import { SeededRandom } from '../../../sim/env/random.js';
import { Scheduler } from '../../../sim/env/scheduler.js';
import { Trace } from '../../../sim/trace.js';
import { invariant } from '../../../src/base/errors.js';
import { THIS_RELEASE } from '../../../src/base/levels.js';
import { LIMITS } from '../../../src/base/limits.js';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { NodeLevel } from '../../../src/base/node-level.js';
import { computeSlot, SLOT_COUNT } from '../../../src/base/slots.js';
import type { ClusterMap } from '../../../src/cluster/map.js';
import { EngineHost } from '../../../src/engine/engine-host.js';
import type { Env } from '../../../src/env/env.js';
import type { Reply } from '../../../src/keyspace/reply.js';
import type { BucketDescription } from '../../../src/keyspace/types.js';
import { MESSAGE } from '../../../src/peers/frame.js';
import { PeerHub } from '../../../src/peers/peer-hub.js';
import { HeartbeatSchedule } from '../../../src/protocol/heartbeat-schedule.js';
import { BusyNotices } from '../../../src/replication/busy-notices.js';
import { Checkpointer } from '../../../src/replication/checkpointer.js';
import { UNLIMITED_DISK_SPACE } from '../../../src/replication/disk-space-status.js';
import { Driver } from '../../../src/replication/driver.js';
import type { DivergenceListener } from '../../../src/replication/log/data-replica-host.js';
import { MemberIds } from '../../../src/replication/log/leadership/member-ids.js';
import { type LogProtocol, toLogNumber } from '../../../src/replication/log/log-protocol.js';
import { MigrationOrder } from '../../../src/replication/log/migration/migration-order.js';
import { MigrationRounds } from '../../../src/replication/log/migration/migration-rounds.js';
import { MigrationThrottle } from '../../../src/replication/log/migration/migration-throttle.js';
import { RAFT } from '../../../src/replication/log/raft-protocol.js';
import { DataReplica } from '../../../src/replication/log/replica/data-replica.js';
import type { PendingRequest, Rejection } from '../../../src/replication/log/replica/pending.js';
import { recoverGroup } from '../../../src/replication/log/replica/recovery.js';
import { respondToLogRequest } from '../../../src/replication/log/transfer/log-exchange.js';
import { ReplicaSource } from '../../../src/replication/log/transfer/replica-source.js';
import { SLOT_TRANSFER_KINDS } from '../../../src/replication/log/transfer/slot-transfer-codec.js';
import { SNAPSHOT_KINDS } from '../../../src/replication/log/transfer/snapshot-codec.js';
import { SpoolDirectory } from '../../../src/replication/log/transfer/spool-directory.js';
import { ScriptWatch } from '../../../src/replication/script-watch.js';
import { SetAsideDirectory } from '../../../src/services/backup/set-aside-directory.js';
import { createStateMachine } from '../../../src/store/machine/state-machine.js';
import type { SlotRange } from '../../../src/store/slots/slot-ranges.js';
import type { SyncMode, SyncStrategy, WriteAheadLog } from '../../../src/wal/types.js';
import { openLog } from '../../../src/wal/write-ahead-log.js';
import { lonelyTime } from '../fakes/cluster-time.js';
import { describeNode } from '../fakes/fake-node.js';
import { handlersOf, helloOf } from '../fakes/hub.js';
import { ALL_SLOTS, bucketOf, bytes, command, plain, type Word } from './test-machine.js';

const GROUP = 1;
const SPOOLS = '/data/spool';
const TICK_MS = 20;

/** A test's request, whose result is in `outcome`. */
export class TestRequest implements PendingRequest {
  readonly definition: PendingRequest['definition'];
  readonly bucketId: number;
  readonly args: readonly Buffer[];
  readonly requestId: PendingRequest['requestId'];
  readonly throughLog: boolean;
  done = false;
  /** The replies and rejections received. There must never be more than one. */
  readonly outcomes: unknown[] = [];

  constructor(
    words: readonly Word[],
    stamp: PendingRequest['requestId'],
    options: { bucketId?: number; throughLog?: boolean } = {},
  ) {
    this.definition = command(String(words[0]));
    this.args = words.slice(1).map(bytes);
    this.requestId = stamp;
    this.bucketId = options.bucketId ?? 0;
    this.throughLog = options.throughLog ?? this.definition.isWrite;
  }

  respond(reply: Reply): void {
    this.outcomes.push(plain(reply));
  }

  refuse(rejection: Rejection): void {
    this.outcomes.push({ refused: rejection });
  }

  get outcome(): unknown {
    invariant(this.outcomes.length <= 1, 'a request ends once');
    return this.outcomes[0];
  }
}

/** One message between two members, as a filter sees it. */
export interface SeenMessage {
  readonly from: string;
  readonly to: string;
  readonly kind: number;
  readonly body: Buffer;
}

class Life {
  readonly env: Env;
  readonly contents: SimulatedDiskContents;
  readonly store: SimulatedDiskStore;
  readonly log: WriteAheadLog;
  readonly engines: EngineHost;
  readonly hub: PeerHub;
  readonly driver: Driver;
  readonly checkpointer: Checkpointer;
  readonly replica: DataReplica;
  running = true;

  constructor(world: ReplicaWorld, member: Member, env: Env) {
    this.env = env;
    this.contents = member.contents;
    this.log = openLog(env.disk, env.clock, '/data/log', {
      syncStrategy: world.syncStrategy,
      sync: world.sync,
    });
    this.store = new SimulatedDiskStore(member.contents, {
      clock: env.clock,
      commitLatencyMs: () => world.commitLatencyMs,
    });
    this.engines = new EngineHost({ openDiskStore: () => this.store, clock: env.clock });
    this.hub = new PeerHub(
      env,
      member.id,
      `${member.id}-incarnation`,
      handlersOf(member.id, {
        hello: (_peer, wantsAnswer) =>
          helloOf(member.id, {
            node: { ...describeNode(member.id), grpc: member.machine.address },
            wantsAnswer,
          }),
        onMessage: (from, kind, _group, body) => {
          const message = { from, to: member.id, kind, body };
          world.seen(message);
          if (!world.filter(message)) return;
          if (kind === MESSAGE.raft || kind === MESSAGE.heartbeat) this.replica.receive(from, body);
          else if (SNAPSHOT_KINDS.has(kind)) this.replica.receiveSnapshot(from, kind, body);
          else if (SLOT_TRANSFER_KINDS.includes(kind)) this.replica.slots.receive(from, kind, body);
          else if (kind === MESSAGE.slotDigests) this.replica.slots.receive(from, kind, body);
          else if (kind === MESSAGE.logRequest) this.#sendEntries(from, body);
          else if (kind === MESSAGE.membersRequest) this.replica.memberLookup.handleRequest(from, body);
          else if (kind === MESSAGE.membersReply) this.replica.memberLookup.handleResponse(from, body);
        },
        onPeerUp: () => this.driver.schedule(),
        onPeerDead: (peer) => this.replica.peerDead(peer),
      }),
    );
    this.driver = new Driver(env.clock, this.log, this.hub, (error) => world.failures.push(error));
    this.checkpointer = new Checkpointer({
      clock: env.clock,
      engines: this.engines,
      log: this.log,
      intervalMs: world.checkpointIntervalMs,
      onFailure: (error) => world.failures.push(error),
    });
    this.checkpointer.include({
      checkpointed: () => [this.replica],
      checkpointDone: () => {
        member.commits++;
        if (this.replica.applyBacklog) this.driver.markDirty(this.replica);
      },
    });
    const machine = createStateMachine({
      group: GROUP,
      slots: world.slots,
      engines: this.engines,
    });
    const members = world.members.map(({ id }) => id).slice(0, world.firstMembers);
    const start = recoverGroup({
      self: member.id,
      engines: this.engines,
      log: this.log,
      group: GROUP,
      logNumber: toLogNumber(world.protocol, GROUP),
      founders: members,
      members,
      wanted: members,
      restoreMetadata: (head) => machine.restoreMetadata(head),
      restoreInterrupted: (head) => machine.restoreMetadata(head),
    });
    const level = new NodeLevel(THIS_RELEASE, world.level);
    const diskSpace = { ...UNLIMITED_DISK_SPACE, hasSpaceFor: () => member.hasDiskSpace };
    const { engines } = this;
    const spools = new SpoolDirectory({
      env,
      logger: SILENT_LOGGER,
      engines,
      diskSpace,
      directory: SPOOLS,
    });
    this.replica = new DataReplica(
      {
        env,
        time: lonelyTime(env.clock),
        level,
        engines,
        spools,
        setAside: new SetAsideDirectory({
          self: member.id,
          env,
          logger: SILENT_LOGGER,
          level,
          time: lonelyTime(env.clock),
          clusterName: 'test',
          dataDir: '/data',
          getFreeBytes: () => undefined,
        }),
        busy: new BusyNotices({
          self: member.id,
          clock: env.clock,
          peers: this.hub,
          hasLogs: () => true,
        }),
        scriptWatch: new ScriptWatch(env, SILENT_LOGGER, LIMITS.scriptTimeoutMs),
        compareIntervalMs: world.compareIntervalMs,
        divergence: world.divergence,
        self: member.id,
        protocol: world.protocol,
        memberIds: world.memberIds,
        log: this.log,
        peers: this.hub,
        driver: this.driver,
        heartbeats: new HeartbeatSchedule(30),
        timing: {
          electionTimeoutMs: 300,
          heartbeatIntervalMs: 30,
          leaseReads: false,
          maxAppendBytes: 64 * 1024,
          maxInflightAppends: 16,
          maxInflightAppendBytes: 1024 * 1024,
          maxUncommittedBytes: Math.min(64 * 1024 * 1024, LIMITS.maxUncommittedBytes),
        },
        slots: {
          map: () => world.map,
          toLeader: (_group, _kind, body) => void world.slotRequests.push(body),
          toNode: () => {},
          getLogNumber: (group) => group,
          findLocalReplica: () => undefined,
          slotsChanged: () => {},
          report: () => {},
          mayMigrate: () => true,
          throttle: new MigrationThrottle(1),
          rounds: new MigrationRounds(() => true),
          order: new MigrationOrder('raft', () => undefined),
        },
        known: {
          bucketsByReplication: () => member.buckets,
          get nextBucketId() {
            return member.nextBucketId;
          },
        },
        checkpointer: {
          mayApplyNext: () => member.mayApply && this.checkpointer.mayApply(),
          noteApplied: (tookMs) => this.checkpointer.noteApplied(tookMs),
          request: (onDurable) => this.checkpointer.request(onDurable),
          renewMirror: () => this.checkpointer.renewMirror(),
        },
        mayLackWrites: false,
        disk: { hangs: false },
        diskSpace,
        countLogs: () => 1,
        onLeadership: () => {},
        onRecordLost: () => {},
        onFatal: (_group, error) => world.failures.push(error),
      },
      start,
      machine,
    );
    void this.hub.listen(member.machine.address);
    this.hub.setCluster('test', 1);
    this.hub.setPeers(world.members.map(({ id, machine: { address } }) => ({ id, grpc: address })));
    this.#tick();
  }

  #sendEntries(to: string, request: Buffer): void {
    const response = respondToLogRequest(new ReplicaSource(() => this.replica), GROUP, request);
    this.hub.sendLarge(to, MESSAGE.logReply, this.replica.logNumber, [response]);
    this.driver.schedule();
  }

  #tick(): void {
    if (!this.running) return;
    const nowMs = this.env.clock.monotonicMs();
    this.replica.tick(nowMs);
    this.checkpointer.tick(nowMs);
    this.driver.schedule();
    this.env.clock.setTimer(TICK_MS, () => this.#tick());
  }
}

export class Member {
  readonly id: string;
  readonly machine: SimulatedMachine;
  readonly contents = new SimulatedDiskContents();
  /** The buckets of the map as this member knows it. */
  readonly buckets = new Map<number, BucketDescription>([[0, bucketOf(0)]]);
  nextBucketId = 100;
  /** The number of checkpoints that its processes have made durable. */
  commits = 0;
  mayApply = true;
  hasDiskSpace = true;
  readonly #world: ReplicaWorld;
  #life: Life | undefined;

  constructor(world: ReplicaWorld, id: string, machine: SimulatedMachine) {
    this.#world = world;
    this.id = id;
    this.machine = machine;
  }

  get up(): boolean {
    return this.#life !== undefined;
  }

  get life(): Life {
    invariant(this.#life !== undefined, `${this.id} is up`);
    return this.#life;
  }

  get replica(): DataReplica {
    return this.life.replica;
  }

  start(): void {
    this.#life = new Life(this.#world, this, this.machine.start().env);
  }

  crash(mode: CrashMode = 'lose'): void {
    this.life.running = false;
    this.life.store.crash();
    this.#life = undefined;
    this.machine.kill(mode);
  }

  /** The directory of its engines is gone, with the notes in it. Its log is not. */
  loseState(): void {
    invariant(!this.up, 'a member loses its state while it is down');
    this.contents.tables.clear();
    this.contents.notes.clear();
  }

  get spoolPaths(): string[] {
    return this.machine.disk.list(SPOOLS).map((name) => `${SPOOLS}/${name}`);
  }

  /** Digests of all slots that hold anything. */
  digests(): Map<number, number> {
    const digests = new Map<number, number>();
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const digest = this.replica.machine.contents.getDigest(slot);
      if (digest !== 0) digests.set(slot, digest);
    }
    return digests;
  }
}

export interface WorldOptions {
  readonly seed?: string;
  readonly members?: number;
  /** Number of members that form the group at first. */
  readonly firstMembers?: number;
  readonly checkpointIntervalMs?: number;
  readonly commitLatencyMs?: number;
  readonly compareIntervalMs?: number;
  /** What the group's log is replicated by. Default: Raft. */
  readonly protocol?: LogProtocol;
  /** The level in use. Default: that of a new cluster. */
  readonly level?: number;
  readonly sync?: SyncMode;
  /** Default: `blocking`. A node with peers syncs in the background. */
  readonly syncStrategy?: SyncStrategy;
  /** The group owns only the slots of these keys, since a snapshot has work for each slot, even an empty one. Default: all slots. */
  readonly keys?: readonly string[];
}

export class ReplicaWorld {
  readonly scheduler = new Scheduler(new Trace());
  readonly fabric: SimulatedFabric;
  readonly members: readonly Member[];
  readonly firstMembers: number;
  readonly memberIds = new MemberIds();
  readonly checkpointIntervalMs: number;
  readonly protocol: LogProtocol;
  readonly level: number;
  readonly sync: SyncMode;
  readonly syncStrategy: SyncStrategy;
  readonly slots: readonly SlotRange[];
  readonly compareIntervalMs: number;
  /** What comparisons of slots have found. */
  readonly findings: string[] = [];
  readonly divergence: DivergenceListener = {
    olderCopyAwaited: () => {},
    writesDiscarded: () => {},
    wrongSlots: (_group, slots) => this.findings.push(`wrong: ${slots.join()}`),
    undecidedSlots: (_group, slots) => this.findings.push(`undecided: ${slots.join()}`),
    differingKey: (_bucketId, key, version, _other, otherVersion) =>
      this.findings.push(`${key.toString()}: ${version > 0} ${otherVersion > 0}`),
  };
  commitLatencyMs: number;
  /** For slots that move. */
  map: ClusterMap | undefined;
  /** The messages that leaders have sent to leaders of other groups. */
  readonly slotRequests: Buffer[] = [];
  /** Fatal errors of replicas: broken invariants and failed logs. */
  readonly failures: unknown[] = [];
  /** Return false to drop the message. */
  filter: (message: SeenMessage) => boolean = () => true;
  seen: (message: SeenMessage) => void = () => {};
  #sequence = 0;

  constructor(options: WorldOptions = {}) {
    const random = new SeededRandom(options.seed ?? 'replicas');
    const count = options.members ?? 3;
    this.firstMembers = options.firstMembers ?? count;
    this.checkpointIntervalMs = options.checkpointIntervalMs ?? 1000;
    this.level = options.level ?? THIS_RELEASE.highestLevel;
    this.sync = options.sync ?? 'always';
    this.syncStrategy = options.syncStrategy ?? 'blocking';
    const slots = options.keys?.map((key) => computeSlot(bytes(key)));
    this.slots = slots?.map((slot) => ({ first: slot, last: slot })) ?? ALL_SLOTS;
    this.protocol = options.protocol ?? RAFT;
    this.compareIntervalMs = options.compareIntervalMs ?? 0;
    this.commitLatencyMs = options.commitLatencyMs ?? 1;
    this.fabric = new SimulatedFabric(this.scheduler, random.fork('network'), count);
    this.members = Array.from({ length: count }, (_, node) => {
      const machine = new SimulatedMachine({
        node,
        scheduler: this.scheduler,
        fabric: this.fabric,
        random,
        diskFaults: { syncFailureRate: 0, syncMeanMs: 0.2, slowSyncRate: 0 },
        clockSkewMs: 0,
        clockRate: 1,
      });
      invariant(machine.address === addressOfNode(node), 'machines are found by their number');
      return new Member(this, `n${node + 1}`, machine);
    });
    this.memberIds.follow({ nodes: this.members.map(({ id }) => describeNode(id)) });
    for (const member of this.members) member.start();
  }

  member(id: string): Member {
    const member = this.members.find((candidate) => candidate.id === id);
    invariant(member !== undefined, `${id} is a member`);
    return member;
  }

  get running(): Member[] {
    return this.members.filter(({ up }) => up);
  }

  /** Advances virtual time until the condition holds. */
  until(what: string, condition: () => boolean, withinMs = 60_000): void {
    const deadlineMs = this.scheduler.nowMs + withinMs;
    while (!condition()) {
      if (this.scheduler.nowMs > deadlineMs || !this.scheduler.step())
        throw new Error(`it did not come to pass within ${withinMs} ms that ${what}`);
      if (this.failures.length > 0) throw this.failures[0];
    }
  }

  pass(ms: number): void {
    const untilMs = this.scheduler.nowMs + ms;
    let over = false;
    this.scheduler.schedule(ms, undefined, () => {
      over = true;
    });
    this.until('time passed', () => over || this.scheduler.nowMs > untilMs, ms + 1000);
  }

  /** The member that leads and is ready for requests. */
  leader(): Member {
    const find = (): Member | undefined =>
      this.running.find(({ replica }) => replica.leading && replica.machine.buckets.has(0));
    this.until('a member leads', () => find() !== undefined);
    return find()!;
  }

  request(words: readonly Word[], options: { bucketId?: number; throughLog?: boolean } = {}): TestRequest {
    const sequence = ++this.#sequence;
    return new TestRequest(words, { session: '00000000000000aa', sequence, acknowledgedBelow: 0 }, options);
  }

  /** Runs a command at the leader, and waits for its reply. */
  run(...words: Word[]): unknown {
    const request = this.request(words);
    for (;;) {
      const attempt = new TestRequest(words, request.requestId);
      this.leader().replica.enqueue(attempt);
      this.until(`${words.join(' ')} is answered`, () => attempt.outcomes.length > 0);
      const { outcome } = attempt;
      if (typeof outcome !== 'object' || outcome === null || !('refused' in outcome)) return outcome;
      this.pass(10);
    }
  }

  /** Waits until all running members have applied the same entries, and checks that their contents are equal. */
  agree(): void {
    const first = this.running[0]!;
    this.until('all have applied the same', () => {
      const indexes = this.running.map(({ replica }) => (replica.stateMissing ? -1 : replica.appliedIndex));
      const last = Math.max(...this.running.map(({ replica }) => replica.status().lastIndex));
      return indexes.every((index) => index === last);
    });
    for (const member of this.running) {
      const same = JSON.stringify([...member.digests()]) === JSON.stringify([...first.digests()]);
      if (!same) throw new Error(`${member.id} and ${first.id} hold different keys`);
    }
  }
}
