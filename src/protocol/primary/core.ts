/**
 * The core of a log that one primary keeps and followers pull.
 *
 * An entry is committed when the primary has it on disk. So the group serves at the speed of one disk, and the bucket decides how
 * many replicas must have a write before its client gets the response (`storedIndex`).
 *
 * A primary leads for one epoch (the term), and is elected like a Raft leader: members promise to follow no primary of an
 * older epoch, and only one whose log is as long as theirs. A client that waits for replicas waits for enough that each majority
 * has one of them (`countWitnesses`): so the next primary has every write that was acknowledged.
 *
 * The successor may lack entries that only the former primary had committed. When that one returns, its log contradicts the
 * others' at a point that its state already reflects: a snapshot replaces both (`ToleratedLosses`).
 */
import { invariant } from '../../base/errors.js';
import type { Configuration, LogEntry, NodeId, OtherLog, PrimaryLog, RestorePlan } from '../log-core.js';
import type { LogCoreOptions } from '../log-core-options.js';
import { RaftCore, type RaftParts } from '../raft/core.js';
import type { RaftMessage } from '../raft/types.js';
import { Appointment } from './appointment.js';
import { FetchServer } from './fetch-server.js';
import { FetchingFollower } from './fetching-follower.js';
import { PrimaryState } from './state.js';

const PARTS: RaftParts = { State: PrimaryState, Leader: FetchServer, Follower: FetchingFollower };

export class PrimaryCore extends RaftCore implements PrimaryLog {
  readonly primary = this;
  declare protected readonly state: PrimaryState;

  /** Absent where members elect their primary. */
  readonly appointment: Appointment | undefined;
  /** The term in which the last snapshot was decided. */
  #restoringTerm = 0;

  constructor(options: LogCoreOptions) {
    const { hasManualFailover = false, recoveryTimeoutMs } = options;
    super(
      { ...options, mayForget: true, recoveryTimeoutMs: hasManualFailover ? undefined : recoveryTimeoutMs },
      PARTS,
    );
    if (hasManualFailover) this.appointment = new Appointment(this.state, this.roles, recoveryTimeoutMs);
  }

  override step(from: NodeId, message: RaftMessage, nowMs: number): void {
    super.step(from, message, nowMs);
    // This message may be late. With fences the former primary completes its hand-over by an order that expires.
    if (
      message.kind === 'timeout-now' &&
      message.term === this.state.term &&
      this.appointment?.usesFences === false
    )
      this.appointment.begin();
  }

  override tick(nowMs: number): void {
    this.appointment?.tick();
    super.tick(nowMs);
  }

  override get mayLackEntries(): boolean {
    return this.appointment?.mayLackEntries ?? super.mayLackEntries;
  }

  override heardOfLog(member: NodeId, log: OtherLog, nowMs: number): void {
    super.heardOfLog(member, log, nowMs);
    this.appointment?.heardOfLog(member, log);
  }

  /** Where operators appoint the primary, it never hands over by itself. */
  override transferLeadership(to: NodeId, nowMs: number, replaces = false): boolean {
    return this.appointment === undefined && super.transferLeadership(to, nowMs, replaces);
  }

  appoint(member: NodeId, nowMs: number): boolean {
    if (this.appointment === undefined) return super.transferLeadership(member, nowMs);
    return member === this.state.id ? this.appointment.begin() : this.appointment.resignTo(member);
  }

  isFollowerExcused(member: NodeId): boolean {
    return this.state.isFollowerExcused(member);
  }

  get settledIndex(): number {
    return this.state.settledIndex;
  }

  get waitsForMajority(): boolean {
    return this.state.waitsForMajority;
  }

  set waitsForMajority(waits: boolean) {
    this.state.waitsForMajority = waits;
  }

  get hasReserveVoter(): boolean {
    const { state } = this;
    return state.configurations.latest.voters.some((voter) => state.isReserve(voter));
  }

  setReflectedIndex(index: number): void {
    const { state } = this;
    state.reflectedIndex = index;
    const committed = Math.min(index, state.log.lastIndex);
    if (state.role !== 'leader' && committed > state.commitIndex) state.commitTo(committed);
  }

  override setRestoring(isRestoring: boolean): void {
    this.#restoringTerm = this.state.term;
    super.setRestoring(isRestoring);
  }

  /** A decided snapshot also replaces a longer log, which has diverged from the primary's. */
  override planRestore(index: number, term: number): RestorePlan {
    if (!this.state.isRestoring) return super.planRestore(index, term);
    return this.state.log.term(index) === term ? 'keep-log' : 'reset-log';
  }

  override restore(index: number, term: number, configuration: Configuration): void {
    const { state } = this;
    const { persistedIndex } = state;
    // After a snapshot from before its sender's term, a kept log may still diverge. The primary cuts it as after a restart.
    if (state.isRestoring && (state.log.firstIndex() === index + 1 || term < this.#restoringTerm)) {
      this.clearContradiction();
      state.rewind(0);
    }
    super.restore(index, term, configuration);
    // A kept log that begins at the snapshot has been read again like a new one, but its entries are still on disk.
    state.persistedIndex = Math.max(state.persistedIndex, Math.min(persistedIndex, state.log.lastIndex));
    // The sender has been deposed meanwhile, and its successor may lack the snapshot's entries.
    if (state.isRestoring && state.term !== this.#restoringTerm) state.verifiedIndex = 0;
  }

  restoreEntries(entries: readonly LogEntry[]): void {
    const { state } = this;
    invariant(state.isRestoring, 'entries are restored while other members can change the log');
    const fresh = entries.findIndex(({ index }) => index > state.log.lastIndex);
    if (fresh >= 0) state.replaceLog(entries, fresh);
    this.setReflectedIndex(entries.at(-1)?.index ?? 0);
  }

  get isPersisted(): boolean {
    return this.state.persistedIndex === this.state.log.lastIndex;
  }

  get contradictedIndex(): number {
    return this.state.isContradicted ? this.state.contradictedIndex : Number.POSITIVE_INFINITY;
  }

  clearContradiction(): void {
    this.state.isContradicted = false;
    this.state.isLogVoid = false;
  }

  override get isLogVoid(): boolean {
    return this.state.isLogVoid;
  }

  /**
   * Returns the highest index that `replicas` other voters have on disk. A positive number is raised to what guarantees that the
   * next primary has the entry, and capped at the number of other voters. A follower knows only about its primary and the settled
   * index.
   */
  storedIndex(replicas: number): number {
    const { role, isVoter, verifiedIndex, persistedIndex, settledIndex, configurations } = this.state;
    const { voters, outgoing } = configurations.latest;
    if (role !== 'leader') {
      if (!isVoter || replicas > 1) return 0;
      const least = Math.max(
        this.state.leastReplicas(voters.length),
        this.state.leastReplicas(outgoing.length),
      );
      return Math.min(least > 1 ? settledIndex : verifiedIndex, persistedIndex);
    }
    const index = this.#storedBy(voters, replicas);
    return outgoing.length === 0 ? index : Math.min(index, this.#storedBy(outgoing, replicas));
  }

  #storedBy(voters: readonly string[], replicas: number): number {
    const { id, progress, persistedIndex } = this.state;
    const stored: number[] = [];
    for (const voter of voters) if (voter !== id) stored.push(progress.get(voter)?.matchIndex ?? 0);
    const least = replicas === 0 ? 0 : this.state.leastReplicas(voters.length);
    const wanted = Math.min(Math.max(replicas, least), stored.length);
    if (wanted === 0) return persistedIndex;
    stored.sort((a, b) => b - a);
    return Math.min(persistedIndex, stored[wanted - 1]!);
  }
}
