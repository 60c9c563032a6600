/** What the parts of a data replica may know of it. Each part picks the members that it uses, and `Replica` describes them. */

import type { Configuration, LogCore, NodeId } from '../../../protocol/log-core.js';
import type { GroupLog } from '../../../wal/types.js';
import type { DataReplicaHost } from '../data-replica-host.js';
import type { UnsettledImport } from '../migration/unsettled-import.js';
import type { ReplicaPolicy } from '../policy/replica-policy.js';

export interface ReplicaView<Machine = unknown> {
  readonly group: number;
  readonly logNumber: number;
  readonly host: DataReplicaHost;
  /** The state machine, in the role that the part needs (`store/machine/roles.ts`). */
  readonly machine: Machine;
  readonly groupLog: GroupLog;
  readonly core: Pick<LogCore, 'propose' | 'status'>;
  readonly policy: ReplicaPolicy;
  readonly failed: boolean;
  readonly isReady: boolean;
  readonly hasOldState: boolean;
  readonly hasFormerRecords: boolean;
  readonly hasNoRecords: boolean;
  readonly keepsLastCopy: boolean;
  readonly appliedIndex: number;
  readonly leading: boolean;
  readonly leader: NodeId | undefined;
  readonly term: number;
  readonly accepts: boolean;
  readonly isStateAwaited: boolean;
  readonly unsettledImport: UnsettledImport;
  readonly isStalled: boolean;
  requestSnapshot(nowMs: number): void;
  getTerm(index: number): number;
  otherMembers(configuration?: Configuration): readonly NodeId[];
  markDirty(): void;
  guard(work: () => void): void;
}
