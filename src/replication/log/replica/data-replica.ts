/**
 * A replica of a group that holds keys. It answers commands when their entries have been applied (`command-batches.ts`), and
 * reads when their barriers have passed, with at most one barrier in each loop iteration.
 *
 * Source: Raft thesis 6.4 (read index).
 *
 * Invariants:
 * - a group's log opens a bucket before any command uses it (`log-buckets.ts`);
 * - reads that were collected before a write of the same loop iteration are registered before it is proposed;
 * - expiry follows the time in the log. If a read meets a key that has expired by now (`log-time.ts`) but not as of the last
 *   entry, the read itself goes through the log;
 * - the leader decides which keys are removed from a bucket with limits before the writes that need the space, and this decision
 *   is in the log (`retention-maintenance.ts`).
 */

import { decode } from '../../../base/encoding/codec.js';
import { invariant, QuoinError } from '../../../base/errors.js';
import { getKeyMapping, toOwnerBucketId } from '../../../base/key-mapping.js';
import { findFirstKey } from '../../../commands/command-keys.js';
import type { CommandDefinition } from '../../../commands/definition.js';
import { TRIAL_OUTDATED } from '../../../commands/internal/scripts/quoin-effects.js';
import { quoinEvalRo } from '../../../commands/internal/scripts/quoin-eval-ro.js';
import { registeredCommand } from '../../../commands/registry.js';
import { replicasAwaited } from '../../../keyspace/replication-kinds/primary.js';
import { ErrorReply, type Reply } from '../../../keyspace/reply.js';
import { MESSAGE, type MessageKind } from '../../../peers/frame.js';
import { withoutDoubt } from '../../../protocol/doubtful-entry.js';
import type { LogEntry, NodeId } from '../../../protocol/log-core.js';
import { ClockDifference, concernsTimes, translateTimes } from '../../../store/expiry/times-of-day.js';
import { encodeTick, expiryArguments } from '../../../store/machine/batch.js';
import { CLOCK_BEHIND, type GroupStateMachine } from '../../../store/machine/group-state-machine.js';
import { SLOT_MISSING, SLOT_MOVED } from '../../../store/machine/state-machine.js';
import { SOURCE_FORGOTTEN } from '../../../store/scripts/scripts.js';
import { isGuarded } from '../../../store/scripts/trial/entry-guard.js';
import { EFFECTS_LEVEL } from '../../../store/scripts/trial/runs-script.js';
import type { Fingerprints } from '../../../store/slots/fingerprints.js';
import {
  isComparison,
  isCut,
  isSlotEntry,
  readSlotEntry,
  readSlotImport,
} from '../../../store/slots/slot-entries.js';
import type { GroupNote } from '../../group-note.js';
import type { DataReplicaHost } from '../data-replica-host.js';
import { SlotCopies } from '../migration/slot-copies.js';
import { SLOT_FETCH_ORDER } from '../migration/slot-import-codec.js';
import { SlotImporter } from '../migration/slot-importer.js';
import { SlotMigrator } from '../migration/slot-migrator.js';
import { SlotWitnesses } from '../migration/slot-witnesses.js';
import { readWithScript } from '../scripts/script-reads.js';
import { RecordRepair } from '../transfer/record-repair.js';
import { SlotComparison } from '../transfer/slot-comparison.js';
import { SlotFetcher } from '../transfer/slot-fetcher.js';
import type { SlotReplica } from '../transfer/slot-replica.js';
import { SlotServer } from '../transfer/slot-server.js';
import { CommandBatches } from './command-batches.js';
import { ExpiryMaintenance } from './expiry-maintenance.js';
import { GroupDiskSpace } from './group-disk-space.js';
import { LogBuckets } from './log-buckets.js';
import { LogTime } from './log-time.js';
import { LongWork } from './long-entries.js';
import { OpenCuts } from './open-cuts.js';
import { type PendingRequest, TranslatedRequest } from './pending.js';
import { Replica } from './replica.js';
import type { ReplicaStart } from './replica-host.js';
import { ReplyGate } from './reply-gate.js';
import { type KeyAtVersion, RetentionMaintenance } from './retention-maintenance.js';
import { WriteHold } from './write-hold.js';

/** An entry that raises the level of an idle log is proposed again after this time, in case it was lost. */
const RAISE_AGAIN_MS = 1000;

/** In protocols where all members propose, they leave proposing to the leader for this long after a script. */
const VIA_LEADER_MS = 10_000;

