/** The policy for a primary, which commits alone: its replies wait for replicas, and its successor may lack applied entries. */

import { invariant } from '../../../base/errors.js';
import type { LogCore, LogEntry, PrimaryLog } from '../../../protocol/log-core.js';
import type { MemberId } from '../leadership/member-ids.js';
import { RaftReplicaPolicy } from '../policy/raft-policy.js';
import type { PolicyOptions, ReplySources } from '../policy/replica-policy.js';
import type { Replies } from '../replica/replies.js';
import { ReplyGate } from './reply-gate.js';

export class PrimaryReplicaPolicy extends RaftReplicaPolicy {
  override readonly mayDiverge = true;
  override readonly prefersFirstMember = false;
  override readonly handsOverOnStop: boolean;
  override readonly revocableLog: PrimaryLog | undefined;
  readonly #log: PrimaryLog;
  readonly #isElected: boolean;

  constructor(core: LogCore, options: PolicyOptions) {
    super(core, options);
    invariant(core.primary !== undefined, 'the core of a primary has a primary log');
    this.#log = core.primary;
    this.#isElected = options.hasManualFailover !== true;
    this.handsOverOnStop = this.#isElected;
    this.revocableLog = this.#isElected ? this.#log : undefined;
  }

  override get waitsForMajority(): boolean {
    return this.#log.waitsForMajority;
  }

  override get areRestoredEntriesDurable(): boolean {
    return this.#log.isPersisted;
  }

  override appoint(member: MemberId, nowMs: number): boolean {
    return this.#log.appoint(member, nowMs);
  }

  override forceHandOver(successor: MemberId, nowMs: number): void {
    this.#log.appoint(successor, nowMs);
  }

  /** A voter may have given up its log together with the state (`ToleratedLosses.isLogVoid`). */
  override hasForgotten(hasPromised: boolean): boolean {
    return super.hasForgotten(hasPromised) || !hasPromised;
  }

  /** A member that discarded its log may have been the only other one with the inherited entries. */
  override maySendState(appliedIndex: number, inheritedIndex: number): boolean {
    return appliedIndex >= inheritedIndex;
  }

  override restoreEntries(entries: readonly LogEntry[]): void {
    this.#log.restoreEntries(entries);
  }

  override clearContradiction(): void {
    this.#log.clearContradiction();
  }

  override setReflectedIndex(index: number): void {
    this.#log.setReflectedIndex(index);
  }

  override requireMajority(isRequired: boolean): void {
    this.#log.waitsForMajority = isRequired;
  }

  override createReplies({ replicasAwaited }: ReplySources): Replies {
    // An operator who appoints a primary accepts that it lacks entries that only the previous one had.
    const replicasToRead = this.#isElected ? 1 : 0;
    return new ReplyGate({ log: this.#log, replicasToRead, replicasAwaited });
  }
}
