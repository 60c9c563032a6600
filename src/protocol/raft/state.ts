/**
 * The state that the parts of the core share (Raft figure 2), and the few changes of it that have invariants.
 *
 * Invariants, asserted here because every part goes through here:
 * - the term and the commit index never go back; a vote is given once per term;
 * - no committed entry is ever truncated or replaced;
 * - one leader per term, as far as this node sees;
 * - applied <= handed out <= commit <= last index, and handed out <= durable here: a state on disk is never ahead of its log.
 */
import { invariant } from '../../base/errors.js';
import { areConfigurationsEqual, encodeConfiguration } from '../configuration-codec.js';
import { IDLE_FACTOR } from '../heartbeat-schedule.js';
import type { Configuration, ConfigurationAt, LogEntry, NodeId, Role } from '../log-core.js';
import type { LogCoreOptions } from '../log-core-options.js';
import { AdaptiveTimeout } from './adaptive-timeout.js';
import { ConfigurationHistory, isJoint, listAllMembers } from './configuration.js';
import { RaftLogView } from './log-view.js';
import { RaftOutbox } from './outbox.js';
import { PowerLossRecovery } from './power-loss-recovery.js';
import { Progress } from './progress.js';
import { VoterSet } from './quorum.js';
import { UncommittedBytes } from './uncommitted.js';

/** After the leader's connection broke, followers campaign within this span, at different times, so that one is first. */
const FAST_ELECTION_MIN_MS = 5;
const FAST_ELECTION_SPAN_MS = 35;
/** The silence, in election timeouts, after which a reserve member campaigns even though it is not known to be needed. */
const RESERVE_ELECTION_TIMEOUTS = 3;

/**
 * The minimum election timeout, in heartbeat intervals, for delaying responses. A delayed response is one or two intervals older
 * than others.
 */
const DELAYED_RESPONSE_INTERVALS = 6;

export class RaftState {
  readonly options: LogCoreOptions;
  readonly id: NodeId;
  readonly configurations: ConfigurationHistory;
  // Derived from the active configuration
  voters!: VoterSet;
  isVoter!: boolean;
  isJoint!: boolean;
  /** This node alone is a majority. */
  selfIsQuorum!: boolean;
  /** All other members. */
  peers!: ReadonlySet<NodeId>;
  /** Whether another member has reported that this node was removed, and no leader has been heard from since. */
  isRemoved = false;
  /** The configuration has changed since the last effects. */
  configurationChanged = false;
  readonly log: RaftLogView;
  readonly outbox = new RaftOutbox();
  /** A follower's adaptive timeout for the leader's silence. */
  readonly leaderTimeout: AdaptiveTimeout;
  /** A leader's adaptive timeout for the silence of the others. */
  readonly followerTimeout: AdaptiveTimeout;

  role: Role = 'follower';
  leader: NodeId | undefined = undefined;
  nowMs: number;
  /** Whether the caller's disk hangs, so that this node can send no votes or acknowledgements. */
  diskHangs = false;
  /** Whether the caller waits for its state or for slots, so that another member should lead. */
  yieldsToOthers = false;
  /** The caller has decided for a snapshot from which the log does not continue yet (`LogCore.setRestoring`). */
  isRestoring = false;
  /** A leader lacks entries that are committed here: the state based on them must be removed (`LogCoreOptions.mayForget`). */
  isContradicted = false;
  /** When a voter without a leader campaigns. */
  electionDeadlineMs = 0;
  /** When a leader of the current or an earlier term was last heard from. Leader stickiness is based on it. */
  lastLeaderContactMs: number;
  /** The same moment, which `discountStall` does not move. */
  leaderHeardAtMs = Number.NEGATIVE_INFINITY;
  /** The highest index up to which this log is known to agree with the current term's leader. */
  verifiedIndex: number;
  /** This log is durable up to here. */
  persistedIndex: number;
  handedIndex: number;
  appliedIndex: number;

