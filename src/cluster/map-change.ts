/** The changes of a cluster map, and their results. */
import type { UserDescription } from '../access/user.js';
import { ERRORS, type ErrorCode, QuoinError } from '../base/errors.js';
import type { PolicyRejection } from '../keyspace/replication-kinds/kind.js';
import type { BucketDescription } from '../keyspace/types.js';
import type { NodeId } from '../protocol/log-core.js';
import type {
  AppliedEntries,
  BucketChanges,
  BucketSpecification,
  ClusterMap,
  GroupDescription,
  NodeDescription,
  OwnedSlots,
  SlotMigration,
} from './map.js';

/** A range of slots whose migration has finished. `movement` identifies the migration. */
export interface ArrivedSlots {
  readonly first: number;
  readonly last: number;
  readonly movement: number;
}

/** A node's report that it has all records of eventual buckets that it must hold, as of step `since` of the replica change. */
export interface FilledReport {
  readonly since: number;
  /** Exceptions: the node still lacks the slots whose former replicas are one of these lists. Absent: nothing is missing. */
  readonly lacking?: readonly (readonly NodeId[])[];
}

export type MapChange =
  | {
      readonly change: 'create-bucket';
      readonly bucket: BucketSpecification;
      /** The groups with the least data, as the proposer measured them, for a bucket whose keys live together. @level 2 */
      readonly emptiestGroups?: readonly number[] | undefined;
    }
  | { readonly change: 'update-bucket'; readonly name: string; readonly changes: BucketChanges }
  | { readonly change: 'drop-bucket'; readonly name: string }
  /** Removes everything of an eventual bucket up to this version; a lower version than before changes nothing. */
  | { readonly change: 'flush-bucket'; readonly name: string; readonly version: number }
  /**
   * A known node has come back with a new data directory, and so has lost its votes and acknowledged entries. `replaces` is the
   * incarnation that the map had at the time of the request. It identifies stale requests, because the node may lose its disk
   * again.
   */
  | { readonly change: 'renew-node'; readonly node: NodeDescription; readonly replaces?: string }
  /** A known node has new addresses. */
  | { readonly change: 'move-node'; readonly node: NodeDescription }
  /** The configuration of a known node differs from the map; its addresses are not part of this change. */
  | { readonly change: 'configure-node'; readonly node: NodeDescription }
  /** A node joins the cluster. */
  | { readonly change: 'add-node'; readonly node: NodeDescription }
  /** A node is to leave: it is removed when others have its data. */
  | { readonly change: 'remove-node'; readonly id: NodeId }
  /** A leaving node is down, and the operator has decided not to wait for it. */
  | { readonly change: 'give-up-node'; readonly id: NodeId }
  /** A spare replaces another node, which leaves. */
  | { readonly change: 'replace-node'; readonly id: NodeId; readonly by: NodeId }
  /** Confirms that the group's members now match those in the map of this epoch. */
  | { readonly change: 'settle-group'; readonly group: number; readonly epoch: number }
  /** Plans new owners for these slots; all others stay where they are, or continue to their planned owner. */
  | {
      readonly change: 'plan-slots';
      readonly owners: readonly OwnedSlots[];
      /**
       * The epoch of the map that the plan is based on. The plan is rejected at any other epoch. Absent: the plan applies to any
       * map.
       */
      readonly epoch?: number | undefined;
    }
  /** Pauses or resumes slot migration. While it is paused no migration begins, but those in progress finish. */
  | { readonly change: 'pause-slots'; readonly paused: boolean }
  /** These slots have arrived at their target group in the logs of `replications`, which defaults to Raft. */
  | {
      readonly change: 'slots-moved';
      readonly slots: readonly ArrivedSlots[];
      readonly replications?: readonly string[];
    }
  | {
      /** All members of the target have these slots on disk. @level 3 */
      readonly change: 'slots-confirmed';
      /** @level 3 */
      readonly slots: readonly ArrivedSlots[];
    }
  | {
      /** The source has found these planned slots empty, or those that it has marked grown. @level 3 */
      readonly change: 'mark-empty-slots';
      /** @level 3 */
      readonly empty: readonly ArrivedSlots[];
      /** @level 3 */
      readonly grown: readonly ArrivedSlots[];
    }
  /**
   * Sets a user, or removes users. `user.revision` is the revision on which the change is based. The change is rejected if it
   * would leave no user who may change users.
   */
  | { readonly change: 'change-users'; readonly user: UserDescription }
  | { readonly change: 'change-users'; readonly removed: readonly string[] }
  /**
   * Like `change-users`, but without the check that a user who may change users remains. The configuration uses it, and logs of earlier
   * versions contain it.
   */
  | { readonly change: 'set-user'; readonly user: UserDescription }
  | { readonly change: 'remove-user'; readonly name: string }
  | {
      /** Records entries of a configuration, and makes the change that one of them asks for. @level 6 */
      readonly change: 'apply-entries';
      /** @level 6 */
      readonly entries: AppliedEntries;
      /** @level 6 */
      readonly effect?: MapChange;
    }
  /** Raises the level to one that all nodes support. A level below the current one changes nothing. */
  | { readonly change: 'raise-level'; readonly level: number }
  | ({ readonly change: 'replicas-filled'; readonly id: NodeId } & FilledReport);