const DENY = registeredCommand('quoin.deny');

export class DataReplica extends Replica<PendingRequest> implements SlotReplica {
  declare readonly host: DataReplicaHost;
  readonly machine: GroupStateMachine;
  /** Absent in protocols where every committed entry survives. */
  readonly #gate: ReplyGate | undefined;
  readonly #time: LogTime;
  readonly #aheadOfCluster = new ClockDifference();
  readonly #batches: CommandBatches;
  #bufferedReads: PendingRequest[] = [];
  readonly #buckets: LogBuckets;
  readonly #expiry: ExpiryMaintenance;
  readonly #maintenance: RetentionMaintenance;
  /** The term in which this node was last seen to lead, and since when. */
  #ledTerm = -1;
  #leadsSinceMs = -1;
  readonly slotMigrator: SlotMigrator;
  readonly #slotImporter: SlotImporter;
  readonly slotFetcher: SlotFetcher;
  readonly #slotServer: SlotServer;
  readonly #longWork = new LongWork(this);
  readonly #hold = new WriteHold();
  readonly #openCuts: OpenCuts;
  readonly #diskSpace: GroupDiskSpace;
  readonly slotComparison: SlotComparison;
  readonly recordRepair: RecordRepair;
  entriesApplied = 0;
  readonly #slotWitnesses: SlotWitnesses;
  readonly slotCopies: SlotCopies;
  #haveSlotsChanged = false;
  #nextRaiseMs = 0;
  #lastScriptMs = Number.NEGATIVE_INFINITY;
  /** The state at `index` contains every write that was acknowledged before the recorded time. */
  #confirmed = { index: 0, atMs: Number.NEGATIVE_INFINITY, atWallMs: 0 };

