/** A data replica as the parts that fetch, move, compare and repair its slots use it. */
import type { Configuration, NodeId } from '../../protocol/log-core.js';
import type { GroupStateMachine } from '../../store/types.js';
import type { DataReplicaHost } from './data-replica.js';

export interface SlotReplica {
  readonly group: number;
  readonly logNumber: number;
  readonly host: DataReplicaHost;
  readonly machine: GroupStateMachine;
  readonly appliedIndex: number;
  /** Does this replica have a state? */
  readonly isReady: boolean;
  /** Is the complete state of an earlier entry still here, which is about to be replaced? */
  readonly hasOldState: boolean;
  /** Are there records of an earlier state, which another one will replace? */
  readonly hasFormerRecords: boolean;
  readonly leader: NodeId | undefined;
  /** Does this member lead, and has it applied everything about slots that it took over from earlier leaders? */
  readonly leadsSlots: boolean;
  /** Can applied entries be lost? */
  readonly mayDiverge: boolean;
  /** Whether this replica has a state, and no election can undo the freezes and adoptions in it. */
  readonly areMigrationsCommitted: boolean;
  /** Returns whether the state is complete and reflects this entry, and not another one in its place. */
  hasApplied(index: number, term: number): boolean;
  /** All voters with data, which may include this node; undefined for a voter that has lost its disk. */
  readonly votersWithData: readonly (NodeId | undefined)[];
  /** Term of an entry in the log here; 0: unknown. */
  termOf(index: number): number;
  /** Undefined: there is no such entry, or it cannot be read. */
  payloadOf(index: number): Buffer | undefined;
  /** The other members with data, in this configuration. Default: in the current one. */
  otherMembers(configuration?: Configuration): readonly NodeId[];
  /** Do these members suffice to keep a slot safe that the log does not have? */
  keepsSafe(holders: ReadonlySet<NodeId>): boolean;
  /** Proposes an entry about slots. False: that is not possible now. */
  proposeSlots(payload: Buffer): boolean;
}
