/** The view of a data replica that the components for fetching, migrating, comparing and repairing slots use. */
import type { Configuration, NodeId } from '../../../protocol/log-core.js';
import type { TransferMachine } from '../../../store/machine/roles.js';
import type { DataReplicaHost } from '../data-replica-host.js';

export interface SlotReplica<Machine = TransferMachine> {
  readonly group: number;
  readonly logNumber: number;
  readonly host: DataReplicaHost;
  readonly machine: Machine;
  readonly appliedIndex: number;
  /** Whether this replica has a state. */
  readonly isReady: boolean;
  /** Whether the complete state of an earlier entry is still here, about to be replaced. */
  readonly hasOldState: boolean;
  /** Whether there are records of an earlier state, which another one will replace. */
  readonly hasFormerRecords: boolean;
  /** Whether the replica is empty, and receives no snapshot now. */
  readonly hasNoRecords: boolean;
  /** Whether the replica stays behind with a whole state that it cannot set aside. */
  readonly keepsLastCopy: boolean;
  /** Tells a leader whether a slot must stay for a member that is behind (`../set-aside/older-copies.ts`). */
  readonly olderCopies: { mayMigrate(slot: number): boolean };
  readonly leader: NodeId | undefined;
  /** Whether this member leads, and has applied all entries about slots that it inherited from earlier leaders. */
  readonly leadsSlots: boolean;
  /** Whether applied entries can be lost. */
  readonly mayDiverge: boolean;
  /** See `ReplicaPolicy.hasUniqueEntries`. */
  readonly hasUniqueEntries: boolean;
  /** Whether this replica has a state, and no election can undo the freezes and imports in it. */
  readonly areMigrationsCommitted: boolean;
  /** Returns whether the state is complete and reflects this entry, and not another one at the same index. */
  hasApplied(index: number, term: number): boolean;
  /** All voters with data, which may include this node; undefined for a voter that has lost its disk. */
  readonly votersWithData: readonly (NodeId | undefined)[];
  /** Returns the term of an entry in the local log, or 0 if it is unknown. */
  getTerm(index: number): number;
  /** Returns an entry's payload, or undefined if there is no such entry or it cannot be read. */
  readPayload(index: number): Buffer | undefined;
  /** The other members with data, in this configuration. Default: in the current one. */
  otherMembers(configuration?: Configuration): readonly NodeId[];
  /**
   * Returns whether these members are enough to keep a slot safe, given that its records are not in the log. With `ignoresOthers`,
   * the other members count as absent even if they are connected.
   */
  keepsSafe(holders: ReadonlySet<NodeId>, options?: { readonly ignoresOthers: boolean }): boolean;
  /** Returns whether this leader knows that a member, which may be itself, has the log up to this index. */
  hasLogUpTo(node: NodeId, index: number): boolean;
  /** Proposes an entry about slots. Returns false if that is not possible now. */
  proposeSlots(payload: Buffer): boolean;
}
