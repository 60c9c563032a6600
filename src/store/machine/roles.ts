/**
 * What each part of a replica may know of its group's state machine. Only `DataReplica` knows all of it (`group-state-machine.ts`),
 * and the import rules keep it so.
 */
import type { BucketCommand, CommandDefinition } from '../../commands/definition.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription, RequestId } from '../../keyspace/types.js';
import type { SlotArrivals } from '../legacy/slot-arrivals.js';
import type { Scripts } from '../scripts/scripts.js';
import type { Trial, TrialLimits } from '../scripts/trial/trial.js';
import type { IncomingSlots } from '../slots/incoming-slots.js';
import type { MigrationApplier } from '../slots/migration-applier.js';
import type { LastChange } from '../slots/missing-slots.js';
import type { SlotContents } from '../slots/slot-contents.js';
import type { SlotRepairs } from '../slots/slot-repairs.js';
import type { SlotTable } from '../slots/slot-table.js';
import type { CommandPreloader } from './command-preloader.js';
import type { DamagedRecords } from './damaged-records.js';
import type { GroupRetention } from './group-retention.js';
import type { SlotTransfers } from './slot-transfers.js';
import type { WorkEstimate } from './work-estimate.js';

// The members below take or return these types, whose files are private to the store.
export type { TriedCommand } from '../expiry/trial-writes.js';
export type { Evaluation, Trial } from '../scripts/trial/trial.js';
export type { SlotStream } from '../slots/slot-stream.js';
export type { SlotSummary } from '../slots/slot-summary.js';
export type { SlotSurvey } from '../slots/slot-survey.js';

/**
 * Returned by a read that found a key that has expired by the leader's clock but not yet by log time, or that has been idle for
 * too long (`idleKeysFound`). The caller must advance the log time, remove idle keys and repeat the read, all through the log.
 */
export const CLOCK_BEHIND: unique symbol = Symbol('clock behind');

/**
 * The reply to a command on a slot of another group. Only the group's replica sees it, and hands the request back to be routed
 * again.
 */
export const SLOT_MOVED = ErrorReply.of('NOT_LEADER', 'the slot belongs to another group');
/**
 * The reply to a command on a slot that is missing here. Only the group's replica sees it, and hands the request back to be
 * routed again.
 */
export const SLOT_MISSING = ErrorReply.of('NOT_LEADER', 'the slot is being copied from another replica');

interface AppliedState {
  /** Buckets that this group's log has opened, by id. */
  readonly buckets: ReadonlyMap<number, BucketDescription>;
  /** The state of each slot in this group, and its migrations. */
  readonly slotTable: SlotTable;
  /** Returns the last entry that any slot reflects when entries up to `appliedIndex` have been applied. */
  reflectedThrough(appliedIndex: number): number;
}

/** The write path admits commands, and applies their entries. */
export interface WriteMachine extends AppliedState {
  readonly retention: GroupRetention;
  /** The highest level of any applied entry. The state has nothing of a higher one. */
  readonly level: number;
  /** Returns whether the command concerns a slot that is missing here. */
  isSlotMissing(command: BucketCommand): boolean;
  /** Begins to estimate the work of commands, on the state as of the last applied entry. */
  beginEstimate(): WorkEstimate;
  /** Returns whether the command with this session and sequence has been applied. */
  hasOutcome(requestId: RequestId): boolean;
  /**
   * Applies one committed entry. Returns one reply for each of its commands, in order, when `collectReplies`; an empty payload (a
   * leader's no-op) applies nothing.
   */
  apply(index: number, payload: Buffer, collectReplies: boolean): Reply[];
  /** Records that all entries up to `index` are applied. The slots of a snapshot that reflect no later one become current. */
  noteApplied(index: number): void;
}

/** Reads run on the applied state, without an entry. */
export interface ReadMachine extends AppliedState {
  /** The time of the last applied entry (milliseconds since 1970), never decreasing. */
  readonly logTimeMs: number;
  /** Runs scripts, and knows their sources. */
  readonly scripts: Scripts;
  readonly preloader: CommandPreloader;
  /** Executes a read on the applied state, with the leader's clock. */
  read(
    definition: CommandDefinition,
    bucketId: number,
    args: readonly Buffer[],
    nowMs: number,
  ): Reply | typeof CLOCK_BEHIND;
  /**
   * Returns `ReadMeter.nextExpiryMs` of the bucket's last `read`. Returns undefined unless this replica has the whole bucket, without
   * damage.
   */
  getNextExpiryMs(bucketId: number): number | undefined;
  /** Resets the state left behind by a script that was interrupted during `read`. */
  abandonRead(bucketId: number): void;
}

/** A leader tries scripts before it logs their effects. */
export interface ScriptMachine
  extends Pick<WriteMachine, 'buckets' | 'hasOutcome'>,
    Pick<ReadMachine, 'scripts'> {
  /** Identifies the current state. */
  readonly lastChange: LastChange;
  /** Returns whether the group owns the slot of a command, and this replica has it as of the last applied entry. */
  servesSlot(command: BucketCommand): boolean;
  /** Begins a trial of the commands of the next entry, which will carry this time. */
  beginTrial(timeMs: number, limits: TrialLimits): Trial;
}

/** Snapshots and repairs copy slots and records between the members of a group. */
export interface TransferMachine
  extends AppliedState,
    Pick<ScriptMachine, 'lastChange'>,
    Pick<WriteMachine, 'level'> {
  readonly transfers: SlotTransfers;
  /** Digests of the slots, for comparing replicas. */
  readonly contents: SlotContents;
  /** Repairs missing slots. */
  readonly slotRepairs: SlotRepairs;
  /** Sends and receives single records that are damaged on one replica. */
  readonly damagedRecords: DamagedRecords;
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
}

/** Migrations move slots between groups. */
export interface MigrationMachine extends Pick<TransferMachine, 'slotTable' | 'missingSlots' | 'transfers'> {
  /** Encodes the entries with which other groups import slots of this one. */
  readonly migrationApplier: Pick<MigrationApplier, 'encodeImportFetched' | 'withoutKnownScripts'>;
  /** Slots that are migrating here from other groups, as far as this replica has fetched them. */
  readonly incomingSlots: IncomingSlots;
  /** A slot that arrives from another group in parts. */
  readonly slotArrivals: Pick<SlotArrivals, 'current' | 'expects' | 'encodeNext'>;
}
