/** The policy for Raft: only the leader proposes, and every committed entry survives. */

import type { Clock } from '../../../env/env.js';
import type { LogCore, PairReads, ToleratedLosses } from '../../../protocol/log-core.js';
import type { MemberId } from '../leadership/member-ids.js';
import { SlotWitnesses, type WitnessedLog } from '../migration/slot-witnesses.js';
import type { PolicyOptions, ReplicaPolicy } from './replica-policy.js';
import { chooseSlotRules, type SlotRules } from './slot-rules.js';

const NO_LOSSES: ToleratedLosses = {
  mayLackEntries: false,
  isContradicted: false,
  isLogVoid: false,
  heardOfLog: () => {},
  forgetState: () => {},
};

const NO_PAIR_READS: PairReads = { getFollowedTerm: () => undefined, confirm: () => undefined };

/** A majority has every applied entry, so no further witness is awaited. */
const ALWAYS_WITNESSED: WitnessedLog = {
  settledIndex: Number.POSITIVE_INFINITY,
  storedIndex: () => Number.POSITIVE_INFINITY,
};

export class RaftReplicaPolicy implements ReplicaPolicy {
  readonly mayDiverge: boolean = false;
  readonly prefersFirstMember: boolean = true;
  readonly handsOverOnStop: boolean = true;
  readonly hasSingleProposer: boolean = true;
  readonly keepsProposals: boolean = false;
  readonly hasUniqueEntries: boolean = false;
  readonly toleratesLosses: boolean;
  readonly losses: ToleratedLosses;
  readonly pairReads: PairReads;
  readonly slotRules: SlotRules;
  readonly #core: LogCore;
  readonly #hasManualFailover: boolean;

  constructor(core: LogCore, { hasManualFailover = false }: PolicyOptions) {
    this.#core = core;
    this.#hasManualFailover = hasManualFailover;
    this.toleratesLosses = core.losses !== undefined;
    this.losses = core.losses ?? NO_LOSSES;
    this.pairReads = core.pairReads ?? NO_PAIR_READS;
    this.slotRules = chooseSlotRules(hasManualFailover);
  }

  get compactableIndex(): number {
    return Number.MAX_SAFE_INTEGER;
  }

  accepts(isLeading: boolean): boolean {
    return isLeading;
  }

  confirmMembers(_nowMs: number): boolean {
    return false;
  }

  forceHandOver(successor: MemberId, nowMs: number): boolean {
    return this.#core.transferLeadership(successor, nowMs);
  }

  /** A voter's log contains all that it has acknowledged. */
  hasForgotten(_hasPromised: boolean): boolean {
    return !this.#core.isVoter;
  }

  /** The core must follow the sender before it can continue from the sender's entries. */
  mayRestore(term: number): boolean {
    return this.#core.status().term >= term;
  }

  setRestoring(isRestoring: boolean): void {
    this.#core.setRestoring?.(isRestoring);
  }

  isLogApplied(appliedIndex: number, _hasBacklog: boolean): boolean {
    return this.#core.status().lastIndex <= appliedIndex;
  }

  needsSingleProposer(_payload: Buffer): boolean {
    return false;
  }

  createSlotWitnesses(clock: Pick<Clock, 'monotonicMs'>): SlotWitnesses {
    return new SlotWitnesses(this.#core.primary ?? ALWAYS_WITNESSED, this.#hasManualFailover, clock);
  }
}
