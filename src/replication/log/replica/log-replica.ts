/**
 * A replica that votes and keeps its group's log but holds no data. With two data nodes and one log replica, a group survives the
 * loss of any one of them. Committed entries have no effect here, and the replica's note only records the last one.
 *
 * Invariants:
 * - entries stay until no data node needs them (`kept-log.ts`);
 * - a log replica sends no snapshots, answers no requests, and does not change members;
 * - it leads only when no data node can, because it alone has the longest log, and hands over as soon as a data node has caught
 *   up.
 */
import type { LeaderFacts } from '../../../protocol/transfer-plan.js';
import { Replica } from './replica.js';
import type { ReplicaHost, ReplicaStart } from './replica-host.js';

const NOTHING = Buffer.alloc(0);

export class LogReplica extends Replica<never> {
  // The constructor of the base class is protected.
  constructor(host: ReplicaHost, start: ReplicaStart) {
    super(host, start);
  }

  override get isStateWithheld(): boolean {
    return true;
  }

  protected override describeMissingData(): LeaderFacts {
    return { isLogReplica: true };
  }

  override encodeMetadata(): Buffer {
    return NOTHING;
  }

  override replaceState(): void {}

  protected override lead(): void {}
  protected override proposeBuffered(): void {}
  protected override applyEntry(): void {}
  override serveRead(): void {}
  override refuseRead(): void {}
  protected override refusePending(): void {}
}