  constructor(host: DataReplicaHost, start: ReplicaStart, machine: GroupStateMachine) {
    super(host, start);
    this.machine = machine;
    const { core } = this;
    const { clock } = host.env;
    if (core.primary !== undefined)
      this.#gate = new ReplyGate({
        // An operator who appoints a primary accepts that it lacks entries that only the previous one had.
        replicasToRead: this.hasManualFailover ? 0 : 1,
        log: core.primary,
        isSilenceExcused: (member, nowMs) => {
          const node = host.memberIds.getNodeId(member);
          return node !== undefined && host.busy.isSilenceExcused(node, nowMs);
        },
        replicasAwaited: (bucketId) =>
          replicasAwaited(
            host.known.bucketsByReplication(host.protocol.replication).get(bucketId) ??
              machine.buckets.get(bucketId) ??
              {},
          ),
      });
    this.#time = new LogTime(host.time, host.env.clock.monotonicMs());
    this.#time.follow(machine.logTimeMs, host.env.clock.monotonicMs());
    this.#buckets = new LogBuckets(this);
    this.#maintenance = new RetentionMaintenance(this);
    this.#expiry = new ExpiryMaintenance(this, clock);
    this.#batches = new CommandBatches(this, {
      time: this.#time,
      level: host.level,
      hold: this.#hold,
      maintenance: this.#maintenance,
      buckets: this.#buckets,
    });
    this.#openCuts = new OpenCuts(host.env.clock);
    this.#diskSpace = new GroupDiskSpace(host, this);
    this.#slotWitnesses = new SlotWitnesses(core, this.hasManualFailover, clock);
    this.slotCopies = new SlotCopies(this, this.hasManualFailover ? undefined : core.primary);
    this.slotMigrator = new SlotMigrator(this, this.#slotWitnesses);
    this.#slotImporter = new SlotImporter(this);
    this.#slotServer = new SlotServer(this);
    this.slotFetcher = new SlotFetcher(this);
    this.slotComparison = new SlotComparison(this, this.slotFetcher);
    this.recordRepair = new RecordRepair(this, this.slotFetcher);
  }

  readPayload(index: number): Buffer | undefined {
    const { groupLog } = this;
    if (index < groupLog.firstIndex() || index > groupLog.lastIndex()) return undefined;
    try {
      const [entry] = groupLog.entries(index, index + 1, Number.MAX_SAFE_INTEGER);
      return entry && withoutDoubt(entry.payload);
    } catch (error) {
      if (error instanceof QuoinError && error.code === 'LOG_DAMAGED') return undefined;
      throw error;
    }
  }

  /** Whether this replica has a state. */
  get isReady(): boolean {
    return !this.failed && !this.stateMissing;
  }

  hasApplied(index: number, term: number): boolean {
    if (!this.isReady || this.appliedIndex < index) return false;
    if (!this.mayDiverge) return true;
    // A deposed primary may have compacted entries that its group has lost. Their term is lower than that of their replacements.
    const baseIndex = this.groupLog.firstIndex() - 1;
    return index < baseIndex ? this.getTerm(baseIndex) >= term : this.getTerm(index) === term;
  }

  get areMigrationsCommitted(): boolean {
    return this.isReady && this.#slotWitnesses.isCommitted(this.appliedIndex);
  }

  get votersWithData(): (NodeId | undefined)[] {
    const { memberIds } = this.host;
    return this.status()
      .configuration.voters.filter((member) => !memberIds.isLogMember(member))
      .map((member) => memberIds.getNodeId(member));
  }

  /**
   * Returns whether `holders` are enough to keep data safe: this leader and a majority of the members with data. In a group that
   * continues although one is away, the connected ones suffice.
   */
  keepsSafe(holders: ReadonlySet<NodeId>): boolean {
    const { peers, self } = this.host;
    const voterCount = this.status().configuration.voters.length;
    const nodes = this.votersWithData;
    const connected = nodes.filter((node) => node !== undefined && (node === self || peers.connected(node)));
    const held = nodes.filter((node) => node !== undefined && holders.has(node)).length;
    const majoritySize = (count: number): number => Math.floor(count / 2) + 1;
    const least = majoritySize(voterCount) - (voterCount - nodes.length);
    const needed = this.hasManualFailover
      ? connected.length
      : Math.max(least, Math.min(majoritySize(nodes.length), connected.length));
    return holders.has(self) && held >= needed;
  }

  hasLogUpTo(node: NodeId, index: number): boolean {
    const { self, memberIds } = this.host;
    return node === self || (this.status().matchIndexes.get(memberIds.getMemberId(node)) ?? 0) >= index;
  }

  /** Handles a slot migration message from another group's leader or from a member of this group. */
  receiveSlots(from: NodeId, kind: MessageKind, body: Buffer): void {
    if (kind === MESSAGE.incomingSlots) {
      if (!this.failed) this.guard(() => this.#slotImporter.ordered(from, decode(SLOT_FETCH_ORDER, body)));
      return;
    }
    // Messages that arrive too early are ignored, because they are repeated.
    if (this.failed || this.stateMissing || !this.leadsSlots) return;
    this.slotMigrator.receive(from, kind, body, this.host.env.clock.monotonicMs());
  }

  /**
   * Requests copies from other members of slots that are unreadable or have wrong content here. Until they arrive, requests for
   * them are served elsewhere, or wait. Returns false when this replica is the only one.
   */
  repairSlots(slots: Iterable<number>): boolean {
    return this.slotFetcher.repair(slots);
  }

  /** Handles a message of one of the `SLOT_TRANSFER_KINDS`. */
  receiveSlotTransfer(from: NodeId, kind: MessageKind, body: Buffer): void {
    if (this.failed) return;
    this.guard(() => {
      if (kind === MESSAGE.slotRequest) this.#slotServer.handleRequest(from, body);
      else if (kind === MESSAGE.slotChunk) {
        this.slotFetcher.onChunk(from, body);
        this.#slotImporter.onChunk(from, body);
      } else {
        this.#slotServer.acknowledged(from, body);
        this.slotFetcher.onKeepalive(from, body);
        this.#slotImporter.onKeepalive(from, body);
      }
    });
  }

  receiveSlotDigests(from: NodeId, body: Buffer): void {
    if (!this.failed) this.slotComparison.receive(from, body, this.leading);
  }

  override get stateRemainder(): SlotFetcher {
    return this.slotFetcher;
  }

  override onStateDiscarded(): void {
    this.#slotServer.endAll();
    this.#slotWitnesses.onStateDiscarded();
    this.slotCopies.onStateDiscarded();
    this.#longWork.rejectReads();
  }

  receiveRecords(from: NodeId, kind: MessageKind, body: Buffer): void {
    if (!this.failed) this.guard(() => this.recordRepair.receive(from, kind, body));
  }

  protected override get isComplete(): boolean {
    return this.machine.missingSlots.size === 0;
  }

  override get shortfall(): string | undefined {
    const slots =
      this.#slotImporter.awaitedCount + (this.hasNoBetterSource ? 0 : this.machine.missingSlots.size);
    return slots === 0 ? super.shortfall : `waits for the keys of ${slots} slots`;
  }

  protected override get hasNoBetterSource(): boolean {
    return this.isComplete || this.slotFetcher.hasNoBetterSource;
  }

  override hasAllDataFor(node: NodeId): boolean {
    return this.slotFetcher.hasAllDataFor(node) && this.recordRepair.hasNothingFor(node);
  }

  /** Writes and blocked clients wait only on a member that proposes. Reads may wait on any member. */
  get canApplyLater(): boolean {
    return (
      this.applyBacklog && !this.leading && !this.accepts && !this.hasReadyReads && !this.#longWork.hasReads
    );
  }

  override applyCommitted(): void {
    const appliedBefore = this.appliedIndex;
    if (this.#longWork.hasReads) this.guard(() => this.#longWork.serveReads());
    super.applyCommitted();
    if (this.failed) return;
    // Commands that were collected in the meantime can be proposed now.
    if (this.appliedIndex > appliedBefore && this.#batches.isWaiting) this.host.driver.markDirty(this);
    this.#gate?.release();
    if (this.#haveSlotsChanged) this.#slotsChanged();
    this.guard(() => this.slotFetcher.applied());
  }

  get mayDiverge(): boolean {
    return this.core.primary !== undefined;
  }

  get leadsSlots(): boolean {
    return this.leading && this.#mayMoveSlots;
  }

  /** Whether this leader has applied the entries that it inherited from earlier leaders. Some of them may concern slots. */
  get #mayMoveSlots(): boolean {
    return this.#slotWitnesses.isApplied(this.appliedIndex);
  }

  /** A leader continues to move slots only when the next leader is certain to know what has happened to them. */
  #slotsChanged(): void {
    if (this.leading && !this.#slotWitnesses.isSettled) return;
    this.#haveSlotsChanged = false;
    this.guard(() => this.slotMigrator.applied(this.leading));
    // Members learn with the next entry that this one is committed, and requests are waiting for them.
    if (this.leading && (this.machine.slotTable.hasLeaving || this.mayDiverge)) this.moveOn();
    this.host.slots.slotsChanged();
  }

  /** Called when a replica of this node has applied an entry about slots, which may be migrating to this group. */
  followSlots(): void {
    if (this.isReady) this.guard(() => this.#slotImporter.tick(this.host.env.clock.monotonicMs()));
  }

  proposeSlots(payload: Buffer): boolean {
    const nowMs = this.host.env.clock.monotonicMs();
    // Nothing is proposed while writes are held for a cut; the caller retries.
    if (this.#hold.isHolding(nowMs)) return false;
    // Incoming slots may contain records that need the cluster's level, so the log is raised to it first.
    if (isSlotEntry(payload) && !this.#raiseLevel(nowMs)) return false;
    const { accepted } = this.core.propose(payload, nowMs);
    this.host.driver.markDirty(this);
    return accepted;
  }

  /**
   * Proposes the entry that raises the log to the level of this node, unless it has that level already. Returns false if that is
   * not possible now.
   */
  #raiseLevel(nowMs: number): boolean {
    const { inUse } = this.host.level;
    if (this.machine.level >= inUse) return true;
    this.#nextRaiseMs = nowMs + RAISE_AGAIN_MS;
    return (
      this.#time.canTimestamp(nowMs) && this.proposeSlots(encodeTick(this.#time.nextTimestamp(nowMs), inUse))
    );
  }

  protected override moveOn(): void {
    const nowMs = this.host.env.clock.monotonicMs();
    if (this.#time.canTimestamp(nowMs)) this.proposeSlots(encodeTick(this.#time.nextTimestamp(nowMs)));
  }

  /** Stops proposing for `forMs` (`write-hold.ts`). Returns false if that is not possible now. */
  holdWrites(name: string, forMs: number): boolean {
    const nowMs = this.host.env.clock.monotonicMs();
    if (!this.leading || this.failed || this.stateMissing || !this.#time.canTimestamp(nowMs)) return false;
    return this.#hold.begin(name, nowMs, forMs);
  }

  /** Ends a hold without a cut. */
  releaseWrites(name: string): void {
    if (this.#hold.take(name, this.host.env.clock.monotonicMs())) this.host.driver.markDirty(this);
  }

  /**
   * Ends a hold with a cut. `done` is called when exactly the entries before it have been applied, with the difference between
   * log time and cluster time, or with `undefined` when there is no cut.
   */
  cut(name: string, done: (aheadMs: number | undefined) => void): void {
    const nowMs = this.host.env.clock.monotonicMs();
    const isHeld = !this.failed && this.#hold.take(name, nowMs);
    const outcome = isHeld
      ? this.core.propose(encodeTick(this.#time.nextTimestamp(nowMs)), nowMs)
      : undefined;
    this.host.driver.markDirty(this);
    if (outcome?.accepted !== true) {
      done(undefined);
      return;
    }
    this.#batches.addCut(outcome.index, outcome.term, (isDone) =>
      done(isDone ? this.#aheadOfClusterMs : undefined),
    );
  }

  /**
   * Makes a cut in a log to which other members propose too. After the cut all members hold back their replies for `pauseMs`
   * (`open-cuts.ts`).
   */
  cutOpenly(pauseMs: number, done: (aheadMs: number | undefined) => void): void {
    const nowMs = this.host.env.clock.monotonicMs();
    this.#openCuts.begin(
      pauseMs,
      (payload) => this.core.propose(payload, nowMs),
      (isDone) => done(isDone ? this.#aheadOfClusterMs : undefined),
    );
    this.host.driver.markDirty(this);
  }

  get isLogApplied(): boolean {
    if (!this.isReady) return false;
    // Where all members propose, the log is never idle. The entry's guard detects any changes that came in between.
    return this.core.shared === undefined ? this.status().lastIndex <= this.appliedIndex : !this.applyBacklog;
  }

  noteScript(nowMs: number): void {
    this.#lastScriptMs = nowMs;
  }

  hasRecentScripts(nowMs: number): boolean {
    return nowMs - this.#lastScriptMs < VIA_LEADER_MS;
  }

  get pendingRequests(): number {
    return this.#batches.requestCount + this.#bufferedReads.length;
  }

  /** Size of the data that must be written and applied before a new request. */
  get backlogBytes(): number {
    return this.#batches.sizeBytes + this.groupLog.payloadBytesAfter(this.appliedIndex);
  }

  /** Accepts a request for the log. It is answered or rejected later. */
  enqueue(original: PendingRequest): void {
    if (!this.accepts) {
      original.refuse('not-leader');
      return;
    }
    const request = this.#onLogTime(original);
    const { bucketId } = request;
    if (!this.machine.buckets.has(bucketId)) {
      if (!this.#buckets.open(bucketId)) {
        request.refuse('behind');
        return;
      }
      // Nothing has been written to the bucket yet, so the order of the log decides which writes the read sees.
      this.#takeForLog(request);
    } else if (this.machine.isSlotMissing(request)) {
      request.refuse('moved');
    } else if (!this.#diskSpace.takes(request)) {
      request.refuse('no-room');
    } else if (request.definition.isWrite && this.#gate?.lacksReplicas(request.bucketId) === true) {
      request.refuse('no-replicas');
    } else if (request.throughLog) {
      this.#takeForLog(request);
    } else {
      this.#bufferedReads.push(request);
    }
    this.host.driver.markDirty(this);
  }

  /** Serves a linearizable read from this replica, whether it leads or not. */
  enqueueFollowerRead(request: PendingRequest): void {
    if (this.failed || this.stateMissing) {
      request.refuse('not-leader');
      return;
    }
    this.#bufferedReads.push(this.#onLogTime(request));
    this.host.driver.markDirty(this);
  }

  /** Difference between this log's time and cluster time. */
  get #aheadOfClusterMs(): number {
    const aheadMs = this.#time.aheadOfClusterMs(this.host.env.clock.monotonicMs());
    return this.#aheadOfCluster.of(Math.floor(aheadMs));
  }

  /** Translates absolute times in the request: clients specify them by a wall clock, while keys expire by the time of this log. */
  #onLogTime(request: PendingRequest): PendingRequest {
    const { definition, args } = request;
    if (!concernsTimes(definition, args)) return request;
    const aheadMs = (request.clientBehindMs ?? 0) + this.#aheadOfClusterMs;
    const translated = translateTimes(definition, args, aheadMs);
    return translated === undefined ? request : new TranslatedRequest(request, translated);
  }

  /**
   * Answers from this replica's state if it shows everything that was acknowledged `maxStalenessMs` ago. Only this node's clock
   * matters, because a state that has reached the leader's commit index is at least as recent as the request for that index.
   */
  readRecent(original: PendingRequest, maxStalenessMs: number): void {
    const { clock } = this.host.env;
    const [nowMs, wallMs] = [clock.monotonicMs(), clock.wallMs()];
    const { index, atMs, atWallMs } = this.#confirmed;
    // Monotonic time may stop while the machine is suspended.
    const isRecent = Math.max(nowMs - atMs, Math.abs(wallMs - atWallMs)) <= maxStalenessMs;
    const isReady = !this.failed && !this.stateMissing && this.machine.buckets.has(original.bucketId);
    // A replaced state may be older than the confirmed one.
    if (isReady && isRecent && this.appliedIndex >= index) {
      this.serveRead(this.#onLogTime(original));
      return;
    }
    const { definition, args } = original;
    const restore = (reply: Reply): Reply => {
      if (nowMs > this.#confirmed.atMs)
        this.#confirmed = { index: this.appliedIndex, atMs: nowMs, atWallMs: wallMs };
      return reply;
    };
    this.enqueueFollowerRead(new TranslatedRequest(original, { definition, args, restore }));
  }

  /** Answers from the current state of this replica, regardless of its age. */
  readStale(original: PendingRequest): void {
    if (this.failed || this.stateMissing || !this.machine.buckets.has(original.bucketId)) {
      original.refuse('not-leader');
      return;
    }
    const request = this.#onLogTime(original);
    if (this.#longWork.isShort(request)) this.#serveStale(request);
    else this.#longWork.deferRead(request, () => this.#serveStale(request));
  }

  #serveStale(request: PendingRequest): void {
    const reply = this.#read(request, this.machine.logTimeMs);
    if (reply === CLOCK_BEHIND || this.#isMoved(request, reply)) request.refuse('not-leader');
    else request.respond(reply);
  }

  /** Returns `CLOCK_BEHIND` when the read has to go through the log. */
  #read(request: PendingRequest, nowMs: number): Reply | typeof CLOCK_BEHIND {
    const { definition, bucketId, args } = request;
    if (definition !== quoinEvalRo || this.host.level.inUse < EFFECTS_LEVEL)
      return this.machine.read(definition, bucketId, args, nowMs);
    return readWithScript(this.machine, this.host.scriptWatch, request, nowMs);
  }

  protected override proposeBuffered(nowMs: number): void {
    if (this.#bufferedReads.length > 0) {
      const reads = this.#bufferedReads;
      this.#bufferedReads = [];
      this.registerReads(reads, nowMs);
    }
    this.#batches.propose(nowMs);
  }

  #respond(request: PendingRequest, reply: Reply, index: number): void {
    if (this.#gate === undefined) this.#openCuts.respond(request, reply);
    else this.#gate.respond(request, reply, index);
  }

  /** Returns whether the request was answered without the slots that it concerns. */
  #isMoved({ slotsTag }: PendingRequest, reply: Reply): boolean {
    return (
      reply === SLOT_MOVED ||
      reply === SLOT_MISSING ||
      (slotsTag !== undefined && slotsTag !== this.machine.slotTable.tag)
    );
  }

  protected override get reflectedIndex(): number {
    return this.machine.reflectedThrough(0);
  }

  protected override mayApply(entry: LogEntry): boolean {
    const { payload } = entry;
    if (this.#longWork.hasReads) return false;
    if (!isSlotEntry(payload)) return this.#longWork.mayApply(payload, this.#batches.of(entry) !== undefined);
    const slotImport = readSlotImport(payload);
    if (slotImport === undefined) return true;
    // If the group lost an applied import, this node would drop its copy of the slots, which the source group shares. But a
    // member that waits for the state may be needed for the majority, and then the import cannot wait for that majority.
    if (!this.#slotWitnesses.survivesElections(entry.index) && !this.isStateAwaited) return false;
    this.#slotImporter.prepareSlotImport(slotImport);
    return !this.hasManualFailover || !this.#slotImporter.mustWaitFor(slotImport);
  }

  protected override applyEntry(entry: LogEntry): void {
    this.machine.feed.noteTerm(entry.term);
    this.slotCopies.note(entry.index, readSlotImport(entry.payload) !== undefined);
    if (isSlotEntry(entry.payload)) {
      this.machine.apply(entry.index, entry.payload, false);
      this.#time.follow(this.machine.logTimeMs, this.host.env.clock.monotonicMs());
      if (isCut(entry.payload)) this.#openCuts.applied(entry);
      else if (isComparison(entry.payload))
        this.slotComparison.applied(
          entry.index,
          readSlotEntry(entry.payload).slots.map(({ slot }) => slot),
        );
      else {
        this.#slotWitnesses.note(entry.index);
        this.#haveSlotsChanged = true;
      }
      return;
    }
    const batch = this.#batches.of(entry);
    if (this.#maintenance.isNeeded) this.#noteUseTime();
    const { clock } = this.host.env;
    const beganMs = clock.monotonicMs();
    if (this.core.shared !== undefined && isGuarded(entry.payload)) this.noteScript(beganMs);
    const replies = this.machine.apply(entry.index, entry.payload, batch !== undefined);
    const tookMs = clock.monotonicMs() - beganMs;
    this.entriesApplied++;
    if (this.#maintenance.isNeeded) this.#maintenance.compact();
    if (batch === undefined) return;
    this.#batches.applied(batch, replies, tookMs);
    batch.cut?.(true);
    const { requests } = batch;
    invariant(replies.length === requests.length, `entry ${entry.index} answers each of its commands`);
    this.#gate?.applied(entry.index, batch.bucketIds);
    for (let i = 0; i < requests.length; i++) {
      const request = requests[i];
      if (request === undefined || replies[i] === TRIAL_OUTDATED) continue;
      if (this.#isMoved(request, replies[i]!))
        request.refuse(replies[i] === SLOT_MISSING && request.definition.isWrite ? 'missing' : 'moved');
      else if (replies[i] === SOURCE_FORGOTTEN) this.#requeue(request);
      else this.#respond(request, replies[i]!, entry.index);
    }
    this.#buckets.applied();
  }

  override serveRead(request: PendingRequest): void {
    if (this.#longWork.isShort(request)) this.#serveCurrent(request);
    else this.#longWork.deferRead(request, () => this.#serveCurrent(request));
  }

  #serveCurrent(request: PendingRequest): void {
    if (request.done === true) return;
    const { definition, bucketId, args } = request;
    if (!this.machine.buckets.has(bucketId)) {
      if (this.#buckets.isDropped(bucketId))
        request.respond(ErrorReply.of('UNKNOWN_BUCKET', 'the bucket was dropped'));
      else request.refuse('behind');
      return;
    }
    if (this.#maintenance.isNeeded) this.#noteUseTime();
    const nowMs = this.#time.at(this.host.env.clock.monotonicMs());
    const reply = this.#read(request, nowMs);
    if (reply !== CLOCK_BEHIND) {
      if (this.#isMoved(request, reply)) request.refuse('moved');
      else if (this.#gate === undefined) this.#openCuts.respond(request, reply);
      else if (this.leading) this.#gate.respondToRead(request, reply);
      else this.#gate.respondAsFollower(request, reply, this.appliedIndex);
      return;
    }
    if (!this.accepts) {
      request.refuse('not-leader');
      return;
    }
    this.#maintenance.removeIdle(bucketId, this.machine.idleKeysFound);
    this.#addToLog(request, definition, args);
    this.host.driver.markDirty(this);
  }

  override refuseRead(request: PendingRequest): void {
    request.refuse('not-leader');
  }

  protected override beginLeading(lastIndex: number): void {
    this.#slotWitnesses.beginLeading(lastIndex);
    this.#gate?.begin(lastIndex);
  }

  protected override refusePending(): void {
    const refuseAll = this.#batches.clear();
    this.#buckets.forget();
    this.#maintenance.forget();
    this.#hold.end();
    this.#openCuts.lost();
    this.#gate?.rejectAll();
    this.#longWork.rejectReads();
    refuseAll();
  }

  protected override leave(): void {
    this.machine.release();
  }

  override encodeMetadata(): Buffer {
    return this.machine.encodeMetadata();
  }

  override note(): GroupNote {
    const note = super.note();
    this.machine.feed.mark(note.metadata);
    return note;
  }

  override replaceState(metadata: Buffer): Fingerprints {
    return this.machine.replaceState(metadata);
  }

  protected override resetState(): void {
    this.machine.reset();
  }

  /** The state is withheld while slots are arriving, because snapshots do not contain an import in progress. */
  override get isStateWithheld(): boolean {
    return this.machine.slotArrivals.current !== undefined;
  }

  override get isIdle(): boolean {
    return super.isIdle && !this.slotFetcher.isBusy && !this.#slotImporter.isBusy && !this.#slotServer.isBusy;
  }

  override get nextDueMs(): number {
    const hasMaintenance = this.leading && (this.machine.mayExpire || this.#maintenance.isNeeded);
    return hasMaintenance ? Math.min(super.nextDueMs, this.#expiry.nextDueMs) : super.nextDueMs;
  }

  override synced(): void {
    this.#protectSlots();
    super.synced();
  }

  /** A member that waits for the state may be needed for the majority, so the primary does not wait for that majority then. */
  #protectSlots(): void {
    const { primary } = this.core;
    if (primary !== undefined)
      primary.waitsForMajority = this.leading && !this.isStateAwaited && this.slotCopies.areIncomplete;
  }

  override tick(nowMs: number): void {
    this.#time.follow(this.machine.logTimeMs, nowMs);
    this.#protectSlots();
    super.tick(nowMs);
    if (this.#maintenance.isNeeded && !this.failed && !this.stateMissing)
      this.guard(() => this.#maintenance.compact());
    if (this.failed) return;
    if (this.#batches.isWaiting || this.#slotImporter.awaitedCount > 0) this.host.driver.markDirty(this);
    this.machine.isAlone = this.otherMembers().length === 0;
    if (!this.leading) this.slotMigrator.reset();
    this.guard(() => {
      this.recordRepair.tick(nowMs);
      this.slotFetcher.tick(nowMs);
      this.#slotServer.tick(nowMs);
      this.#slotImporter.tick(nowMs);
    });
  }

  protected override lead(nowMs: number): void {
    if (this.slotFetcher.shouldHandOver(nowMs)) this.handOverToAny(nowMs);
    this.#gate?.updateReachability(this.status(), nowMs);
    if (this.#mayMoveSlots) this.slotMigrator.lead(nowMs);
    this.slotComparison.lead(nowMs);
    if (nowMs >= this.#nextRaiseMs) this.#raiseLevel(nowMs);
    this.#buckets.followMap();
    if (this.#maintenance.isNeeded) this.#maintenance.tick(this.#noteUseTime());
    this.#expiry.tick(nowMs, this.#time.at(nowMs));
  }

  /** Adds a command of the leader itself to the next entry. */
  addControl(bucketId: number, definition: CommandDefinition, args: readonly Buffer[]): void {
    this.#batches.addControl(bucketId, definition, args);
    if (this.#batches.isFull) this.proposeBuffered(this.host.env.clock.monotonicMs());
  }

  /** `definition`: a command that removes keys when they still have their versions. */
  addRemovals(bucketId: number, definition: CommandDefinition, keys: readonly KeyAtVersion[]): void {
    const bucket = this.machine.buckets.get(toOwnerBucketId(bucketId));
    if (bucket === undefined) return;
    const placement = getKeyMapping({ ...bucket, id: bucketId });
    this.addControl(bucketId, definition, expiryArguments(keys, placement));
  }

  /** Queues a script again whose source was forgotten, so that the next entry carries the source. */
  #requeue(request: PendingRequest): void {
    if (this.accepts) this.#takeForLog(request);
    else request.refuse('not-leader');
  }

  #takeForLog(request: PendingRequest): void {
    const tooLarge = this.#longWork.checkSize(request);
    if (tooLarge !== undefined) {
      request.respond(tooLarge);
      return;
    }
    if (this.#maintenance.isNeeded || this.machine.isFull(request.bucketId)) {
      const admission = this.#maintenance.admit(
        request,
        this.#noteUseTime(),
        this.#batches.isEvaluated(request.definition, request.args),
      );
      if (admission === 'overloaded') {
        request.refuse('overloaded');
        return;
      }
      if (admission === 'denied') {
        const key = findFirstKey(request.definition, request.args);
        this.#addToLog(request, DENY, key === undefined ? [] : [key]);
        return;
      }
    }
    this.#addToLog(request, request.definition, request.args);
  }

  /**
   * Tells the state machine the time to record for key accesses. Returns for how long this node has led, or -1 when it does not
   * lead.
   */
  #noteUseTime(): number {
    const nowMs = this.host.env.clock.monotonicMs();
    if (!this.leading) {
      this.#ledTerm = -1;
      this.#leadsSinceMs = -1;
    } else if (this.#ledTerm !== this.term) {
      this.#ledTerm = this.term;
      this.#leadsSinceMs = nowMs;
    }
    this.machine.noteUseTime(nowMs, this.#leadsSinceMs);
    return this.#leadsSinceMs < 0 ? -1 : nowMs - this.#leadsSinceMs;
  }

  #addToLog(request: PendingRequest, definition: CommandDefinition, args: readonly Buffer[]): void {
    this.#batches.add(request, definition, args);
    if (this.#batches.isFull) this.proposeBuffered(this.host.env.clock.monotonicMs());
  }
}
