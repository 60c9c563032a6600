/** The policy for Raft: only the leader proposes, and every committed entry survives. */

import type { Clock } from '../../../env/env.js';
import type { LogCore } from '../../../protocol/log-core.js';
import type { MemberId } from '../leadership/member-ids.js';
import { SlotWitnesses } from '../migration/slot-witnesses.js';
import { DirectReplies, type Replies } from '../replica/replies.js';
import type { PolicyOptions, ReplicaPolicy, ReplySources } from './replica-policy.js';
import { chooseSlotRules, type SlotRules } from './slot-rules.js';

export class RaftReplicaPolicy implements ReplicaPolicy {
  readonly mayDiverge: boolean = false;
  readonly prefersFirstMember: boolean = true;
  readonly handsOverOnStop: boolean = true;
  readonly keepsProposals: boolean = false;
  readonly revocableLog: ReplicaPolicy['revocableLog'] = undefined;
  readonly slotRules: SlotRules;
  readonly #core: LogCore;
  readonly #hasManualFailover: boolean;

  constructor(core: LogCore, { hasManualFailover = false }: PolicyOptions) {
    this.#core = core;
    this.#hasManualFailover = hasManualFailover;
    this.slotRules = chooseSlotRules(hasManualFailover);
  }

  get compactableIndex(): number {
    return Number.MAX_SAFE_INTEGER;
  }

  get waitsForMajority(): boolean {
    return false;
  }

  accepts(isLeading: boolean): boolean {
    return isLeading;
  }

  confirmMembers(_nowMs: number): boolean {
    return false;
  }

  appoint(_member: MemberId, _nowMs: number): boolean {
    return false;
  }

  forceHandOver(successor: MemberId, nowMs: number): void {
    this.#core.transferLeadership(successor, nowMs);
  }

  /** A voter's log contains all that it has acknowledged. */
  hasForgotten(_hasPromised: boolean): boolean {
    return !this.#core.isVoter;
  }

  maySendState(_appliedIndex: number, _inheritedIndex: number): boolean {
    return true;
  }

  setReflectedIndex(_index: number): void {}

  requireMajority(_isRequired: boolean): void {}

  isLogApplied(appliedIndex: number, _hasBacklog: boolean): boolean {
    return this.#core.status().lastIndex <= appliedIndex;
  }

  needsSingleProposer(_payload: Buffer): boolean {
    return false;
  }

  createReplies({ openCuts }: ReplySources): Replies {
    return new DirectReplies(openCuts);
  }

  createSlotWitnesses(clock: Pick<Clock, 'monotonicMs'>): SlotWitnesses {
    return new SlotWitnesses(this.#core, this.#hasManualFailover, clock);
  }
}
