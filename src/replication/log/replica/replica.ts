/**
 * A replica: the log of one group on this node, for any protocol. It passes the effects of the core to the log, the peers and the
 * state machine. The subclasses define the meaning of entries (`DataReplica`, `MapReplica`), and the policy has all that depends
 * on the protocol (`../policy/replica-policy.ts`).
 *
 * Invariants:
 * - entries are applied in order, each once, and only while the state is `whole` (`replica-states.ts`);
 * - a read whose barrier has passed is answered before any entry is applied that was proposed after the read was registered, so
 *   that a client that pipelines a read and then a write never sees the write in the read;
 * - when leadership or term changes, or proposals have been displaced from the log, every request in flight is rejected
 *   (`refuse`). The route retries it with the same session and sequence number, and the session table ensures that it happens
 *   once.
 *
 * The simulator calls `checkInvariants` after each step.
 */

import { ByteReader } from '../../../base/encoding/bytes.js';
import { invariant } from '../../../base/errors.js';
import { MESSAGE, type MessageKind } from '../../../peers/frame.js';
import { isConfigurationPayload } from '../../../protocol/configuration-codec.js';
import type {
  ChangeOutcome,
  GroupMembers,
  LastEntry,
  LogCore,
  LogEntry,
  LogMessage,
  LogStatus,
  NodeId,
  OtherLog,
  OutgoingMessage,
} from '../../../protocol/log-core.js';
import type { LeaderFacts } from '../../../protocol/transfer-plan.js';
import type { GroupLog } from '../../../wal/types.js';
import type { Checkpointed } from '../../checkpointer.js';
import { HANG_ELECTION_TIMEOUTS } from '../../disk-watch.js';
import type { Driven } from '../../driver.js';
import type { GroupNote } from '../../group-note.js';
import type { Starvation } from '../../starvation.js';
import { DeferredTakeover } from '../leadership/deferred-takeover.js';
import { LeadershipTransfer } from '../leadership/leadership-transfer.js';
import type { MemberId } from '../leadership/member-ids.js';
import { MemberLag } from '../leadership/member-lag.js';
import { MemberLookup, type MemberLookupReplica } from '../leadership/member-lookup.js';
import { type SeenPromises, toLogNumber } from '../log-protocol.js';
import type { UnsettledImport } from '../migration/unsettled-import.js';
import type { ReplicaPolicy } from '../policy/replica-policy.js';
import { OutgoingSnapshots } from '../transfer/outgoing-snapshots.js';
import type { SnapshotTarget } from '../transfer/snapshot-download.js';
import { SnapshotReceiver } from '../transfer/snapshot-receiver.js';
import { buildCoreOptions } from './core-options.js';
import { DurableIndexTracker } from './durable-index-tracker.js';
import { HeldMessages } from './held-messages.js';
import { KeptLog } from './kept-log.js';
import { sendLogMessage } from './log-messages.js';
import { LogRetention } from './log-retention.js';
import { CatchUpTracker } from './reads/catch-up.js';
import { type Barrier, type LaterReads, PendingReads, type ReadServer } from './reads/pending-reads.js';
import type { ReplicaHost, ReplicaStart } from './replica-host.js';
import { noteWithoutMembership, ReplicaState, type StatefulReplica } from './state/replica-state.js';

const NO_DATA = Buffer.alloc(0);
/** The longest time for which entries are applied without a pause, because heartbeats, other groups and sockets have to wait. */
const APPLYING_MS_PER_ITERATION = 50;
/** Data that one sync makes durable, with the messages (votes, acknowledgements) that may be sent only afterwards. */
interface Unsynced {
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly messages: readonly OutgoingMessage[];
}

