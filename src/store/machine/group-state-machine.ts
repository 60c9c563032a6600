/**
 * The contract between a replica and the key-value state machine of its group.
 *
 * Invariants:
 * - `apply` is deterministic: equal state and equal entries result in equal state, replies and digests on every node;
 * - a (session, sequence) is executed at most once, however often it is in the log; a repeat gets the first reply;
 * - versions within a group grow (`log-versions.ts`).
 */

import type { ChangeFeed } from '../feed/change-feed.js';
import type { SnapshotRecords } from '../feed/snapshot-records.js';
import type { Fingerprints } from '../slots/fingerprints.js';
import type { GroupCopy } from './record-copies.js';
import type { MigrationMachine, ReadMachine, ScriptMachine, TransferMachine, WriteMachine } from './roles.js';

/** The state of one replica group on one node. Its own members serve the replica's lifecycle, watches and backups. */
export interface GroupStateMachine
  extends WriteMachine,
    ReadMachine,
    ScriptMachine,
    TransferMachine,
    MigrationMachine {
  readonly group: number;
  /** The slots that this group owns. */
  readonly slots: ReadonlySet<number>;
  /** Whether this is the only replica, so that a damaged record is lost. */
  isAlone: boolean;
  /** Raises the version and the log time to at least these, because records have come from a group that may be ahead in either. */
  raise(nextVersion: number, logTimeMs: number): void;
  /** The changes of watched buckets. */
  readonly feed: ChangeFeed;
  /**
   * Returns the records of a bucket from a key hash on, as of the last applied entry. Returns undefined if the group or
   * this replica does not have the slot.
   */
  snapshotRecords(bucketId: number, fromKeyHash: number, maxBytes: number): SnapshotRecords | undefined;

  /** Encodes the group-level state (log time, buckets, sessions) as snapshot metadata. A checkpoint adds the progress of repairs. */
  encodeMetadata(isCheckpoint?: boolean): Buffer;
  restoreMetadata(bytes: Buffer): void;
  /**
   * Begins to install another replica's state from its snapshot metadata. Records of slots and buckets that both replicas have
   * are kept until it is known whether they are equal. Returns the fingerprints of the kept records.
   */
  replaceState(metadata: Buffer): Fingerprints;
  /** Throws if an invariant is broken now, or was since the last call. The simulator calls it after each step. */
  checkInvariants(appliedIndex: number): void;
  /** Removes all keys of the group's slots, its buckets and sessions. */
  reset(): void;
  /** Stops using the node's engines: another replica of this group may use its slots there from now on. */
  release(): void;
  /**
   * Begins a copy of some buckets, in the slots that the group owns and this node holds for it. `aheadMs` is log time minus
   * cluster time. If `follows` is true, the copy includes all later changes. The owner of the node's `RecordCopies` ends it.
   */
  beginCopy(bucketIds: ReadonlySet<number>, aheadMs: number, follows: boolean): GroupCopy;
}
