/** The state of a member of a group with a primary, in addition to a Raft member's state. */
import type { Configuration, NodeId } from '../log-core.js';
import { VoterSet } from '../raft/quorum.js';
import { RaftState } from '../raft/state.js';

/**
 * A majority elects a primary. With this number of further voters that have an entry, each majority includes one that has it: one
 * of three or four voters, two of five.
 */
export function countWitnesses(voters: number): number {
  return (voters - 1) >>> 1;
}

export class PrimaryState extends RaftState {
  /** The leader until an operator names another one (`appointment.ts`). */
  #appointed: NodeId | undefined;
  #settledIndex = 0;
  /** Whether the conflict with the primary reaches back to the beginning of the log, so that none of the log can be used. */
  isLogVoid = false;
  /** The first entry that the primary is known to lack. It is valid while `isContradicted` is set. */
  contradictedIndex = 0;
  /** The last entry that any part of the state reflects (`PrimaryLog.setReflectedIndex`). */
  reflectedIndex = 0;
  /** Whether the primary commits only settled entries (`PrimaryLog.waitsForMajority`). */
  waitsForMajority = false;

  /** The highest index known to be on a majority. It trails the commit index, since an entry is committed once the primary has it. */
  override get settledIndex(): number {
    return this.#settledIndex;
  }

  /** Followers apply all that the primary has on disk, even while it waits for a majority. A read must not see less. */
  override get readIndex(): number {
    return Math.max(super.readIndex, this.persistedIndex);
  }

  /** A read index is not a settled index here, so a follower could not take it as its commit index. */
  override isMajorityWith(): boolean {
    return false;
  }

  settle(index: number): void {
    if (index > this.#settledIndex) this.#settledIndex = index;
  }

  /**
   * Number of replicas that must have a write in addition to the primary before a client gets the response, so that the next
   * primary has it too.
   */
  leastReplicas(voters: number): number {
    return this.options.hasManualFailover === true ? 0 : countWitnesses(voters);
  }

  /** An operator has made this member the primary; it needs no votes. */
  appoint(member: NodeId): void {
    if (this.#appointed === member) return;
    this.#appointed = member;
    this.followConfiguration();
  }

  /** This member is no longer the primary. The new one will announce itself. */
  dismiss(): void {
    if (this.#appointed !== this.id) return;
    this.#appointed = undefined;
    this.followConfiguration();
  }

  override recognizeLeader(leader: NodeId): void {
    super.recognizeLeader(leader);
    if (this.options.hasManualFailover === true) this.appoint(leader);
  }

  override createVoterSet(configuration: Configuration): VoterSet {
    // The base class calls this before the fields of this class exist.
    if (!(#appointed in this) || this.#appointed === undefined) return super.createVoterSet(configuration);
    return new VoterSet(configuration.voters, configuration.outgoing, this.#appointed);
  }

  /** Members apply each entry as soon as they have it, so a log that diverges from this one belongs to a state that does too. */
  override contradicts(lastIndex: number, lastTerm: number): boolean {
    const term = this.log.term(lastIndex);
    return lastIndex > this.log.lastIndex || (term >= 0 && term !== lastTerm);
  }

  /**
   * An elected reserve member only passes its log on. An entry of its own would contradict the former primary, which has applied
   * more and may have the last usable state, and a reserve member has no snapshot to replace that.
   */
  override get mayAppend(): boolean {
    return !this.isReserve(this.id) || this.selfIsQuorum;
  }

  override get isFitToLead(): boolean {
    return super.isFitToLead && this.log.lastIndex >= this.reflectedIndex;
  }

  override get mayCampaign(): boolean {
    return this.options.hasManualFailover === true ? this.#appointed === this.id : super.mayCampaign;
  }

  override forgetState(): void {
    if (this.isLogVoid) {
      const { latest } = this.configurations;
      this.configurations.restart({ index: 0, configuration: latest });
      this.configurations.cutFrom(1);
      this.log.reload();
      this.persistedIndex = this.log.lastIndex;
      this.isLogVoid = false;
    }
    super.forgetState();
  }
}