  // Leader only
  readonly progress = new Map<NodeId, Progress>();
  readonly uncommitted = new UncommittedBytes();
  /** Index of the entry that opened this leader's term. */
  termStartIndex = 0;
  /** There may be messages to send to followers before effects are taken. */
  sendPending = false;

  #term: number;
  #votedFor: NodeId;
  #hardStateDirty = false;
  /** When an idle leader would have sent the heartbeat that it leaves out. */
  #skippedHeartbeatMs = Number.NEGATIVE_INFINITY;
  #commitIndex: number;
  #termLeader: NodeId | undefined = undefined;
  #recovery: PowerLossRecovery | undefined = undefined;

  constructor(options: LogCoreOptions) {
    this.options = options;
    this.id = options.id;
    const { electionTimeoutMs, leaderSilenceMs, heartbeatIntervalMs } = options;
    const mostMs = leaderSilenceMs === undefined ? electionTimeoutMs : 2 * electionTimeoutMs;
    this.leaderTimeout = new AdaptiveTimeout({ leastMs: this.promisedMs, mostMs, heartbeatIntervalMs });
    this.followerTimeout = new AdaptiveTimeout({ leastMs: electionTimeoutMs, mostMs, heartbeatIntervalMs });
    this.log = new RaftLogView(options.log);
    this.configurations = new ConfigurationHistory(options.configuration);
    this.configurations.readFrom(this.log);
    this.followConfiguration();
    this.configurationChanged = false;
    this.nowMs = options.nowMs;
    this.#term = options.hardState.term;
    this.#votedFor = options.hardState.votedFor;
    this.#commitIndex = options.appliedIndex;
    this.appliedIndex = options.appliedIndex;
    this.handedIndex = options.appliedIndex;
    this.verifiedIndex = options.mayForget === true ? 0 : options.appliedIndex;
    this.persistedIndex = this.log.lastIndex;
    invariant(
      options.appliedIndex >= this.log.firstIndex() - 1 && options.appliedIndex <= this.log.lastIndex,
      'the recovered state is outside of the recovered log',
    );
    // A log that was started after a snapshot may be ahead of the term on disk. No vote was given in that term: it would have
    // become durable before it was sent.
    if (this.log.lastTerm > this.#term) this.advanceTerm(this.log.lastTerm);
    if (options.recoveryTimeoutMs !== undefined)
      this.#recovery = new PowerLossRecovery({
        self: options.id,
        voters: () => this.voters,
        term: this.#term,
        timeoutMs: options.recoveryTimeoutMs,
        electionTimeoutMs: options.electionTimeoutMs,
        nowMs: options.nowMs,
      });
    // A lease depends on promises that a restart forgets, so the node does not vote for as long as such a promise could still hold.
    this.lastLeaderContactMs = options.leaseReads ? options.nowMs : Number.NEGATIVE_INFINITY;
    this.resetElectionDeadline();
    if (options.firstElectionWaitMs !== undefined)
      this.electionDeadlineMs = this.nowMs + options.firstElectionWaitMs;
  }

  get term(): number {
    return this.#term;
  }

  get votedFor(): NodeId {
    return this.#votedFor;
  }

  get commitIndex(): number {
    return this.#commitIndex;
  }

  /** Set while this member may hold less than it has acknowledged. */
  get recovery(): PowerLossRecovery | undefined {
    const { lastTerm, lastIndex } = this.log;
    if (this.#recovery?.isOver({ term: lastTerm, index: lastIndex }, this.nowMs)) this.#recovery = undefined;
    return this.#recovery;
  }

  /** Whether this member can lead, considering its disk, its log and its state. */
  get isFitToLead(): boolean {
    return !this.diskHangs && !this.isContradicted && this.recovery === undefined;
  }

  /** The index up to which this log is known to equal the current leader's. Committed entries agree with every later leader. */
  get agreedIndex(): number {
    return this.options.mayForget === true
      ? Math.min(this.#commitIndex, this.verifiedIndex)
      : this.#commitIndex;
  }

  /** A linearizable read that the leader receives now must see the entries up to here. */
  get readIndex(): number {
    return Math.max(this.#commitIndex, this.termStartIndex);
  }

  /** Entries up to here may be handed out to be applied. */
  get applicableIndex(): number {
    return Math.min(this.#commitIndex, this.persistedIndex);
  }

  /**
   * Up to here a majority holds the log, as far as this member knows: configurations are settled, and a leader has proved that it
   * is followed. In Raft this commits an entry; in other protocols an entry may be committed before.
   */
  get settledIndex(): number {
    return this.#commitIndex;
  }

  /** Returns whether the members that satisfy the predicate are enough to elect this one. */
  isElectedBy(predicate: (id: NodeId) => boolean): boolean {
    return this.voters.hasMajority(predicate);
  }

  /** Returns whether this member and one other confirm a read between them (`pair-reads.ts`). */
  isMajorityWith(other: NodeId): boolean {
    return !this.isJoint && this.voters.hasMajority((id) => id === this.id || id === other);
  }

  get hardStateDirty(): boolean {
    return this.#hardStateDirty;
  }

  takeHardState(): { term: number; votedFor: NodeId } | undefined {
    if (!this.#hardStateDirty) return undefined;
    this.#hardStateDirty = false;
    return { term: this.#term, votedFor: this.#votedFor };
  }

  advanceTerm(term: number): void {
    invariant(term > this.#term, 'the term goes back');
    this.#term = term;
    this.#votedFor = '';
    this.#hardStateDirty = true;
    this.#termLeader = undefined;
    this.verifiedIndex = this.options.mayForget === true ? 0 : this.#commitIndex;
  }

  vote(candidate: NodeId): void {
    if (this.#votedFor === candidate) return;
    invariant(this.#votedFor === '', 'a second vote is given in one term');
    this.#votedFor = candidate;
    this.#hardStateDirty = true;
  }

  /** Records the leader of the current term. */
  recognizeLeader(leader: NodeId): void {
    invariant(this.#termLeader === undefined || this.#termLeader === leader, 'a term has two leaders');
    this.#termLeader = leader;
    this.leader = leader;
    this.isRemoved = false;
  }

  commitTo(index: number): void {
    invariant(index >= this.#commitIndex, 'the commit index goes back');
    invariant(index <= this.log.lastIndex, 'a committed entry is not in the log');
    this.#commitIndex = index;
  }

  /**
   * Resets the commit index after the state based on the committed entries was removed. They count as committed again once a
   * leader says so.
   */
  forgetState(): void {
    invariant(
      this.role !== 'leader' && this.isContradicted,
      'a state is removed although no leader contradicts it',
    );
    // Configurations are synced before they are acknowledged, and so is everything before them: the known ones remain.
    this.rewind(this.log.firstIndex() - 1);
  }

  /**
   * Gives up committed entries that a snapshot as of `index` contradicts, because a majority has lost them. A leader that has
   * compacted its log sends no append that would show this first. A contradiction that is known lasts until `forgetState`.
   */
  forgetCommittedAfter(index: number): void {
    invariant(this.options.mayForget === true, 'a committed entry is cut off');
    this.#commitIndex = index;
    this.handedIndex = index;
  }

  /** Forgets which entries after `index` were committed, because the state that reflects them is gone. */
  rewind(index: number): void {
    this.#commitIndex = index;
    this.appliedIndex = index;
    this.handedIndex = index;
    this.verifiedIndex = 0;
    this.isContradicted = false;
  }

  /** Appends entries[start...] as a follower, cutting off contradicting entries. */
  replaceLog(entries: readonly LogEntry[], start: number): void {
    const first = entries[start]!.index;
    invariant(first > this.#commitIndex, 'a committed entry is replaced');
    if (first <= this.persistedIndex) this.persistedIndex = first - 1;
    if (first <= this.verifiedIndex) this.verifiedIndex = first - 1;
    const isUndone = this.configurations.latestIndex >= first && this.configurations.cutFrom(first);
    this.log.replaceFrom(entries, start);
    let isNew = false;
    for (let i = start; i < entries.length; i++)
      if (this.configurations.append(entries[i]!, this.appliedIndex)) isNew = true;
    if (isUndone || isNew) this.followConfiguration();
  }

  /** Leader: appends a configuration, which applies at once. Returns its index. */
  appendConfiguration(configuration: Configuration): number {
    const entry = {
      index: this.log.lastIndex + 1,
      term: this.term,
      payload: encodeConfiguration(configuration),
    };
    this.log.append(entry);
    this.uncommitted.add(entry.payload.length);
    this.configurations.append(entry, this.appliedIndex);
    this.followConfiguration();
    this.sendPending = true;
    return entry.index;
  }

  /** The state was replaced by a snapshot, which includes its configuration. */
  restoreConfiguration(start: ConfigurationAt): void {
    const before = this.configurations.latest;
    this.configurations.restart(start);
    this.configurations.cutFrom(this.log.lastIndex + 1);
    if (!areConfigurationsEqual(before, this.configurations.latest)) this.followConfiguration();
  }

  createVoterSet({ voters, outgoing }: Configuration): VoterSet {
    return new VoterSet(voters, outgoing);
  }

  protected followConfiguration(): void {
    const configuration = this.configurations.latest;
    this.voters = this.createVoterSet(configuration);
    this.isVoter = this.voters.has(this.id);
    this.isJoint = isJoint(configuration);
    this.selfIsQuorum = this.voters.hasMajority((id) => id === this.id);
    this.peers = new Set(listAllMembers(configuration).filter((id) => id !== this.id));
    this.configurationChanged = true;
    if (this.role === 'leader') this.followPeers();
  }

  /** On the leader, makes sure that there is a `Progress` for each other member, and for no other node. */
  followPeers(): void {
    for (const id of this.progress.keys()) if (!this.peers.has(id)) this.progress.delete(id);
    for (const id of this.peers) {
      const voter = this.voters.has(id);
      const known = this.progress.get(id);
      if (known !== undefined) known.voter = voter;
      else this.progress.set(id, new Progress(id, voter, this.log.lastIndex + 1, this.nowMs));
    }
  }

  /**
   * Whether this node may campaign. Voters may, and so may one that was removed by a configuration that is not committed yet: the
   * others may lack that configuration, and need this log, the longest, to continue (thesis 4.2.2).
   */
  get mayCampaign(): boolean {
    const { settledIndex } = this;
    if (this.isVoter || this.configurations.latestIndex <= settledIndex) return this.isVoter;
    const { voters, outgoing } = this.configurations.at(settledIndex);
    return voters.includes(this.id) || outgoing.includes(this.id);
  }

  /** Returns whether the member may lead. A member that is about to leave may not. */
  mayLead(id: NodeId): boolean {
    return this.configurations.latest.voters.includes(id);
  }

  /**
   * Returns whether a log that ends with (lastIndex, lastTerm) is at least as up to date as this node's (section 5.4.1). While
   * this node is in doubt, it must be as up to date as every member's.
   */
  isUpToDate(lastIndex: number, lastTerm: number): boolean {
    if (this.recovery?.admits({ term: lastTerm, index: lastIndex }) === false) return false;
    const ownTerm = this.log.lastTerm;
    return lastTerm > ownTerm || (lastTerm === ownTerm && lastIndex >= this.log.lastIndex);
  }

  /** Returns whether a member whose log ends with this entry is known to lose its state when it follows this log. */
  contradicts(_lastIndex: number, _lastTerm: number): boolean {
    return false;
  }

  /** Returns whether the member leads only when no other member can. */
  isReserve(id: NodeId): boolean {
    return this.options.isReserve?.(id) ?? false;
  }

  /** Whether this member adds entries when it leads. Otherwise it settles nothing, confirms no read and changes no members. */
  get mayAppend(): boolean {
    return true;
  }

  /** Picks a new random election deadline. A reserve member waits until all others have tried. */
  resetElectionDeadline(): void {
    const timeoutMs = this.options.electionTimeoutMs;
    const shortestMs = this.isReserve(this.id) ? RESERVE_ELECTION_TIMEOUTS * timeoutMs : timeoutMs;
    this.electionDeadlineMs = this.nowMs + shortestMs + this.options.random() * timeoutMs;
  }

  /**
   * Makes a reserve member campaign soon, because a candidate lacks entries of this log, and only a leader that has them can send
   * them.
   */
  campaignSoonIfReserve(): void {
    if (this.role !== 'follower' || !this.isReserve(this.id)) return;
    this.electionDeadlineMs = Math.min(this.electionDeadlineMs, this.nowMs + FAST_ELECTION_MIN_MS);
  }

  /** Called when the leader was heard: determines how long it may be silent from now on. */
  awaitLeader(): void {
    const { leaderSilenceMs, heartbeatIntervalMs, random } = this.options;
    if (leaderSilenceMs === undefined) this.resetElectionDeadline();
    else this.electionDeadlineMs = this.nowMs + this.leaderTimeout.limitMs + random() * heartbeatIntervalMs;
    this.electionDeadlineMs += Math.max(0, this.#skippedHeartbeatMs - this.nowMs);
  }

  /** Lets the leader's silence begin only with the heartbeat that it leaves out, so that it may pause for as long as a busy one. */
  noteIdleLeader(): void {
    this.#skippedHeartbeatMs = this.nowMs + (IDLE_FACTOR - 1) * this.options.heartbeatIntervalMs;
  }

  /** This process was blocked, so it could not hear others: the time does not count as a leader's silence. */
  discountStall(durationMs: number): void {
    if (this.role === 'leader') return;
    this.electionDeadlineMs += durationMs;
    this.lastLeaderContactMs += durationMs;
  }

  /** A short wait, different on every node, so that followers that lose their leader at the same time do not collide. */
  fastElectionMs(): number {
    if (this.isReserve(this.id)) return RESERVE_ELECTION_TIMEOUTS * this.options.electionTimeoutMs;
    return Math.min(
      FAST_ELECTION_MIN_MS + this.options.random() * FAST_ELECTION_SPAN_MS,
      this.options.electionTimeoutMs / 2,
    );
  }

  /** Returns whether the leader was heard from within the timeout. */
  heardLeaderLately(): boolean {
    return this.nowMs - this.lastLeaderContactMs < this.leaderTimeout.limitMs;
  }

  /** Whether this node's responses may wait for the next heartbeats without the leader noticing a silence. */
  get mayDelayResponse(): boolean {
    const { schedule, electionTimeoutMs, heartbeatIntervalMs } = this.options;
    return schedule !== undefined && electionTimeoutMs >= DELAYED_RESPONSE_INTERVALS * heartbeatIntervalMs;
  }

  /** How long a member votes for no other one after hearing from a leader. */
  get promisedMs(): number {
    const { leaderSilenceMs, electionTimeoutMs } = this.options;
    return Math.min(leaderSilenceMs ?? electionTimeoutMs, electionTimeoutMs);
  }

  /** On the leader, records that a message from a member has arrived. */
  heard(progress: Progress): void {
    this.followerTimeout.ended(this.nowMs - progress.lastHeardMs, this.nowMs);
    progress.lastHeardMs = this.nowMs;
  }

  /** On the leader, returns whether long work explains a follower's silence. */
  isFollowerExcused(member: NodeId): boolean {
    const heardAtMs = this.progress.get(member)?.lastHeardMs;
    return heardAtMs !== undefined && this.options.isSilenceExcused?.(member, 'response', heardAtMs) === true;
  }

  isActive(progress: Progress): boolean {
    return this.nowMs - progress.lastHeardMs < this.options.electionTimeoutMs;
  }
}
