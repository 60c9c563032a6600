/**
 * Tells the other members of a group how far this node's state is. Leaders choose their successors by it
 * (`../leadership/member-lag.ts`). Groups with log replicas need it too (`kept-log.ts`), and so do those whose elected primary has
 * imported slots (`../primary/slot-copies.ts`).
 */
import { type Codec, encode, fromLevel, record, varint } from '../../../base/encoding/codec.js';
import { MESSAGE } from '../../../peers/frame.js';
import type { LogStatus } from '../../../protocol/log-core.js';
import type { DataReplicaHost } from '../data-replica-host.js';
import type { MemberId } from '../leadership/member-ids.js';
import { STATE_REPORT_MS } from '../leadership/member-lag.js';

interface StateReport {
  /** The state reflects the log durably up to this index. 0 means that the node has no state. */
  readonly durableIndex: number;
  /** The state has every slot that the group has imported up to this index. */
  readonly completeIndex: number | undefined;
  /** The state reflects the log up to this index, or 0 without a state. A node that starves sends 0 too, so that it counts as lagging. */
  readonly appliedIndex: number | undefined;
}

export const STATE_REPORT: Codec<StateReport> = record({
  durableIndex: varint,
  completeIndex: fromLevel(2, varint),
  appliedIndex: fromLevel(5, varint),
});

/** A replica with data. */
interface StateHolder {
  readonly logNumber: number;
  readonly member: MemberId;
  readonly isMember: boolean;
  readonly failed: boolean;
  readonly stateMissing: boolean;
  readonly checkpointIndex: number;
  readonly appliedIndex: number;
  readonly slots: {
    readonly completeIndex: number;
  };
  status(): LogStatus;
}

export class StateReports {
  readonly #host: DataReplicaHost;
  #nextMs = 0;

  constructor(host: DataReplicaHost) {
    this.#host = host;
  }

  tick(replicas: Iterable<StateHolder>, nowMs: number): void {
    if (nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + STATE_REPORT_MS;
    for (const replica of replicas) if (replica.isMember && !replica.failed) this.#report(replica);
  }

  #report(replica: StateHolder): void {
    const { peers, memberIds, level, starvation } = this.#host;
    const { logNumber, stateMissing, slots } = replica;
    const { configuration } = replica.status();
    const report = {
      durableIndex: stateMissing ? 0 : replica.checkpointIndex,
      completeIndex: slots.completeIndex,
      appliedIndex: stateMissing || starvation?.declinesLead === true ? 0 : replica.appliedIndex,
    };
    const body = encode(STATE_REPORT, report, level.inUse);
    for (const member of configuration.voters) {
      const node = member === replica.member ? undefined : memberIds.getNodeId(member);
      if (node !== undefined) peers.sendMessage(node, MESSAGE.stateDurable, logNumber, body);
    }
  }
}
