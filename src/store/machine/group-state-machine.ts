/**
 * The contract between a replica and the key-value state machine of its group.
 *
 * Invariants:
 * - `apply` is deterministic: equal state and equal entries result in equal state, replies and digests on every node;
 * - a (session, sequence) is executed at most once, however often it is in the log; a repeat gets the first reply;
 * - versions within a group grow (`log-versions.ts`).
 */

import type { ByteReader } from '../../base/encoding/bytes.js';
import type { BucketCommand, CommandDefinition } from '../../commands/definition.js';
import type { Reply } from '../../keyspace/reply.js';
import type { BucketDescription, RequestId } from '../../keyspace/types.js';
import type { RetentionEnforcer } from '../expiry/retention.js';
import type { ChangeFeed } from '../feed/change-feed.js';
import type { SnapshotRecords } from '../feed/snapshot-records.js';
import type { SlotArrivals } from '../legacy/slot-arrivals.js';
import type { Scripts } from '../scripts/scripts.js';
import type { Trial, TrialLimits } from '../scripts/trial/trial.js';
import type { Fingerprints } from '../slots/fingerprints.js';
import type { IncomingSlots } from '../slots/incoming-slots.js';
import type { MigrationApplier } from '../slots/migration-applier.js';
import type { LastChange } from '../slots/missing-slots.js';
import type { SlotContents } from '../slots/slot-contents.js';
import type { SlotRepairs } from '../slots/slot-repairs.js';
import type { SlotStream } from '../slots/slot-stream.js';
import type { SlotSummary } from '../slots/slot-summary.js';
import type { SlotTable } from '../slots/slot-table.js';
import type { DamagedRecords } from './damaged-records.js';
import type { GroupCopy } from './record-copies.js';
import type { SnapshotSlot } from './state-metadata.js';
import type { WorkEstimate } from './work-estimate.js';

/**
 * Returned by a read that found a key that has expired by the leader's clock but not yet by log time, or that has been idle for
 * too long (`idleKeysFound`). The caller must advance the log time, remove idle keys and repeat the read, all through the log.
 */
export const CLOCK_BEHIND: unique symbol = Symbol('clock behind');

/** The state of one replica group on one node. */
export interface GroupStateMachine {
  readonly group: number;
  /** The slots that this group owns. */
  readonly slots: ReadonlySet<number>;
  /** The state of each slot in this group, and its migrations. */
  readonly slotTable: SlotTable;
  /** Encodes the entries with which other groups import slots of this one. */
  readonly migrationApplier: Pick<MigrationApplier, 'encodeImportFetched' | 'withoutKnownScripts'>;
  /** Slots that are migrating here from other groups, as far as this replica has fetched them. */
  readonly incomingSlots: IncomingSlots;
  /** A slot that arrives from another group in parts. */
  readonly slotArrivals: Pick<SlotArrivals, 'current' | 'expects' | 'encodeNext'>;
  /** Repairs missing slots. */
  readonly slotRepairs: SlotRepairs;
  /** Sends and receives single records that are damaged on one replica. */
  readonly damagedRecords: DamagedRecords;
  /** Digests of the slots, for comparing replicas. */
  readonly contents: SlotContents;
  /** The highest level of any applied entry. The state has nothing of a higher one. */
  readonly level: number;
  /** Whether this is the only replica, so that a damaged record is lost. */
  isAlone: boolean;
  /** Runs scripts, and knows their sources. */
  readonly scripts: Scripts;
  /** Identifies the current state. */
  readonly lastChange: LastChange;
  /** Raises the version and the log time to at least these, because records have come from a group that may be ahead in either. */
  raise(nextVersion: number, logTimeMs: number): void;
  /** Slots that are neither read nor written here until they are repaired. */
  readonly missingSlots: ReadonlySet<number>;
  /**
   * Declares slots as missing, whatever the engines hold of them. `isCurrent` means that the stored content is up to date, except
   * for damaged records.
   */
  declareMissing(slots: Iterable<number>, isCurrent?: boolean): void;
  /**
   * Prepares for fetching missing slots: from now on the state machine records what they need to catch up from the log. Returns
   * the lowest log index that the fetched content must reflect.
   */
  awaitMissing(appliedIndex: number): number;
  /** Returns whether the command concerns a slot that is missing here. */
  isSlotMissing(command: BucketCommand): boolean;
  /** The time of the last applied entry (milliseconds since 1970), never decreasing. */
  readonly logTimeMs: number;
  /** Buckets that this group's log has opened, by id. */
  readonly buckets: ReadonlyMap<number, BucketDescription>;
  /**
   * Applies one committed entry. Returns one reply for each of its commands, in order, when `collectReplies`; an empty payload (a
   * leader's no-op) applies nothing.
   */
  apply(index: number, payload: Buffer, collectReplies: boolean): Reply[];
  /** Begins a trial of the commands of the next entry, which will carry this time. */
  beginTrial(timeMs: number, limits: TrialLimits): Trial;
  /** Begins to estimate the work of commands, on the state as of the last applied entry. */
  beginEstimate(): WorkEstimate;
  /** Returns whether the group owns the slot of a command, and this replica has it as of the last applied entry. */
  servesSlot(command: BucketCommand): boolean;
  /** Returns whether the command with this session and sequence has been applied. */
  hasOutcome(requestId: RequestId): boolean;
  /** Resets the state left behind by a script that was interrupted during `read`. */
  abandonRead(bucketId: number): void;
  /** Executes a read on the applied state, with the leader's clock. */
  read(
    definition: CommandDefinition,
    bucketId: number,
    args: readonly Buffer[],
    nowMs: number,
  ): Reply | typeof CLOCK_BEHIND;
  /** The changes of watched buckets. */
  readonly feed: ChangeFeed;
  /**
   * Returns the records of a bucket from a key hash on, as of the last applied entry. Returns undefined if the group or
   * this replica does not have the slot.
   */
  snapshotRecords(bucketId: number, fromKeyHash: number, maxBytes: number): SnapshotRecords | undefined;
  /**
   * Returns whether the bucket's engine on this node is almost out of space for records, whether or not the bucket has a memory
   * limit.
   */
  isFull(bucketId: number): boolean;
  /** The `RetentionEnforcer` of each open bucket that has idle or memory limits and an engine that can enforce them, by bucket id. */
  readonly retention: ReadonlyMap<number, RetentionEnforcer>;
  /**
   * Sets the monotonic time recorded for subsequent key accesses, and the time since which this node leads the group (-1 if it
   * does not). It must be called once per batch if any bucket has retention limits. Reads count as accesses only on the leader.
   * Idle keys are hidden only once the node has led for the idle time, because before that it did not see all reads.
   */
  noteUseTime(nowMs: number, leadsSinceMs: number): void;
  /** The keys that the last `read` found idle for too long. If there are any, it returned `CLOCK_BEHIND`. */
  readonly idleKeysFound: readonly { readonly key: Buffer; readonly version: number }[];
  /** False if no record has an expiry time. */
  readonly mayExpire: boolean;
  /**
   * Searches for expired keys, at about the cost of scanning `work` records, and returns whether more may be left. The leader
   * removes the found keys through the log (`quoin.expire`, with `expiryArguments` of the batch codec).
   */
  findExpired(
    work: number,
    nowMs: number,
    found: (bucketId: number, key: Buffer, version: number) => void,
  ): boolean;

