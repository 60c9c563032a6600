/**
 * Mencius: a replicated log to which every member appends without asking a leader.
 *
 * Source: Mao, Junqueira and Marzullo, "Mencius: Building Efficient Replicated State Machines for WANs" (2008). The entry with
 * index i of the log is the value decided by instance i (`instances.ts`). Members take turns, so each one proposes in instances
 * of its own. A member that is behind the others skips its earlier instances, and says so with its next message; the log continues
 * when all earlier instances are known. The leader, which is only responsible for maintenance (`member-liveness.ts`), revokes the
 * instances of silent members, a range at a time and some in advance.
 *
 * The parts: `own-instances.ts` (which instances this member uses), `accepted-log.ts` (the log on disk), `durable-state.ts` (other
 * state that must not be lost), `stall-detector.ts` (detects missing values and silent members), `configurations.ts` (the members),
 * `member-changes.ts` (changes of members), `reads.ts`, `damaged-state.ts` and `promise-recovery.ts` (after damage).
 *
 * Invariants:
 * - the log is applied in order, as far as it is decided without a gap;
 * - an instance is used once, even when the member has forgotten that it used it;
 * - no member uses an instance further than `CHANGE_DISTANCE` after its last decided one (`configurations.ts`).
 *
 * Departures from the paper: skipped instances need no acknowledgement and no queue that a crash could lose, because a member that
 * misses some requests them; heartbeats tell a returning member which of its instances are taken; acknowledgements go to all
 * waiting members, which saves them a round trip.
 */
import { invariant } from '../../base/errors.js';
import { encodeConfiguration, isConfigurationPayload } from '../configuration-codec.js';
import type {
  BlockingDamage,
  ChangeOutcome,
  Configuration,
  ConfigurationAt,
  GroupMembers,
  KnownMembers,
  LastEntry,
  LogCore,
  LogStatus,
  NodeId,
  ProposeOutcome,
  ReadReady,
  RestorePlan,
  Role,
  SharedLog,
} from '../log-core.js';
import type { LogCoreOptions } from '../log-core-options.js';
import { AcceptedLog } from './accepted-log.js';
import { CHANGE_DISTANCE, Configurations } from './configurations.js';
import { decodeState, encodeState, TERM, withForgotten, withFormerState } from './durable-state.js';
import { Instances } from './instances.js';
import { MemberChanges } from './member-changes.js';
import { MemberLiveness } from './member-liveness.js';
import { MenciusOutbox } from './outbox.js';
import { OwnInstances } from './own-instances.js';
import { type LogExtent, PromiseRecovery, SILENT } from './promise-recovery.js';
import { Promises } from './promises.js';
import { NO_OP } from './proposer.js';
import { MenciusReads } from './reads.js';
import { StallDetector } from './stall-detector.js';
import type {
  InstanceMessage,
  MenciusEffects,
  MenciusHeartbeat,
  MenciusMessage,
  MenciusPart,
  MenciusParts,
} from './types.js';

/** The decided index is persisted at this interval, in instances. After a restart, later instances are requested from other members. */
const NOTED_INSTANCES = 256;
/**
 * The number of decided instances that are kept: those until the decided index is next persisted, and those decided during that
 * write.
 */
const KEPT_INSTANCES = 2 * NOTED_INSTANCES;
/** Id of the core's own reads; callers use other numbers. */
const OWN_READ = -1;
/** A tick that is late by less than this does not count as a blocked event loop. */
const LATENESS_MS = 40;
/** Without a shared heartbeat schedule, ticks come at least this often. */
const LONGEST_TICK_MS = 125;
export class MenciusCore implements LogCore, SharedLog {
  readonly shared = this;
  /** Always 0, because members accept entries even during a leadership transfer. */
  readonly uncommittedBytes = 0;
  readonly #options: LogCoreOptions;
  readonly #outbox = new MenciusOutbox();
  readonly #liveness: MemberLiveness;
  readonly #reads: MenciusReads;
  readonly #log: AcceptedLog;
  readonly #own: OwnInstances;
  readonly #stallDetector: StallDetector;
  readonly #configurations: Configurations;
  readonly #memberChanges: MemberChanges;
  #instances: Instances;
  readonly #promiseRecovery = new PromiseRecovery();
  /** Identifies the order of members. It is equal on members that assign instances in the same way. */
  #orderTag = 0;
  #nowMs: number;
  /** All instances up to here are decided. */
  #decided: number;
  #applied: number;
  #notedDecided: number;
  #changes: readonly number[];
  #isStateDirty = false;
  #isDiskHanging = false;
  #yieldsToOthers = false;
  #lastTickMs: number;
  #beatMs: number | undefined;
  /** The decided index at the last two heartbeats: a member that has reached it has caught up. */
  #decidedAtBeat = 0;
  #decidedBeforeBeat = 0;
  #configurationChanged = false;
  #reportedRole: Role = 'follower';
  #reportedTerm = 0;
  #reportedLeader: NodeId | undefined;
  /** The leader's next process may lead in the same term, and then lacks what the last one kept in memory, such as wait queues. */
  #hasLeaderDied = false;
  #reportedAccepts = false;
  #isDisplaced = false;

