/** The policy for a primary, which commits alone: its replies wait for replicas, and its successor may lack applied entries. */

import { invariant } from '../../../base/errors.js';
import type { LogCore, PrimaryLog } from '../../../protocol/log-core.js';
import type { MemberId } from '../leadership/member-ids.js';
import { RaftReplicaPolicy } from '../policy/raft-policy.js';
import type { PolicyOptions } from '../policy/replica-policy.js';
import type { RevocableLog } from '../policy/revocable-log.js';
import { RevocablePrimaryLog } from './revocable-primary-log.js';

export class PrimaryReplicaPolicy extends RaftReplicaPolicy {
  override readonly mayDiverge = true;
  override readonly prefersFirstMember = false;
  override readonly handsOverOnStop: boolean;
  readonly revocable: RevocableLog;
  readonly #log: PrimaryLog;

  constructor(core: LogCore, options: PolicyOptions) {
    super(core, options);
    invariant(core.primary !== undefined, 'the core of a primary has a primary log');
    this.#log = core.primary;
    const isElected = options.hasManualFailover !== true;
    this.handsOverOnStop = isElected;
    this.revocable = new RevocablePrimaryLog(this.#log, isElected);
  }

  override forceHandOver(successor: MemberId, nowMs: number): boolean {
    return this.#log.appoint(successor, nowMs);
  }

  /** A voter may have given up its log together with the state (`ToleratedLosses.isLogVoid`). */
  override hasForgotten(hasPromised: boolean): boolean {
    return super.hasForgotten(hasPromised) || !hasPromised;
  }
}