export abstract class Replica<Read>
  implements Driven, Checkpointed, StatefulReplica, MemberLookupReplica, ReadServer<Read>
{
  readonly group: number;
  readonly logNumber: number;
  /** The members in the cluster map, in order of preference for leading. `status` has the current ones. */
  members: readonly NodeId[];
  /** The member id that this node has in the group, or would have. */
  readonly member: MemberId;
  readonly host: ReplicaHost;
  readonly core: LogCore;
  readonly groupLog: GroupLog;
  readonly policy: ReplicaPolicy;
  readonly state: ReplicaState;
  readonly #durableIndexTracker: DurableIndexTracker;
  readonly #outgoing: OutgoingSnapshots;
  readonly #receiver: SnapshotReceiver;
  /** The votes and acknowledgements that this node has seen from the other members. */
  readonly seenPromises: SeenPromises;
  /** The part of the log that other members need. */
  readonly keptLog: KeptLog;
  readonly #retention: LogRetention;
  /** Waiting syncs, the oldest first. */
  readonly #unsynced: Unsynced[] = [];
  readonly #transfer: LeadershipTransfer;
  readonly lag: MemberLag;
  readonly #takeover: DeferredTakeover;
  /** Finds out who belongs to the group, when that was lost with the state. */
  readonly memberLookup: MemberLookup;
  readonly #heldMessages: HeldMessages;
  readonly #reads: PendingReads<Read>;
  readonly #catchUp: CatchUpTracker;
  /** When this member last told another to take over its leadership. */
  handedOverAtMs = Number.NEGATIVE_INFINITY;
  #isMember: boolean;
  /** Whether the group continues without this node, which is removing its data of the group. */
  #isRetired = false;
  /** The last entry that kept old segments of the node's log at the last checkpoint, or 0. */
  #staleIndex = 0;
  /** Whether the last loop iteration had no time for all reads that were ready. */
  #hasUnservedReads = false;
  /** Whether the state of the latest note needs applied entries. A repair may end before that note is durable. */
  #noteNeedsLog = false;
  #leading = false;
  #term = 0;
  #leader: NodeId | undefined;
  #failed = false;

  protected constructor(host: ReplicaHost, start: ReplicaStart) {
    this.host = host;
    this.group = start.group;
    this.members = start.members;
    this.member = host.memberIds.getMemberId(host.self);
    this.logNumber = toLogNumber(host.protocol, start.group);
    this.keptLog = new KeptLog(host);
    this.#retention = new LogRetention(host, this.logNumber, this.member);
    this.seenPromises = host.protocol.createSeenPromises();
    this.groupLog = host.log.group(this.logNumber);
    this.groupLog.findEvictableIndex = () => this.#findEvictableIndex();
    this.state = new ReplicaState(this, start);
    const options = buildCoreOptions(host, start, this.groupLog);
    this.lag = new MemberLag(this.member, host.timing.electionTimeoutMs);
    this.#takeover = new DeferredTakeover(
      host.env.clock,
      host.timing.heartbeatIntervalMs,
      () => this.#isApplying && this.appliedIndex < this.#settledIndex,
    );
    this.core = host.protocol.createCore({
      ...options,
      isLagging: (member) => this.lag.isLagging(member),
      keepsUp: () => this.#isApplying && !this.lag.isLagging(this.member),
      onTransfer: (reason, successor) => this.#transfer.noteBegun(reason, successor),
    });
    this.policy = host.protocol.createPolicy(this.core, start);
    this.core.setYieldsToOthers(start.stateMissing);
    if (start.spool !== undefined) this.policy.setRestoring(true);
    this.#durableIndexTracker = new DurableIndexTracker({
      log: host.log,
      baseIndex: this.groupLog.firstIndex() - 1,
      mayForget: options.mayForget && this.policy.toleratesLosses,
      hangMs: HANG_ELECTION_TIMEOUTS * host.timing.electionTimeoutMs,
    });
    this.#isMember = this.core.isMember;
    this.#heldMessages = new HeldMessages({
      log: host.log,
      protocol: host.protocol,
      step: (from, message) => this.#take(from, message),
    });
    this.#reads = new PendingReads(host.env.clock, this);
    this.memberLookup = new MemberLookup(this);
    this.#catchUp = new CatchUpTracker(host.env.clock);
    const { core, policy, state, logNumber, groupLog } = this;
    this.#transfer = new LeadershipTransfer({
      host,
      core,
      policy,
      lag: this.lag,
      isReserve: options.isReserve,
      isSendingTo: (node) => this.#outgoing.isSendingTo(node),
      wake: () => this.markDirty(),
    });
    const shared = { logNumber, host, core, policy, state, wake: () => this.markDirty() };
    this.#outgoing = new OutgoingSnapshots({
      ...shared,
      groupLog,
      isReserve: options.isReserve,
      // A primary's own sync is enough. It may not apply that entry yet, while it waits for the receivers as its majority.
      isSettled: (index) =>
        this.#durableIndexTracker.reaches(index) ||
        (core.primary !== undefined &&
          this.#durableIndexTracker.isSyncedHere(index, core.primary.storedIndex(0))),
      isSettledOnlyWith: (node, index) => this.#isSettledOnlyWith(node, index),
      isComplete: () => this.isComplete,
      isWithheld: () => this.isStateWithheld,
      hasAllDataFor: (node) => this.hasAllDataFor(node),
      encodeMetadata: () => this.encodeMetadata(),
      moveOn: () => this.moveOn(),
      onComplete: () => this.#durableIndexTracker.resetTimeout(),
    });
    this.#receiver = new SnapshotReceiver({
      ...shared,
      findTarget: () => this.snapshotTarget,
      hasPromised: () => this.hasPromised,
      isSynced: () => this.#unsynced.length === 0 && this.#term === core.status().term,
      replaceState: (metadata) => this.replaceState(metadata),
      listOtherMembers: (configuration) => this.otherMembers(configuration),
      listMapMembers: () => this.members,
    });
  }

  /** Returns the index up to which entries have been applied here and have reached all members that keep up. */
  #findEvictableIndex(): number {
    if (this.#failed) return this.groupLog.lastIndex();
    let index = this.appliedIndex;
    if (!this.#leading) return index;
    const { matchIndexes, activePeers } = this.core.status();
    for (const member of activePeers) index = Math.min(index, matchIndexes.get(member) ?? index);
    return index;
  }

  /** Index up to which the state is durable in the engines. */
  get checkpointIndex(): number {
    return this.state.checkpointIndex;
  }

  /** Whether the state is being replaced, or was when the node stopped. Nothing can be read or applied in the meantime. */
  get stateMissing(): boolean {
    return !this.state.rules.mayServe;
  }

  get hasOldState(): boolean {
    return this.state.current.name === 'old' && !this.#failed;
  }

  /** Whether there are records of an earlier state, or of the one that is arriving, while the state is missing. */
  get hasFormerRecords(): boolean {
    return this.state.hasFormerRecords && !this.#failed;
  }

  /**
   * Whether this node belongs to the group, as far as it knows. Otherwise it has no relevant state, and learns of leaders from
   * other nodes.
   */
  get isMember(): boolean {
    return this.#isMember;
  }

  get appliedIndex(): number {
    return this.state.appliedIndex;
  }

  get leading(): boolean {
    return this.#leading;
  }

  get leader(): NodeId | undefined {
    return this.#leader;
  }

  /** Whether this member proposes requests. */
  get accepts(): boolean {
    return !this.#failed && this.policy.accepts(this.#leading);
  }

  /** Whether all members propose requests, and not only the leader. */
  get acceptsAlways(): boolean {
    return !this.#failed && this.policy.accepts(false);
  }

  get term(): number {
    return this.#term;
  }

  /** Whether this member's vote counts in the current configuration. */
  get isVoter(): boolean {
    return this.core.isVoter;
  }

  /**
   * Describes the data that this member lacks, which reduces its group's fault tolerance (`readiness-reason.ts`). Undefined if it lacks
   * none.
   */
  get shortfall(): string | undefined {
    if (this.stateMissing) return this.#receiver.waitReason ?? 'waits for all keys';
    return this.#catchUp.isCaughtUp
      ? undefined
      : (this.#receiver.waitReason ?? 'waits for the latest writes');
  }

  /** Says what an operator can do about the shortfall. */
  get advice(): string | undefined {
    const { keptCopy } = this.#receiver;
    return keptCopy?.isLossAccepted === false ? keptCopy.advice : undefined;
  }

  /** Whether this member has neither a state nor records of an earlier one, and receives none now. */
  get hasNoRecords(): boolean {
    return this.state.current.name === 'missing' && !this.state.hasFormerRecords;
  }

  /** Whether this member stays behind with a whole state, because it cannot set that aside (`set-aside/last-copy.ts`). */
  get keepsLastCopy(): boolean {
    return this.#receiver.keptCopy !== undefined && this.state.rules.checkpoint === 'whole';
  }

  get failed(): boolean {
    return this.#failed;
  }

  status(): LogStatus {
    return this.core.status();
  }

  /** Runs heartbeats and elections, the only frequent duties on an idle node. */
  beat(nowMs: number): void {
    if (this.#failed) return;
    this.guard(() => this.core.tick(nowMs));
    if (this.core.hasEffects()) this.markDirty();
  }

  tick(nowMs: number): void {
    if (this.#failed) return;
    this.guard(() => {
      this.#receiver.followContradiction();
      this.state.followPrimary();
      this.#informCore();
      this.#measureLag(nowMs);
      this.core.tick(nowMs);
      this.#receiver.advance();
      this.#outgoing.tick(nowMs);
      if (this.#hasServingLeader) this.memberLookup.noteLeader(nowMs);
      this.#keepUp(nowMs);
      if (this.#staleIndex > 0) this.#outgrowStaleEntries();
      if (this.#leading) this.#tickLeader(nowMs);
      else if (this.#needsStateFromPeer) this.#seekState(nowMs);
    });
    if (this.core.hasEffects()) this.markDirty();
  }

  #informCore(): void {
    this.core.setDiskHangs(this.host.disk.hangs);
    this.core.setYieldsToOthers(this.#yieldsToOthers);
    this.#reportReflected();
  }

  #measureLag(nowMs: number): void {
    const { commitIndex } = this.core.status();
    if (this.#leading && this.#isHeldByReads) this.lag.excuse(Number.POSITIVE_INFINITY);
    this.lag.tick(nowMs, commitIndex, this.#isApplying ? this.appliedIndex : commitIndex);
  }

  get #hasServingLeader(): boolean {
    return this.#leader !== undefined && !(this.#leading && this.stateMissing);
  }

  get #needsStateFromPeer(): boolean {
    return this.stateMissing && !this.state.isDropping && this.state.spool === undefined;
  }

  #tickLeader(nowMs: number): void {
    if (!this.stateMissing) this.#settle(nowMs);
    this.#transfer.consider(this.#describeLeader(nowMs), nowMs);
    if (!this.stateMissing) this.lead(nowMs);
  }

  #describeLeader(nowMs: number): LeaderFacts {
    if (this.stateMissing) return { isStateMissing: this.#needsStateFromPeer };
    const { self, diskSpace, memberIds } = this.host;
    const preferred = this.policy.prefersFirstMember ? (this.members[0] ?? self) : self;
    return {
      isDiskFull: !diskSpace.hasFreeSpace(self),
      isFarBehind: this.lag.isFarBehind,
      starvation: this.starvation,
      isServingLongReads: this.#isHeldByReads,
      preferred: preferred === self ? undefined : memberIds.getMemberId(preferred),
      uncommittedBytes: this.core.uncommittedBytes,
      ...this.describeMissingData(nowMs),
    };
  }

  /** Describes the data that this leader lacks although it has its state. */
  protected describeMissingData(_nowMs: number): LeaderFacts {
    return {};
  }

  /** It is undefined in a log whose members send no reports, since its lead would return to a preferred member that starves. */
  protected get starvation(): Starvation | undefined {
    return undefined;
  }

  get #isHeldByReads(): boolean {
    return this.#hasUnservedReads || this.isServingLongReads;
  }

  /** Whether reads that are past their barrier make progress, and the next entry has to wait for them. */
  protected get isServingLongReads(): boolean {
    return false;
  }

  /** Records that reads have been served since this time. */
  protected noteReading(sinceMs: number): void {
    if (this.#leading) this.lag.excuse(this.host.env.clock.monotonicMs() - sinceMs);
  }

  /** A protocol that keeps its last entries would keep their segments for as long as the group is quiet. Empty entries replace them. */
  #outgrowStaleEntries(): void {
    if (this.policy.compactableIndex >= this.#staleIndex) this.#staleIndex = 0;
    else if (this.accepts && this.appliedIndex === this.groupLog.lastIndex()) this.moveOn();
  }

  get #yieldsToOthers(): boolean {
    const { mayLead } = this.state.rules;
    const isLeaderless = this.#leader === undefined && !this.policy.keepsProposals;
    return !(mayLead === 'if leaderless' ? isLeaderless : mayLead) || this.isStalled;
  }

  /** A member that waits for its state or for imported slots does not count as lagging, because other rules say when it leads. */
  get #isApplying(): boolean {
    return this.state.rules.mayApply && !this.isStalled;
  }

  /** An import after this index waits for a leader's own entry, which a log replica of a `primary` log never appends. */
  get #settledIndex(): number {
    const { commitIndex } = this.core.status();
    return Math.min(commitIndex, this.core.primary?.settledIndex ?? commitIndex);
  }

  /** Whether the log has been waiting for data that is not in its entries. */
  get isStalled(): boolean {
    return false;
  }

  /** Checks whether this member is up to date. */
  #keepUp(nowMs: number): void {
    if (this.stateMissing) this.#catchUp.begin();
    else if (this.#leader === undefined) this.#catchUp.missLeader();
    else if (this.#catchUp.isDue(this.appliedIndex))
      this.core.requestRead(this.#reads.addBarrier(this.#catchUp.noteRequested(this.appliedIndex)), nowMs);
  }

  get isIdle(): boolean {
    return !this.stateMissing && !this.applyBacklog && this.#reads.isNoneWaiting;
  }

  /** The time at which this member campaigns unless it hears from a leader first, or at which other periodic work is due. */
  get nextDueMs(): number {
    return this.#failed ? Number.POSITIVE_INFINITY : this.core.nextElectionMs;
  }

  /**
   * Starts a change to these members, on the leader. The group completes it by itself, and `status` shows the progress. A new
   * voter should first be added as a learner, and made a voter when it has caught up. `ReplicaHost.memberIds` has the ids of
   * members.
   */
  changeMembers(change: GroupMembers): ChangeOutcome {
    if (this.#failed) return { accepted: false, reason: 'not-leader' };
    let outcome: ChangeOutcome = { accepted: false, reason: 'not-leader' };
    this.guard(() => {
      outcome = this.core.changeMembers(change, this.host.env.clock.monotonicMs());
    });
    this.markDirty();
    return outcome;
  }

  /** Has the core confirm who the members are, because they are about to change or have changed. */
  confirmMembers(): void {
    if (this.#failed) return;
    this.guard(() => {
      if (this.policy.confirmMembers(this.host.env.clock.monotonicMs())) this.markDirty();
    });
  }

  /** Hands leadership over to a member with all entries, because this node is leaving. */
  handOver(nowMs: number): void {
    if (this.#failed || !this.#leading) return;
    this.#transfer.consider({ isStopping: true }, nowMs);
  }

  /** Makes a node the next primary, as ordered by an operator. Returns false when that is not possible yet. */
  appoint(node: NodeId): boolean {
    if (this.#failed) return false;
    let isAppointed = false;
    this.guard(() => {
      const nowMs = this.host.env.clock.monotonicMs();
      if (node === this.host.self) this.#resumeState();
      const member = this.host.memberIds.getMemberId(node);
      isAppointed = this.policy.revocable?.appoint(member, nowMs) === true;
      if (isAppointed && member !== this.member) this.#transfer.noteBegun('operator', member);
    });
    this.markDirty();
    return isAppointed;
  }

  #resumeState(): void {
    this.state.cancelSnapshot();
    this.state.endDivergence();
  }

  /** Whether leadership passes to another member when this node stops. */
  get mayHandOver(): boolean {
    return this.members.length > 1 && this.policy.handsOverOnStop;
  }

  /** The part of the state that is not in its metadata (`encodeMetadata`). Undefined if the metadata is the whole state. */
  protected get snapshotTarget(): SnapshotTarget | undefined {
    return undefined;
  }

  /** Called before the state is dropped or replaced. */
  onStateDiscarded(): void {}

  /** Called before the log is given up, or cut from `cutIndex` on. */
  reportDiscardedWrites(_cutIndex?: number): void {}

  /** Whether the log has acknowledged writes that the leader lacks, and that must be set aside (`set-aside/last-copy.ts`). */
  get hasLastWrites(): boolean {
    return false;
  }

  /**
   * Returns the other nodes with data that belong to the group in this configuration. Default: the current configuration, as far
   * as this node knows.
   */
  otherMembers(configuration = this.core.status().configuration): NodeId[] {
    const { voters, outgoing, learners } = configuration;
    const { memberIds } = this.host;
    const others: NodeId[] = [];
    for (const member of [...voters, ...outgoing, ...learners]) {
      if (member === this.member || memberIds.isLogMember(member)) continue;
      const node = memberIds.getNodeId(member);
      if (node !== undefined && !others.includes(node)) others.push(node);
    }
    return others;
  }

  receive(from: NodeId, body: Buffer): void {
    if (this.#failed) return;
    if (!this.state.isRecorded()) return;
    // Unreadable bytes are an error of the link, not of the replica.
    const message = this.host.protocol.decode(new ByteReader(body));
    this.seenPromises.note(this.host.memberIds.getMemberId(from), message);
    if (!this.#heldMessages.takes(from, message, body.length)) this.#take(from, message);
  }

  #take(from: NodeId, message: LogMessage): void {
    if (!this.#failed) this.guard(() => this.step(this.host.memberIds.getMemberId(from), message));
  }

  /** Whether the state is complete, apart from what `stateMissing` says. Only then should others hand leadership over to this member. */
  protected get isComplete(): boolean {
    return true;
  }

  /** Whether a part of the state has yet to catch up with entries that count as applied. */
  protected get needsAppliedEntries(): boolean {
    return false;
  }

  /** Whether no other member has more of the state. */
  protected get hasNoBetterSource(): boolean {
    return this.isComplete;
  }

  /** Returns whether the node can replace its state with this one without losing data that is missing here. */
  hasAllDataFor(_node: NodeId): boolean {
    return true;
  }

  protected step(from: MemberId, message: LogMessage): void {
    // A replica without its state could lead but answer nothing, and a leader receives no snapshot.
    // An appointed primary has already resigned, so its successor must take over if it has a copy.
    if (this.host.protocol.handsOver(message)) {
      this.#transfer.noteRequest(from);
      if (this.state.rules.hasCopy && !this.policy.handsOverOnStop) this.#resumeState();
      else if (!this.state.rules.mayApply || !this.hasNoBetterSource) return;
      else if (this.policy.handsOverOnStop && this.#takeover.holds(() => this.step(from, message))) return;
    }
    // The leader considers a learner that acknowledges all entries to have caught up, which is wrong without the state. The
    // learner must not vote either: it may have belonged to the group before, and its earlier acknowledgements are forgotten
    // until the state arrives.
    if (
      this.stateMissing &&
      this.policy.hasForgotten(this.hasPromised) &&
      !this.host.protocol.isHeartbeat(message)
    )
      return;
    this.#protectLastWrites();
    this.#reportReflected();
    this.core.step(from, message, this.host.env.clock.monotonicMs());
    this.#receiver.followContradiction();
    // A heartbeat usually changes nothing, and its response can wait.
    if (this.core.hasEffects()) this.markDirty();
  }

  /** The end of the log, which other members ask for after a power failure. */
  get logEnd(): LastEntry {
    const index = this.groupLog.lastIndex();
    return { term: this.getTerm(index), index };
  }

  /**
   * False while the member waits for its first state to arrive and become durable, or for the first one since it left the group.
   * Until then it neither votes nor acknowledges entries.
   */
  get hasPromised(): boolean {
    return this.state.rules.mayApply || this.groupLog.lastIndex() > 0;
  }

  /** Whether a power failure may lose acknowledged entries. */
  get mayForget(): boolean {
    return this.#durableIndexTracker.mayForget;
  }

  /** Whether this node may lack entries of this group that it has acknowledged. */
  get mayLackEntries(): boolean {
    return this.policy.losses.mayLackEntries;
  }

  /** Called when another member has reported the end of its log. */
  heardOfLog(node: NodeId, log: OtherLog): void {
    const member = this.host.memberIds.getMemberId(node);
    if (!this.#failed) this.policy.losses.heardOfLog(member, log, this.host.env.clock.monotonicMs());
  }

  #isSettledOnlyWith(node: NodeId, index: number): boolean {
    const { memberIds, env } = this.host;
    const receiver = memberIds.getMemberId(node);
    const isReceiving = (member: MemberId): boolean => {
      const peer = memberIds.getNodeId(member);
      return peer !== undefined && this.#outgoing.isSendingTo(peer);
    };
    return (
      !this.policy.mayDiverge &&
      this.#durableIndexTracker.reachesOnlyWith(receiver, index, this, isReceiving, env.clock.monotonicMs())
    );
  }

  #settle(nowMs: number): void {
    if (!this.#durableIndexTracker.isDue(this.appliedIndex)) return;
    const outcome = this.core.propose(NO_DATA, nowMs);
    if (outcome.accepted) this.#durableIndexTracker.proposed(outcome.index, nowMs);
  }

  peerDead(node: NodeId): void {
    if (this.#failed) return;
    this.lag.noteDeath(this.host.memberIds.getMemberId(node));
    this.guard(() =>
      this.core.peerConnectionLost(this.host.memberIds.getMemberId(node), this.host.env.clock.monotonicMs()),
    );
    this.markDirty();
  }

  #reportReflected(): void {
    this.policy.revocable?.setReflectedIndex(
      this.state.rules.checkpoint === 'whole' ? this.reflectedIndex : 0,
    );
  }

  /** The primary must not cut entries that are to be set aside. As committed ones they make it send a snapshot instead. */
  #protectLastWrites(): void {
    const { revocable } = this.policy;
    if (revocable === undefined) return;
    const { checkpoint, snapshot } = this.state.rules;
    if (checkpoint === 'whole' && snapshot !== 'decided' && this.hasLastWrites)
      revocable.setReflectedIndex(this.groupLog.lastIndex());
  }

  /** Handles a message of one of the `SNAPSHOT_KINDS`. */
  receiveSnapshot(from: NodeId, kind: MessageKind, body: Buffer): void {
    if (this.#failed) return;
    this.guard(() => {
      if (kind === MESSAGE.snapshot) this.#receiver.receive(from, body);
      else if (kind === MESSAGE.logReply) this.#receiver.receiveEntries(from, body);
      else if (kind === MESSAGE.snapshotAcknowledgement) this.#outgoing.acknowledged(from, body);
      else if (this.#leading) this.#outgoing.requested(from, body, this.#term);
    });
  }

  /** Asks the leader for its state, because this one is missing or cannot follow the log. */
  requestSnapshot(nowMs: number): void {
    if (this.#leader !== undefined && !this.#leading) this.#receiver.request(this.#leader, nowMs);
  }

  /** Whether a member waits for the state, and gets it only when this leader has applied more entries. */
  get isStateAwaited(): boolean {
    return this.#leading && this.#outgoing.admission.isTooOld;
  }

  get unsettledImport(): UnsettledImport {
    return this.#outgoing.admission.unsettledImport;
  }

  /** Adds an entry without an effect. */
  protected moveOn(): void {}

  /** Removes this node's data of a group that has been dissolved or has other members now. `onDone` is called when only the log is left. */
  retire(onDone: () => void): void {
    if (this.#isRetired || this.#failed) return;
    this.#isRetired = true;
    this.guard(() => {
      this.#outgoing.abandon();
      this.#receiver.retire();
      this.refusePending();
      this.onStateDiscarded();
      this.resetState();
      this.leave();
    });
    this.#failed = true;
    this.refuseReads();
    this.host.checkpointer.request(onDone);
  }

  /** Rejects the reads of a replica that has stopped, so that their routes ask another one. */
  protected refuseReads(): void {
    this.#reads.refuseAll();
  }

  note(): GroupNote {
    const metadata = this.encodeMetadata(true);
    this.#noteNeedsLog = this.needsAppliedEntries;
    return this.#isRetired ? noteWithoutMembership(metadata) : this.state.note(metadata);
  }

  checkpointed(note: GroupNote, readBackIndex = 0): number {
    const previousCheckpointIndex = this.checkpointIndex;
    if (!this.state.checkpointed(note)) return 0;
    invariant(this.checkpointIndex <= this.appliedIndex, 'a checkpoint reflects only applied entries');
    this.#durableIndexTracker.reaches(this.checkpointIndex);
    const { host, logNumber, checkpointIndex } = this;
    const isComplete = this.isComplete && !this.#noteNeedsLog;
    const staleIndex = Math.min(checkpointIndex, host.log.findLastStale(logNumber));
    this.#staleIndex = staleIndex;
    const status = this.core.status();
    const others = this.#retention.listOthers(status);
    return Math.min(
      this.#retention.checkpointed({
        status,
        checkpointIndex,
        previousCheckpointIndex,
        staleIndex,
        readBackIndex,
        isComplete,
      }),
      this.policy.revocable?.keepUnreplicated({ host, logNumber, others, checkpointIndex }) ??
        checkpointIndex,
      this.#outgoing.compactableIndex,
      Math.max(previousCheckpointIndex, this.#findLaggingIndex()),
      this.#durableIndexTracker.index,
      this.policy.compactableIndex,
      this.keptLog.compactableIndex(this.members, status.configuration),
    );
  }

  /**
   * On a low disk checkpoints follow each other closely and retain nothing. The leader then waits one more for its slowest follower, which
   * may have no space for a snapshot.
   */
  #findLaggingIndex(): number {
    if (!this.#leading || !this.host.diskSpace.isLowHere) return Number.POSITIVE_INFINITY;
    const { matchIndexes, activePeers } = this.core.status();
    return Math.min(
      ...[...activePeers].map((member) => matchIndexes.get(member) ?? Number.POSITIVE_INFINITY),
    );
  }

  gather(nowMs: number): void {
    if (this.#failed) return;
    this.guard(() => this.proposeBuffered(nowMs));
  }

  collect(awaiting: Driven[]): void {
    if (!this.#failed && this.core.hasEffects()) this.guard(() => this.#execute(awaiting));
  }

  readonly #handsOver = ({ message }: OutgoingMessage): boolean => this.host.protocol.handsOver(message);

  /** Executes the effects of the core (see `LogEffects`), except those that must wait for the sync. */
  #execute(awaiting: Driven[]): void {
    const effects = this.core.takeEffects();
    for (const outgoing of effects.messages) sendLogMessage(this.host, this.logNumber, outgoing);
    const { entries, hardState, messagesAfterPersist } = effects;
    if (
      this.#leading &&
      (effects.messages.some(this.#handsOver) || messagesAfterPersist.some(this.#handsOver))
    )
      this.handedOverAtMs = this.host.env.clock.monotonicMs();
    if (hardState !== undefined) this.host.log.saveHardState(this.logNumber, hardState);
    if (entries.length > 0) {
      // After a restart, entries since the last checkpoint do not count as committed, and are replaced without a contradiction.
      if (entries[0]!.index <= this.groupLog.lastIndex()) this.reportDiscardedWrites(entries[0]!.index);
      this.host.log.append(this.logNumber, entries);
      this.#durableIndexTracker.appended(entries);
      this.state.incoming?.download?.noteAppend(entries[0]!.index);
    }
    if (hardState !== undefined || entries.length > 0 || messagesAfterPersist.length > 0) {
      const last = entries[entries.length - 1];
      this.#unsynced.push({
        lastIndex: last?.index ?? 0,
        lastTerm: last?.term ?? 0,
        messages: messagesAfterPersist,
      });
      awaiting.push(this);
    }
    const wasMember = this.#isMember;
    if (effects.configurationChanged || effects.leadershipChanged) this.#isMember = this.core.isMember;
    if (effects.proposalsLost === true) this.refusePending();
    // Only members are trusted to know their leader.
    if (effects.leadershipChanged || this.#isMember !== wasMember) this.#noteLeadership();
    for (const { id, index } of effects.readsReady) this.#reads.settle(id, index);
    // The next primary may lack the entries that these reads wait for, and its log need never grow that long.
    if (effects.leadershipChanged && this.policy.mayDiverge) this.#reads.refuseAfter(this.appliedIndex);
    if (effects.committed.length > 0) this.state.committed.add(effects.committed, this.appliedIndex);
    for (const member of effects.snapshotsNeeded) this.#outgoing.needed(member, this.#term);
    // A long backlog of committed entries is applied in portions.
    if (this.core.hasEffects()) this.markDirty();
  }

  applyCommitted(): void {
    if (this.#failed) return;
    const { state } = this;
    const appliedBefore = state.appliedIndex;
    const { clock } = this.host.env;
    const beganMs = clock.monotonicMs();
    let isInTime = true;
    this.guard(() => {
      this.#receiver.advance();
      const isApplying = (): boolean => state.rules.mayApply || this.#receiver.isApplyingLog;
      while (isInTime && this.#serveReads() && isApplying() && this.host.checkpointer.mayApplyNext()) {
        const entry = state.committed.next;
        if (entry !== undefined && state.rules.mayApply && this.#replacesReflected(entry)) state.discard();
        if (entry === undefined || !isApplying() || !this.mayApply(entry)) break;
        state.committed.take();
        if (entry.index <= state.appliedIndex) continue;
        invariant(
          entry.index === state.appliedIndex + 1,
          `entry ${entry.index} follows applied ${state.appliedIndex}`,
        );
        // The core itself handles changes of members.
        if (!isConfigurationPayload(entry.payload)) this.applyEntry(entry);
        state.appliedIndex = entry.index;
        this.#durableIndexTracker.applied(entry);
        isInTime = clock.monotonicMs() - beganMs < APPLYING_MS_PER_ITERATION;
      }
      if ((isApplying() && state.committed.refill(state.appliedIndex)) || !isInTime) this.markDirty();
      if (state.appliedIndex > appliedBefore) {
        this.core.applied(state.appliedIndex);
        // A handover may have waited for these entries.
        if (this.#leading && this.core.hasEffects()) this.markDirty();
      }
      this.#takeover.resume();
    });
  }

  /**
   * Returns whether the state reflects another entry at this index. The slots of a snapshot may be ahead of its base, with entries
   * of the sender's term that a later primary lacks. A member that had to lead without them has no better state to turn to.
   * From level 3 on a snapshot brings these entries along, so the core notices the contradiction first.
   */
  #replacesReflected({ index, term }: LogEntry): boolean {
    const { appliedIndex } = this;
    if (!this.policy.mayDiverge || index <= appliedIndex || index > this.reflectedIndex) return false;
    return term !== this.getTerm(appliedIndex) && !(this.#leading && term === this.#term);
  }

  /** The last entry that a part of the state reflects although it has not been applied, or a lower index. */
  protected get reflectedIndex(): number {
    return 0;
  }

  #serveReads(): boolean {
    this.#hasUnservedReads = false;
    if (this.#reads.isNoneReady || !this.state.rules.mayApply) return true;
    const beganMs = this.host.env.clock.monotonicMs();
    const areServed = this.#reads.serve(this.appliedIndex);
    this.noteReading(beganMs);
    this.#hasUnservedReads = !areServed;
    if (!areServed) this.markDirty();
    return areServed;
  }

  /** Whether reads or barriers know their read index, and wait only for entries to be applied. */
  protected get hasReadyReads(): boolean {
    return !this.#reads.isNoneReady;
  }

  /** Whether committed entries wait to be applied. */
  get applyBacklog(): boolean {
    return this.state.hasBacklog;
  }

  /** Whether the term and all entries are durable. */
  get isSynced(): boolean {
    return this.#unsynced.length === 0 && !this.core.hasEffects();
  }

  synced(): void {
    const unsynced = this.#unsynced.shift();
    invariant(unsynced !== undefined, 'a sync of the log was waited for');
    if (this.#failed) return;
    const { lastIndex, lastTerm, messages } = unsynced;
    this.guard(() => this.core.persisted(lastIndex, lastTerm));
    if (this.#failed) return;
    for (const outgoing of messages) sendLogMessage(this.host, this.logNumber, outgoing);
  }

  /** Answers `reads` (through `serveRead`) once no other leader can have committed a newer entry, or rejects them (`refuseRead`). */
  protected registerReads(reads: Read[], senders: readonly NodeId[], nowMs: number): void {
    this.core.requestRead(this.#reads.add(reads, senders), nowMs);
  }

  /** Answers a forwarded read (through `serveRead`) once the entry at its read index is applied. */
  protected registerConfirmed(read: Read, sender: NodeId, index: number): void {
    this.#reads.addConfirmed(read, sender, index);
  }

  /** Informs the barrier once this replica has applied everything that was acknowledged before this call. */
  awaitUpToDate(barrier: Barrier): void {
    if (this.#failed) {
      barrier.refused();
      return;
    }
    this.core.requestRead(this.#reads.addBarrier(barrier), this.host.env.clock.monotonicMs());
    this.markDirty();
  }

  /** Proposes the commands that were collected in this loop iteration, and registers its reads. */
  protected abstract proposeBuffered(nowMs: number): void;
  protected abstract applyEntry(entry: LogEntry): void;
  /** Returns false if the entry, and with it the rest of the log, cannot be applied yet. */
  protected mayApply(_entry: LogEntry): boolean {
    return true;
  }
  abstract serveRead(read: Read, later: LaterReads<Read>): void;
  abstract refuseRead(read: Read): void;
  /** Rejects every request that waits for an entry. */
  protected abstract refusePending(): void;
  /** Called when the node leaves the group. It may later have another replica of it. */
  protected leave(): void {}
  /** Called when this node starts to lead, with a log that ends at this index. */
  protected beginLeading(_lastIndex: number): void {}
  /** Regular duties of a leader besides those of the protocol. */
  protected abstract lead(nowMs: number): void;
  /** Encodes the state apart from keys and values, for notes and snapshots. */
  abstract encodeMetadata(isCheckpoint?: boolean): Buffer;
  /**
   * Replaces the state's metadata with that of another replica. Keeps the records of slots that both have, because they may be
   * the same.
   */
  abstract replaceState(metadata: Buffer): void;
  /** Drops the whole state. */
  protected resetState(): void {}
  /** Whether the state must not be sent to other members right now. */
  get isStateWithheld(): boolean {
    return false;
  }

  /** Has the driver run this replica in its next loop iteration. */
  markDirty(): void {
    this.host.driver.markDirty(this);
  }

  /** Runs `work`. A broken invariant or an undecodable entry stops this replica, so that it cannot damage the data. */
  guard(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#failed = true;
      this.refusePending();
      this.host.onFatal(this.logNumber, error);
    }
  }

  /** Throws if an invariant is broken now, or was since the last call. It must be called between two loop iterations. */
  checkInvariants(): void {
    const isSameState = this.state.checkInvariants();
    this.#reads.checkInvariants(this.appliedIndex, isSameState && this.state.rules.mayApply);
    if (this.core.hasEffects()) return;
    const { role, commitIndex } = this.core.status();
    invariant(this.#leading === (role === 'leader'), 'a replica notices each change of its role');
    invariant(
      !this.state.rules.mayApply || this.appliedIndex <= commitIndex,
      'only committed entries are applied',
    );
  }

  /** Returns the term of an entry in the local log, or 0 if it is unknown. */
  getTerm(index: number): number {
    return Math.max(0, this.groupLog.term(index));
  }

  /** Requests the missing state from the leader. */
  #seekState(nowMs: number): void {
    this.requestSnapshot(nowMs);
    // A leader has no newer state to send if it cannot commit without this member, which must then learn that it votes.
    const awaitsSnapshot = this.state.rules.snapshot !== 'none' || !this.memberLookup.hasLostMembers;
    if (this.#leader !== undefined && awaitsSnapshot) this.memberLookup.postpone();
    else this.memberLookup.tick(nowMs);
  }

  #noteLeadership(): void {
    const { role, term, leader, configuration } = this.core.status();
    const leading = role === 'leader';
    const hasLeadershipEnded = this.#leading && (!leading || term !== this.#term);
    // In Mencius followers send snapshots too, and a member ignores those of an earlier term.
    if (hasLeadershipEnded || term !== this.#term) this.#outgoing.abandon();
    if (hasLeadershipEnded && !this.policy.keepsProposals) this.refusePending();
    if (hasLeadershipEnded) this.starvation?.noteLostLead();
    if (this.#leading && !leading)
      this.host.onStepDown?.(this.logNumber, this.#term, this.#transfer.endLeadership(this.#term));
    if (leading && (!this.#leading || term !== this.#term)) {
      if (configuration.voters.some((member) => this.lag.declinesLead(member)))
        this.starvation?.noteTakeover(this.host.env.clock.monotonicMs());
      const lastIndex = this.groupLog.lastIndex();
      this.#durableIndexTracker.beginLeading(lastIndex);
      this.#outgoing.admission.beginLeading(lastIndex);
      this.beginLeading(lastIndex);
    }
    this.#leading = leading;
    this.#term = term;
    this.#leader = leader === undefined ? undefined : this.host.memberIds.getNodeId(leader);
    this.host.onLeadership(this.logNumber, this.#leader, term);
  }
}