  constructor(options: LogCoreOptions) {
    const { log, configuration, appliedIndex, nowMs, electionTimeoutMs, heartbeatIntervalMs } = options;
    const { id, random, snapshotIndex = 0 } = options;
    const stored = decodeState(options.hardState);
    const wholeFrom = Math.max(stored.wholeFrom, snapshotIndex);
    const state = withFormerState({ ...stored, wholeFrom }, appliedIndex);
    this.#options = options;
    this.#nowMs = nowMs;
    this.#lastTickMs = nowMs;
    this.#applied = appliedIndex;
    this.#log = new AcceptedLog(log, appliedIndex, state);
    this.#decided = Math.max(appliedIndex, Math.min(state.decided, this.#log.last));
    this.#notedDecided = this.#decided;
    this.#changes = state.changes;
    const changedAt = Math.max(0, ...this.#changes.filter((index) => index <= appliedIndex));
    this.#configurations = new Configurations(configuration, changedAt);
    this.#followChanges(appliedIndex);
    this.#liveness = new MemberLiveness(
      {
        id,
        electionTimeoutMs,
        leaderSilenceMs: options.leaderSilenceMs ?? electionTimeoutMs,
        heartbeatIntervalMs,
        isReserve: options.isReserve ?? (() => false),
      },
      nowMs,
    );
    const promises = new Promises(state.promises, state.highestBallot, state.forgotten);
    this.#instances = this.#recoverInstances(promises);
    const host = {
      id,
      random,
      electionTimeoutMs,
      heartbeatIntervalMs,
      liveness: this.#liveness,
      instances: () => this.#instances,
      decided: () => this.#decided,
      horizon: () => this.#horizon,
      formerThrough: () => this.#own.formerThrough,
      nextInstance: () => this.#own.next,
    };
    this.#own = new OwnInstances(host, promises.areUnknown ? undefined : state.reserved, this.#decided);
    this.#stallDetector = new StallDetector(host, nowMs);
    this.#memberChanges = new MemberChanges({
      liveness: this.#liveness,
      instances: () => this.#instances,
      getDoneIndex: (member) => (member === id ? this.#done : this.#instances.getDoneIndex(member)),
      accepts: () => this.accepts,
      electionTimeoutMs,
      startRead: () => this.#reads.request(OWN_READ, this.#nowMs),
    });
    this.#reads = new MenciusReads({
      id,
      random,
      members: () => this.#instances.order.members,
      send: (to, message) => this.#outbox.send(to, message),
      nextInstance: () => this.#own.next,
      buildResponse: (reader, nextInstance) => this.#respondToRead(reader, nextInstance),
      latestChange: () => (this.#configurations.boundary > 0 ? undefined : this.#configurations.latestIndex),
      retryMs: this.#retryMs,
      giveUpMs: electionTimeoutMs * 4,
    });
  }

  /** Replays the membership changes that the log has after `index`. */
  #followChanges(index: number): void {
    for (const change of this.#changes)
      if (change > index) this.#configurations.decided(change, this.#log.readPayload(change));
    if (this.#configurations.boundary <= this.#decided) this.#configurations.boundary = 0;
  }

  /** Restores instances from the log that are not known to be decided. `former` has the entries that may not be readable yet. */
  #recoverInstances(promises: Promises, former?: Instances): Instances {
    const instances = this.#makeInstances(promises);
    for (let index = this.#decided + 1; index <= this.#log.last; index++)
      if (former !== undefined)
        instances.recover(index, former.getContent(index), !former.isUnwritten(index));
      else instances.recover(index, this.#log.readPayload(index), this.#log.isCertain(index));
    // Accepted no-ops do not extend the log, but a later round must hear of them.
    for (let index = Math.max(this.#decided, this.#log.last) + 1; index <= promises.reach; index++)
      instances.recover(index, NO_OP, true);
    const { forgotten } = promises;
    if (forgotten !== undefined && !promises.areUnknown) instances.noteHighest(forgotten.through);
    return instances;
  }

  #makeInstances(promises: Promises): Instances {
    const { id, random, maxAppendBytes } = this.#options;
    const members = this.#configurations.votersAfter(this.#decided);
    this.#liveness.follow(members);
    this.#orderTag = computeOrderTag(members);
    const instances = new Instances({
      id,
      members,
      promises,
      random,
      maxBytes: maxAppendBytes,
      retryMs: this.#retryMs,
      archive: this.#log,
      sender: {
        send: (to, message) => this.#outbox.send(to, message),
        sendAfterPersist: (to, message) => this.#outbox.sendAfterPersist(to, message),
        sendWithNext: (to, message) => this.#outbox.sendWithNext(to, message),
      },
    });
    instances.dropThrough(this.#decided);
    return instances;
  }

  get #retryMs(): number {
    const { electionTimeoutMs, heartbeatIntervalMs } = this.#options;
    return Math.max(electionTimeoutMs / 2, 2 * heartbeatIntervalMs);
  }

  // Messages and time

  step(from: NodeId, message: MenciusMessage, nowMs: number): void {
    this.#advanceTime(nowMs);
    if (message.kind === 'heartbeat')
      this.#liveness.heard(from, this.#sharesOrder(message.order), this.#nowMs);
    this.#instances.heardDone(from, message.done);
    if (message.kind === 'heartbeat') this.#heardHeartbeat(from, message);
    else for (const part of message.parts) this.#stepPart(from, message, part);
    this.#settle();
  }

  /** Returns whether this member can decide anything together with members that have this order tag. */
  #sharesOrder(order: number): boolean {
    return order === this.#orderTag && !this.#instances.promises.areUnknown;
  }

  #heardHeartbeat(
    from: NodeId,
    { leader, leads, lacksState, term, highest, takenThrough, order, extent }: MenciusHeartbeat,
  ): void {
    this.#liveness.noteAbility(from, !lacksState);
    if (this.#instances.promises.areUnknown && (order === this.#orderTag || order === SILENT))
      this.#recoverPromises(from, extent);
    this.#liveness.onLeaderReport(leader === '' ? undefined : leader, term);
    // Reply to the leader, which would not otherwise learn a non-voter's progress, since non-voters send no heartbeats of their
    // own.
    if (!this.isVoter && leads) this.#sendHeartbeat(from);
    if (!this.#sharesOrder(order) || !this.isVoter) {
      if (this.#instances.order.size > 0 && this.#instances.getDoneIndex(from) > this.#decided)
        this.#stallDetector.requestMissing(from, this.#nowMs);
      return;
    }
    this.#own.taken(takenThrough);
    this.#own.skipBefore(highest);
  }

  /** Records another member's extent, and resumes participation once the forgotten promises can be bounded. */
  #recoverPromises(from: NodeId, extent: LogExtent): void {
    const { order, promises } = this.#instances;
    this.#promiseRecovery.heard(from, extent);
    const others = order.members.filter((member) => member !== this.#options.id);
    const forgotten = this.#promiseRecovery.boundFor(others, this.#extent);
    if (forgotten === undefined) return;
    promises.bound(forgotten);
    this.#own.usedAtMost(forgotten.through);
    // This makes all members decide every instance up to the bound.
    this.#instances.noteHighest(forgotten.through);
  }

  get #extent(): LogExtent {
    const { promises } = this.#instances;
    return {
      reach: Math.max(this.#log.last, this.#decided, this.#highest, promises.reach),
      highestBallot: promises.highestBallot,
    };
  }

  #stepPart(from: NodeId, { order }: MenciusParts, part: MenciusPart): void {
    if (part.kind === 'read' || part.kind === 'read-answer') {
      if (this.#sharesOrder(order)) this.#reads.step(from, part, this.#nowMs);
      return;
    }
    const isAboutDecided = part.kind === 'ask' || part.kind === 'chosen';
    if (!isAboutDecided && !this.#sharesOrder(order)) return;
    // A sender this far ahead may assign instances by another order, and will repeat its message.
    if (part.kind !== 'ask' && part.range.through > this.#decided + 2 * CHANGE_DISTANCE) return;
    this.#instances.step(from, part, this.#nowMs);
    if (part.kind !== 'chosen') return;
    const before = this.#decided;
    this.#settle();
    if (this.#decided > before) this.#stallDetector.requestMore(from, this.#nowMs);
  }

  #advanceTime(nowMs: number): void {
    if (nowMs <= this.#nowMs) return;
    const { schedule } = this.#options;
    const awakeUntilMs =
      schedule === undefined ? nowMs : Math.max(this.#nowMs, schedule.nextTickMs + LATENESS_MS);
    this.#nowMs = nowMs;
    if (nowMs > awakeUntilMs) this.#liveness.discountStall(nowMs - awakeUntilMs);
  }

  tick(nowMs: number): void {
    this.#advanceTime(nowMs);
    const { schedule, heartbeatIntervalMs } = this.#options;
    const lateMs = this.#nowMs - this.#lastTickMs - LONGEST_TICK_MS;
    if (schedule === undefined && lateMs > 0) this.#liveness.discountStall(lateMs);
    this.#lastTickMs = this.#nowMs;
    const beatMs =
      schedule?.latest(this.#nowMs) ?? Math.floor(this.#nowMs / heartbeatIntervalMs) * heartbeatIntervalMs;
    const { isSilenceExcused } = this.#options;
    if (isSilenceExcused !== undefined) this.#liveness.excuse(isSilenceExcused, this.#nowMs);
    const hasTakenOver = this.#liveness.tick(
      this.#nowMs,
      this.isVoter && !this.#isStuck && !this.#yieldsToOthers,
      this.#isLagging,
    );
    if (beatMs !== this.#beatMs || hasTakenOver) this.#beat();
    this.#beatMs = beatMs;
    this.#instances.tick(this.#nowMs);
    this.#reads.tick(this.#nowMs);
    this.#settle();
    this.#log.extends = this.#decided > this.#log.last;
    // After a restart the log may end with no-ops that no member remembers as decided.
    const awaited = Math.max(
      this.#highest,
      this.#log.last,
      this.#reads.highestIndex,
      this.#configurations.boundary,
    );
    this.#stallDetector.tick(awaited, this.#nowMs);
    this.#settle();
  }

  get #isLagging(): boolean {
    return this.#options.isLagging?.(this.#options.id) === true;
  }

  #beat(): void {
    this.#decidedBeforeBeat = this.#decidedAtBeat;
    this.#decidedAtBeat = this.#committable;
    this.#memberChanges.noteDone(this.#done, this.#nowMs);
    this.#outbox.sendWaiting();
    // A member whose disk hangs would delay the others: they continue better without it.
    if (!this.isVoter || this.#isStuck) return;
    const { members } = this.#instances.order;
    const { voters, learners } = this.#configurations.at(this.#decided);
    const others = new Set(this.#liveness.isLeader ? [...members, ...voters, ...learners] : members);
    others.delete(this.#options.id);
    for (const to of others) this.#sendHeartbeat(to);
  }

  #sendHeartbeat(to: NodeId): void {
    const { isLeader, term, leader = '' } = this.#liveness;
    this.#outbox.heartbeat(to, {
      kind: 'heartbeat',
      order: this.#ownOrder,
      done: this.#done,
      term,
      leader,
      leads: isLeader,
      lacksState: this.#yieldsToOthers || this.#isLagging,
      highest: this.#highest,
      takenThrough: this.#instances.order.members.includes(to) ? this.#instances.takenThrough(to) : 0,
      extent: this.#extent,
    });
  }

  /**
   * The last index that a majority has decided, and knows to be decided after a restart. Others may have later instances without
   * the earlier ones, so their logs alone cannot continue.
   */
  get droppableIndex(): number {
    const { id } = this.#options;
    const { members } = this.#instances.order;
    const done = members.map((member) => (member === id ? this.#done : this.#instances.getDoneIndex(member)));
    done.sort((a, b) => b - a);
    return (done[Math.floor(members.length / 2)] ?? 0) - KEPT_INSTANCES;
  }

  /** The order tag in messages to others. */
  get #ownOrder(): number {
    return this.#instances.promises.areUnknown ? SILENT : this.#orderTag;
  }

  // Proposals

  /** The highest instance that a member waits for. */
  get #highest(): number {
    return Math.max(this.#instances.max(), this.#committable);
  }

  propose(payload: Buffer, nowMs: number): ProposeOutcome {
    this.#advanceTime(nowMs);
    invariant(payload.length > 0, 'an empty value is proposed');
    if (!this.accepts) return { accepted: false, reason: 'not-leader' };
    const { count, sizeBytes } = this.#instances.pending;
    if (count > 0 && sizeBytes + payload.length > this.#options.maxUncommittedBytes)
      return { accepted: false, reason: 'overloaded' };
    const index = this.#own.use();
    // The rejection is temporary: an instance will be available in a moment.
    if (index === undefined) return { accepted: false, reason: 'not-leader' };
    this.#instances.start(index, payload, this.#nowMs);
    this.#settle();
    return { accepted: true, index, term: TERM };
  }

  /** Whether this member may propose now. */
  get accepts(): boolean {
    return (
      this.isVoter &&
      !this.#isStuck &&
      !this.#yieldsToOthers &&
      this.#configurations.boundary === 0 &&
      this.#own.isReady &&
      this.#liveness.hearsMajority
    );
  }

  get blockingDamage(): BlockingDamage | undefined {
    const { promises, order } = this.#instances;
    const index = this.#decided + 1;
    const isStalled = promises.areUnknown || this.#stallDetector.isStalled(this.#nowMs);
    if (!this.isVoter || !isStalled) return undefined;
    if (this.#instances.isContested(index)) return { kind: 'competing outcomes', index };
    const absent = order.members.filter((member) => !this.#liveness.isAlive(member));
    const isPartial = promises.arePartial({ from: index, through: this.#horizon, step: 1 });
    return isPartial && absent.length > 0 ? { kind: 'absent members', absent } : undefined;
  }

  get #isStuck(): boolean {
    return this.#isDiskHanging || this.#log.waitedMs(this.#nowMs) >= this.#options.electionTimeoutMs;
  }

  /** Instances after this index may later belong to other members. */
  get #horizon(): number {
    const { boundary } = this.#configurations;
    return boundary > 0 ? boundary : this.#decided + CHANGE_DISTANCE;
  }

  /** Advances the decided index over newly decided instances, and acts on them. */
  #settle(): void {
    this.#own.skipBefore(Math.max(this.#instances.max(), this.#configurations.boundary + 1));
    const { boundary } = this.#configurations;
    // Once the boundary has been handed out for applying, everything decided before it is written.
    if (boundary > 0 && this.#log.handed >= boundary) this.#changeMembers(boundary);
    const limit = this.#configurations.boundary || Number.POSITIVE_INFINITY;
    const before = this.#decided;
    while (this.#decided < limit && this.#instances.isDecided(this.#decided + 1)) {
      this.#decided++;
      const payload = this.#instances.getContent(this.#decided);
      if (isConfigurationPayload(payload) && this.#configurations.decided(this.#decided, payload)) {
        // Entries that are no longer in the log are reflected by a durable state.
        const keptFrom = this.#log.firstIndex - CHANGE_DISTANCE;
        this.#changes = [...this.#changes.filter((index) => index >= keptFrom), this.#decided];
        // The entry is applied only once the index of the change is durable.
        this.#log.heldFrom = Math.min(this.#log.heldFrom, this.#decided);
        this.#configurationChanged = true;
        this.#isStateDirty = true;
        break;
      }
    }
    this.#reads.proceed(this.#decided, this.#nowMs);
    if (this.#decided === before) return;
    this.#stallDetector.progressed(this.#nowMs);
    if (this.#memberChanges.changing <= this.#decided) this.#memberChanges.changing = 0;
    if (this.#decided === limit) this.#log.extends = true;
    // There may be further entries after a change.
    this.#settle();
  }

  /** Switches to the new members' order, once everything up to the boundary is decided. */
  #changeMembers(boundary: number): void {
    this.#configurations.boundary = 0;
    this.#memberChanges.relieve(this.#instances.order.members, boundary);
    const former = this.#instances;
    // After damage a member passes a boundary again, and must keep what it has accepted beyond it.
    this.#instances = this.#recoverInstances(former.promises, former);
    for (const member of this.#instances.order.members)
      this.#instances.heardDone(member, former.getDoneIndex(member));
    this.#own.taken(boundary);
    this.#isStateDirty = true;
    this.#configurationChanged = true;
  }

  // Effects

  /** The last index that is both decided and handed out for writing. */
  get #committable(): number {
    return Math.min(this.#decided, this.#log.last);
  }

  /** The last index that is decided and durable here. */
  get #done(): number {
    return this.#log.getDoneIndex(this.#decided);
  }

  hasEffects(): boolean {
    return (
      this.#instances.hasChanges ||
      this.#isStateDirty ||
      !this.#outbox.isEmpty ||
      this.#reads.hasReady ||
      this.#done > this.#log.handed ||
      this.#log.extends ||
      this.#configurationChanged ||
      this.#isDisplaced ||
      this.#hasLeadershipChanged() ||
      (this.isVoter && this.#own.needsReserve)
    );
  }

  takeEffects(): MenciusEffects {
    const { changed, displaced, laggards, toSelf } = this.#instances.takeChanges();
    if (displaced.length > 0) this.#isDisplaced = true;
    const { messages, messagesAfterPersist } = this.#outbox.take(this.#ownOrder, this.#done);
    const entries = this.#log.takeEntries(this.#instances, changed, this.#decided);
    const hardState = this.#takeState();
    if (hardState !== undefined || entries.length > 0 || messagesAfterPersist.length > 0)
      this.#log.begin({
        first: entries[0]?.index ?? Number.POSITIVE_INFINITY,
        reserved: hardState === undefined ? 0 : this.#own.takeReserve(),
        toSelf,
        startedAtMs: this.#nowMs,
      });
    // These messages need no new write, but must wait until all earlier writes are durable.
    else if (toSelf.length > 0 && !this.#log.leave(toSelf)) this.#stepOwn(toSelf);
    const committed = this.#log.takeCommitted(this.#decided);
    if (committed.length > 0) this.#instances.dropThrough(this.#log.handed);
    if (this.#log.handed === this.#configurations.boundary) this.#settle();
    const leadershipChanged = this.#hasLeadershipChanged();
    const { term, leader } = this.#liveness;
    this.#reportedRole = this.#role;
    this.#reportedTerm = term;
    this.#reportedLeader = leader;
    this.#hasLeaderDied = false;
    const proposalsLost = this.#isDisplaced || (this.#reportedAccepts && !this.accepts);
    this.#reportedAccepts = this.accepts;
    this.#isDisplaced = false;
    const configurationChanged = this.#configurationChanged;
    this.#configurationChanged = false;
    return {
      hardState,
      entries,
      messages,
      messagesAfterPersist,
      committed,
      readsReady: this.#takeReads(),
      snapshotsNeeded: laggards,
      leadershipChanged,
      configurationChanged,
      proposalsLost,
    };
  }

  #stepOwn(messages: readonly InstanceMessage[]): void {
    for (const message of messages) this.#instances.step(this.#options.id, message, this.#nowMs);
  }

  #takeState(): ReturnType<typeof encodeState> | undefined {
    const done = this.#done;
    const isDue =
      this.#isStateDirty ||
      this.#instances.promises.isChanged ||
      (this.isVoter && this.#own.needsReserve) ||
      done >= this.#notedDecided + NOTED_INSTANCES;
    if (!isDue) return undefined;
    this.#isStateDirty = false;
    this.#notedDecided = Math.max(done, this.#notedDecided);
    const { ranges, highestBallot, forgotten } = this.#instances.promises.take();
    return encodeState({
      reserved: this.#own.takeReserve(),
      wholeFrom: this.#log.wholeFrom,
      unconfirmedThrough: this.#log.unconfirmedThrough,
      decided: this.#notedDecided,
      changes: this.#changes,
      highestBallot,
      promises: ranges,
      forgotten,
    });
  }

  persisted(): void {
    const { reserved, toSelf } = this.#log.end();
    this.#own.reserved(reserved);
    this.#stepOwn(toSelf);
    this.#settle();
  }

  applied(index: number): void {
    invariant(
      index >= this.#applied && index <= this.#log.handed,
      'entries are applied that were not handed out',
    );
    this.#applied = index;
    this.#configurations.forget(index);
  }

  // Reads

  #takeReads(): readonly ReadReady[] {
    const ready = this.#reads.takeReady();
    const own = ready.find(({ id }) => id === OWN_READ);
    if (own === undefined) return ready;
    if (own.index >= 0) this.#memberChanges.confirmed();
    return ready.filter(({ id }) => id !== OWN_READ);
  }

  requestRead(id: number, nowMs: number): void {
    this.#advanceTime(nowMs);
    if (this.#instances.promises.areUnknown) {
      this.#reads.refuse(id);
      return;
    }
    this.#reads.request(id, this.#nowMs);
  }

  #respondToRead(
    reader: NodeId,
    nextInstance: number,
  ): { readonly index: number; readonly isRevoked: boolean } {
    const { order, promises } = this.#instances;
    const isTaken =
      this.#instances.isDecided(nextInstance) ||
      promises.highestPromised({ from: nextInstance, through: nextInstance, step: order.size }) >= 0;
    return { index: this.#highest, isRevoked: isTaken && order.members.includes(reader) };
  }

  // Members

  get isVoter(): boolean {
    return this.#instances.order.members.includes(this.#options.id);
  }

  get isMember(): boolean {
    const { learners } = this.#configurations.at(this.#decided);
    return this.isVoter || (this.#liveness.leader !== undefined && learners.includes(this.#options.id));
  }

  changeMembers(members: GroupMembers, nowMs: number): ChangeOutcome {
    const reason = this.#memberChanges.checkChange(members);
    if (reason !== undefined) return { accepted: false, reason };
    const outcome = this.propose(encodeConfiguration({ ...members, outgoing: [] }), nowMs);
    if (!outcome.accepted) return { accepted: false, reason: 'not-leader' };
    this.#memberChanges.changing = outcome.index;
    return outcome;
  }

  confirmMembers(nowMs: number): void {
    this.#advanceTime(nowMs);
    this.#memberChanges.confirm(this.#nowMs);
  }

  configurationAt(index: number): Configuration {
    return this.#configurations.at(index);
  }

  membersSince({ index }: LastEntry): KnownMembers | undefined {
    const configuration = this.#configurations.at(this.#decided);
    if (this.#decided < index || configuration.voters.length === 0) return undefined;
    // Members that were learned from another node hold only from a later index on.
    if (this.#configurations.beginningAt(this.#decided) > this.#decided) return undefined;
    return { index: this.#decided, configuration, changeEndsAt: this.#configurations.boundary };
  }

  foundMembers(known: KnownMembers, from: NodeId, nowMs: number): void {
    this.#advanceTime(nowMs);
    this.#resumeParticipation(known, known.changeEndsAt);
    // The others may be waiting for instances that this member does not know to be decided, and the member that reported the
    // membership may no longer own instances.
    this.#instances.heardDone(from, known.index);
    this.#stallDetector.requestMissing(from, this.#nowMs);
  }

  /**
   * Resumes participation now that the members are known. This member may have been a voter before it lost its state, so it keeps
   * its promises and accepted values.
   */
  #resumeParticipation(known: ConfigurationAt, boundary = 0): void {
    const { promises, order } = this.#instances;
    invariant(order.size === 0, 'members are reported to a member that knows its voters');
    this.#configurations.restore(known, boundary);
    this.#followChanges(known.index);
    // Earlier instances may have belonged to other members. All of them are decided.
    this.#own.taken(known.index);
    if (known.index > this.#decided && !promises.areUnknown)
      promises.bound(withForgotten(known.index, promises.highestBallot, promises.forgotten));
    this.#instances = this.#recoverInstances(promises);
    this.#isStateDirty = true;
    this.#configurationChanged = true;
  }

  transferLeadership(to: NodeId, nowMs: number): boolean {
    this.#advanceTime(nowMs);
    if (!this.#liveness.isLeader || !this.#liveness.mayLead(to)) return false;
    this.#liveness.appoint(to);
    this.#beat();
    return true;
  }

  setDiskHangs(hangs: boolean): void {
    this.#isDiskHanging = hangs;
  }

  setYieldsToOthers(yields: boolean): void {
    this.#yieldsToOthers = yields;
  }

  peerConnectionLost(peer: NodeId, nowMs: number): void {
    this.#advanceTime(nowMs);
    this.#liveness.connectionLost(peer);
    this.#hasLeaderDied ||= peer === this.#reportedLeader;
  }

  get nextElectionMs(): number {
    const isWaiting =
      this.#decided < this.#highest || !this.#reads.isIdle || this.#instances.pending.count > 0;
    return isWaiting ? this.#nowMs : this.#liveness.nextSilenceMs;
  }

  // Snapshots

  snapshotFinished(peer: NodeId, index: number | undefined): void {
    if (index !== undefined) this.#instances.heardDone(peer, index);
  }

  planRestore(index: number): RestorePlan {
    if (index <= this.#applied) return 'ignore';
    // Later entries must be kept, because accepting them was a promise.
    return this.#log.last >= index ? 'keep-log' : 'reset-log';
  }

  restore(index: number, _term: number, configuration: Configuration): void {
    if (index <= this.#applied) return;
    this.#applied = index;
    this.#log.restore(index);
    this.#isStateDirty = true;
    this.#configurationChanged = true;
    // A caller that waits for an entry in the snapshot would wait forever.
    this.#isDisplaced = true;
    const knowsMembers = this.#instances.order.size > 0;
    if (knowsMembers && index <= this.#decided) return;
    invariant(configuration.outgoing.length === 0, 'a snapshot is as of a change that has not ended');
    this.#decided = Math.max(this.#decided, index);
    if (!knowsMembers) {
      this.#resumeParticipation({ index, configuration });
      this.#settle();
      return;
    }
    this.#configurations.restore({ index, configuration });
    // Earlier instances may have belonged to other members, so this one must not announce them as skipped.
    this.#own.taken(index);
    const { members } = this.#instances.order;
    const voters = this.#configurations.votersAfter(index);
    if (voters.length !== members.length || voters.some((voter, rank) => voter !== members[rank]))
      this.#changeMembers(0);
    this.#instances.dropThrough(index);
    this.#settle();
  }

  // Status

  get #role(): Role {
    return this.#liveness.isLeader && this.isVoter ? 'leader' : 'follower';
  }

  #hasLeadershipChanged(): boolean {
    const { term, leader } = this.#liveness;
    return (
      this.#role !== this.#reportedRole ||
      term !== this.#reportedTerm ||
      leader !== this.#reportedLeader ||
      this.#hasLeaderDied ||
      this.accepts !== this.#reportedAccepts
    );
  }

  status(): LogStatus {
    const { id } = this.#options;
    const { term, leader } = this.#liveness;
    const configuration = this.#configurations.at(this.#decided);
    const { voters, outgoing, learners } = configuration;
    const relieved = this.#memberChanges.formerVoters;
    // Report no match indexes during a change, because a snapshot would not include the index at which the new members take over.
    const isChanging = outgoing.length + this.#configurations.at(this.#applied).outgoing.length > 0;
    const isKnown = this.#role !== 'leader' || this.#memberChanges.areKnown(this.#nowMs);
    const matchIndexes = new Map<NodeId, number>();
    const activePeers = new Set<NodeId>();
    for (const member of new Set([...voters, ...outgoing, ...learners])) {
      if (this.#liveness.isAlive(member)) activePeers.add(member);
      if (member === id || isChanging) continue;
      const done = this.#instances.getDoneIndex(member);
      const hasCaughtUp =
        done >= this.#decidedBeforeBeat ||
        (learners.includes(member) &&
          done >= Math.max(this.#memberChanges.learnersTarget, this.#configurations.latestIndex));
      matchIndexes.set(member, hasCaughtUp ? Math.max(done, this.#committable) : done);
    }
    return {
      role: this.#role,
      term,
      leader,
      commitIndex: this.#committable,
      appliedIndex: this.#applied,
      lastIndex: Math.max(this.#highest, this.#log.last),
      configuration: relieved === undefined ? configuration : { ...configuration, outgoing: relieved },
      configurationIndex: isKnown
        ? Math.max(this.#configurations.beginningAt(this.#decided), this.#memberChanges.changing)
        : Number.MAX_SAFE_INTEGER,
      matchIndexes,
      activePeers,
    };
  }
}

function computeOrderTag(members: readonly NodeId[]): number {
  let tag = 0;
  for (const character of members.join('\n'))
    tag = (tag * 31 + (character.codePointAt(0) ?? 0)) % 0x7fff_ffff;
  return tag;
}