  /** Encodes the group-level state (log time, buckets, sessions) for a checkpoint or as snapshot metadata. */
  encodeMetadata(): Buffer;
  restoreMetadata(bytes: Buffer): void;
  /**
   * Begins to install another replica's state from its snapshot metadata. Records of slots and buckets that both replicas have
   * are kept until it is known whether they are equal. Returns the fingerprints of the kept records.
   */
  replaceState(metadata: Buffer): Fingerprints;
  /** Returns the slots that this replica would hold after `replaceState`, and changes nothing. */
  listSnapshotSlots(metadata: Buffer): SnapshotSlot[];
  /** Removes the records of a slot that will be replaced. */
  clearSlot(slot: number): void;
  /**
   * Installs a bucket that has records in fetched slots. The local log may open it only later, and commands do not see it until
   * then.
   */
  installBucket(bucket: BucketDescription): void;
  /** Begins to read a slot for another replica. `heldSections` are that replica's fingerprints of the slot's sections. */
  streamSlot(slot: number, heldSections?: readonly number[]): SlotStream;
  /** Begins to compute the fingerprints of a slot's sections. Returns undefined if the slot is too small to need them. */
  summarizeSlot(slot: number): SlotSummary | undefined;
  /** Installs a part of a slot (`store/slots/slot-stream.ts`). */
  installSlotPart(slot: number, reader: ByteReader): void;
  /** Installs one record of a slot. */
  installRecord(bucketId: number, key: Buffer, value: Buffer, version: number, expiresAtMs: number): void;
  /** Commands on this slot are skipped up to `index`, because the slot already reflects them. */
  setSlotReflects(slot: number, index: number): void;
  /**
   * Returns the index of the last entry that the slot reflects when entries up to `appliedIndex` have been applied.
   * `reflectedThrough` returns the highest such index of any slot.
   */
  getReflectedIndex(slot: number, appliedIndex: number): number;
  reflectedThrough(appliedIndex: number): number;
  /**
   * Returns a function that encodes the remembered data of a slot in addition to its records: outcomes of commands on it, and the
   * newest removed version. It is valid until the next entry is applied.
   */
  slotHistoryEncoder(): (slot: number) => Buffer;
  installSlotHistory(slot: number, bytes: Buffer): void;
  /**
   * Gives up a slot that could not be fetched with a snapshot, because it has migrated to another group since the snapshot
   * metadata was taken.
   */
  leaveSlot(slot: number): void;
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
