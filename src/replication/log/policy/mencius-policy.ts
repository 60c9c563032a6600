/** The policy for Mencius: all members propose, and the leader only has the duties that need a single member. */

import { invariant } from '../../../base/errors.js';
import type { LogCore, SharedLog } from '../../../protocol/log-core.js';
import { isGuarded } from '../../../store/scripts/trial/entry-guard.js';
import { RaftReplicaPolicy } from './raft-policy.js';
import type { PolicyOptions } from './replica-policy.js';

export class MenciusReplicaPolicy extends RaftReplicaPolicy {
  override readonly hasSingleProposer = false;
  override readonly keepsProposals = true;
  override readonly hasUniqueEntries = true;
  readonly #log: SharedLog;

  constructor(core: LogCore, options: PolicyOptions) {
    super(core, options);
    invariant(core.shared !== undefined, 'the core of Mencius has a shared log');
    this.#log = core.shared;
  }

  override get compactableIndex(): number {
    return this.#log.droppableIndex;
  }

  override accepts(): boolean {
    return this.#log.accepts;
  }

  override confirmMembers(nowMs: number): boolean {
    this.#log.confirmMembers(nowMs);
    return true;
  }

  /** Entries do not depend on the term of a leader. */
  override mayRestore(): boolean {
    return true;
  }

  /** The log is never idle. The entry's guard detects any changes that came in between. */
  override isLogApplied(_appliedIndex: number, hasBacklog: boolean): boolean {
    return !hasBacklog;
  }

  /** The entries of other members would outdate one trial of a script after another. */
  override needsSingleProposer(payload: Buffer): boolean {
    return isGuarded(payload);
  }
}