/** What an entry of a configuration can ask for. */
export type EntryEffect = Extract<
  MapChange,
  { readonly change: 'create-bucket' | 'update-bucket' | 'set-user' }
>;

/** What groups report about their migrations besides the arrival. */
export type MigrationReport = Extract<MapChange, { readonly change: 'slots-confirmed' | 'mark-empty-slots' }>;

export type MapResponse =
  | { readonly ok: true; readonly bucket: BucketDescription }
  | { readonly ok: true; readonly node: NodeDescription }
  | { readonly ok: true; readonly group: GroupDescription }
  | { readonly ok: true; readonly moves: readonly SlotMigration[] }
  | { readonly ok: true; readonly user: UserDescription }
  | { readonly ok: true; readonly level: number }
  | { readonly ok: false; readonly code: ErrorCode; readonly message: string };

/** The result of a change: the response, and the changed fields of the map. `changed` is absent if the map stays as it is. */
export interface ChangeResult {
  readonly answer: MapResponse;
  readonly changed?: Partial<ClusterMap>;
}

export function refused(code: ErrorCode, message: string): ChangeResult {
  return { answer: { ok: false, code, message } };
}

export function refusedBy({ code, message }: PolicyRejection): ChangeResult {
  return refused(code, message);
}

/** Throws the response's error, if it has one. */
export function checkAccepted(response: MapResponse): void {
  if (!response.ok) throw toError(response);
}

/** Returns the bucket in a response, or throws the response's error. */
export function unwrapBucket(response: MapResponse): BucketDescription {
  if (response.ok && 'bucket' in response) return response.bucket;
  throw toError(response);
}

/** Returns the node in a response, or throws the response's error. */
export function unwrapNode(response: MapResponse): NodeDescription {
  if (response.ok && 'node' in response) return response.node;
  throw toError(response);
}

export function unwrapGroup(response: MapResponse): GroupDescription {
  if (response.ok && 'group' in response) return response.group;
  throw toError(response);
}

/** Returns the user in a response, or throws the response's error. */
export function unwrapUser(response: MapResponse): UserDescription {
  if (response.ok && 'user' in response) return response.user;
  throw toError(response);
}

/** Returns the planned slot migrations in a response, or throws the response's error. */
export function unwrapMoves(response: MapResponse): readonly SlotMigration[] {
  if (response.ok && 'moves' in response) return response.moves;
  throw toError(response);
}

/** Returns the level in a response, or throws the response's error. */
export function unwrapLevel(response: MapResponse): number {
  if (response.ok && 'level' in response) return response.level;
  throw toError(response);
}

function toError(response: MapResponse): QuoinError {
  if (response.ok)
    return new QuoinError('INTERNAL', 'the answer belongs to another kind of change of the cluster map');
  return new QuoinError(response.code in ERRORS ? response.code : 'INTERNAL', response.message);
}
