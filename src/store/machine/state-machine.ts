/**
 * The key-value state machine of one replica group on one node: entries of the group's log in, state and replies out.
 *
 * State: the group's slots (`store/slots/slot-table.ts`), log time, the buckets opened in this log with their keys (`open-buckets.ts`),
 * and the sessions (`sessions.ts`). The node's table says what this replica has of each slot (`store/slots/local-slots.ts`).
 *
 * Invariants:
 * - `apply` depends on state and entry alone: no clock, no randomness, no cluster map;
 * - an entry or snapshot metadata of a level that this node does not support stops it, before any of it is used;
 * - a write of a session is applied once, however often it appears in the log;
 * - versions grow (`log-versions.ts`), even when slots come from a group whose versions were higher;
 * - a command on a slot that is not the group's changes nothing, and is not remembered;
 * - a slot that is missing here (`store/slots/missing-slots.ts`) is neither read nor written, until it has been copied from another
 *   replica;
 * - the effects of a trial are applied only to the state that it has seen (`store/scripts/trial/entry-guard.ts`);
 * - reads change nothing, even those in a log entry, and so need not run where no request waits for the reply.
 */

import { DecodeError } from '../../base/encoding/bytes.js';
import { invariant } from '../../base/errors.js';
import { toOwnerBucketId } from '../../base/key-mapping.js';
import { FIRST_LEVEL } from '../../base/levels.js';
import { LIMITS } from '../../base/limits.js';
import { NodeLevel } from '../../base/node-level.js';
import { keyHashToSlot, SLOT_COUNT } from '../../base/slots.js';
import { checkArity } from '../../commands/arity.js';
import { findFirstKey } from '../../commands/command-keys.js';
import type { BucketCommand, CommandDefinition } from '../../commands/definition.js';
import { quoinEvict } from '../../commands/internal/buckets/quoin-evict.js';
import { quoinExpire } from '../../commands/internal/buckets/quoin-expire.js';
import {
  decodeUsedScripts,
  isPlaceholder,
  quoinEffects,
  TRIAL_OUTDATED,
} from '../../commands/internal/scripts/quoin-effects.js';
import { quoinEval } from '../../commands/internal/scripts/quoin-eval.js';
import { quoinExec } from '../../commands/internal/scripts/quoin-exec.js';
import { ScriptSources } from '../../commands/internal/scripts/sources.js';
import { flushall } from '../../commands/keys/flushall.js';
import { flushdb } from '../../commands/keys/flushdb.js';
import { commandById } from '../../commands/registry.js';
import { RecordDamaged } from '../../engine/repair/damage.js';
import type { Engine } from '../../engine/types.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription, LogEngineProvider, RequestId } from '../../keyspace/types.js';
import { OpenBuckets } from '../buckets/open-buckets.js';
import { WriteRollback } from '../buckets/write-rollback.js';
import { ChangeFeed } from '../feed/change-feed.js';
import { readSnapshotRecords, type SnapshotRecords } from '../feed/snapshot-records.js';
import type { StoredHistories } from '../feed/stored-histories.js';
import { SlotArrivals } from '../legacy/slot-arrivals.js';
import { Scripts, SOURCE_FORGOTTEN } from '../scripts/scripts.js';
import { EntryGuard } from '../scripts/trial/entry-guard.js';
import { Trial, type TrialLimits } from '../scripts/trial/trial.js';
import { FORGOTTEN_SESSIONS_LEVEL } from '../sessions/forgotten-sessions.js';
import type { RecentReplies } from '../sessions/recent-replies.js';
import { APPLIED, NO_SLOT, type Session, SessionTable } from '../sessions/sessions.js';
import type { Fingerprints } from '../slots/fingerprints.js';
import type { HeldSlots } from '../slots/held-slots.js';
import { IncomingSlots } from '../slots/incoming-slots.js';
import { LateSlots } from '../slots/late-slots.js';
import { LocalSlots } from '../slots/local-slots.js';
import { MigrationApplier } from '../slots/migration-applier.js';
import { type LastChange, MissingSlots } from '../slots/missing-slots.js';
import { RemovedVersions } from '../slots/removed-versions.js';
import { SlotContents } from '../slots/slot-contents.js';
import { isSlotEntry } from '../slots/slot-entries.js';
import type { SlotLoads } from '../slots/slot-loads.js';
import type { SlotRange } from '../slots/slot-ranges.js';
import { SlotRepairs } from '../slots/slot-repairs.js';
import { SlotTable } from '../slots/slot-table.js';
import { BatchCursor, sessionToKey } from './batch.js';
import { CommandPreloader } from './command-preloader.js';
import { GroupCommandRunner, PEEKED, unknownBucket } from './command-runner.js';
import { nameDamagedKey } from './damage-errors.js';
import { DamagedRecords } from './damaged-records.js';
import { GroupRetention } from './group-retention.js';
import type { GroupStateMachine } from './group-state-machine.js';
import { KeyPrefetcher, NO_KEY_HASH } from './key-prefetcher.js';
import { LogVersions, nextFirstVersion } from './log-versions.js';
import { GroupCopy, RecordCopies } from './record-copies.js';
import { CLOCK_BEHIND, SLOT_MISSING, SLOT_MOVED } from './roles.js';
import { COMMAND_SKIPPED, describeFailure, formatCommandLocation } from './skipped-commands.js';
import { SlotTransfers } from './slot-transfers.js';
import { encodeStateMetadata, restoreStateMetadata, type StateMetadataParts } from './state-metadata.js';
import { WorkEstimate } from './work-estimate.js';
import { chooseBySession, type WriteAction } from './write-actions.js';

export interface StateMachineOptions {
  readonly group: number;
  /** The number of the group's log. Default: that of its Raft log. */
  readonly logNumber?: number;
  /** The slots with which the group began. */
  readonly slots: readonly SlotRange[];
  readonly engines: LogEngineProvider;
  /** Returns the buckets that the cluster map has for this kind of log. Applying entries never depends on them. */
  readonly listMapBuckets?: () => Iterable<BucketDescription>;
  /** Shared by all groups of a node, as the engines are. Absent if there is no other group. */
  readonly localSlots?: LocalSlots;
  /** Counts how much slots are used. */
  readonly loads?: SlotLoads | undefined;
  /** Shared by all groups of a node. */
  readonly copies?: RecordCopies;
  /** Shared by all groups of a node. Absent if no bucket keeps its history on disk. */
  readonly histories?: StoredHistories;
  /** Shared by all groups of a node. */
  readonly nodeLevel?: NodeLevel;
  /** Shared by all groups of a node. */
  readonly recentReplies?: RecentReplies;
  /** The log positions of the commands that an operator has told this node to skip (`skipped-commands.ts`). */
  readonly skippedCommands?: ReadonlySet<string> | undefined;
}

export function createStateMachine(options: StateMachineOptions): GroupStateMachine {
  return new StateMachine(options);
}

const ENTRIES_PER_SESSION_CHECK = 8;

const REPLY_FORGOTTEN = ErrorReply.of(
  'OUTCOME_UNKNOWN',
  'this command was carried out before, and its reply is no longer kept',
);
const SESSION_FORGOTTEN = ErrorReply.of(
  'OUTCOME_UNKNOWN',
  'this command may have been carried out before, and its session no longer remembers it',
);
const TOO_MANY_IN_FLIGHT = ErrorReply.of('OVERLOADED', 'the session has too many unacknowledged commands');
/** Commands by which a leader removes keys of any of the group's slots. */
function isMaintenance(definition: CommandDefinition): boolean {
  return definition === quoinExpire || definition === quoinEvict;
}

/** Commands that change keys of any of the group's slots. */
function isOnManySlots(definition: CommandDefinition): boolean {
  return isMaintenance(definition) || definition === flushdb || definition === flushall;
}

/** Commands on one slot that may read a record after their first change, which SET and its like do not. */
function mayStopHalfway(definition: CommandDefinition): boolean {
  return (definition.lastKey !== 1 || definition.valueAfterKey === undefined) && !isOnManySlots(definition);
}

class StateMachine implements GroupStateMachine {
  readonly group: number;
  readonly slotTable: SlotTable;
  readonly slotArrivals: SlotArrivals;
  readonly migrationApplier: MigrationApplier;
  readonly incomingSlots: IncomingSlots;
  readonly slotRepairs: SlotRepairs;
  readonly damagedRecords: DamagedRecords;
  readonly contents: SlotContents;
  readonly feed: ChangeFeed;
  readonly transfers: SlotTransfers;
  readonly retention: GroupRetention;
  readonly preloader: CommandPreloader;
  isAlone = false;
  level = FIRST_LEVEL;
  readonly #nodeLevel: NodeLevel;
  readonly #logNumber: number;
  readonly #sessions: SessionTable;
  readonly #skipped: ReadonlySet<string>;
  readonly #guard = new EntryGuard();
  readonly #rollback = new WriteRollback();
  /** Whether the only replica rolls the current write back and runs it again if it detects damage. */
  #mayRunAgain = false;
  readonly #loads: SlotLoads | undefined;
  readonly #removed: RemovedVersions = new RemovedVersions(() => this.#runner.version);
  readonly #held: HeldSlots;
  readonly #missing: MissingSlots;
  readonly #sources = new ScriptSources(() => !this.#missing.isEmpty);
  readonly scripts = new Scripts(this.#sources);
  /** Holds the current version and the log time. */
  readonly #runner: GroupCommandRunner = new GroupCommandRunner({
    bucketOpened: (bucket) => this.#late.noteBucket(this.#runner.version, bucket),
    isAlone: () => this.isAlone && !this.#mayRunAgain,
    noteRemoval: (removal) => this.#removed.noteRemoval(removal),
  });
  readonly #buckets: OpenBuckets;
  readonly #late: LateSlots;
  readonly #copies: RecordCopies;
  readonly #keyPrefetcher = new KeyPrefetcher((bucketId) => this.#buckets.get(bucketId)?.keyspace);
  /** The entry that is being applied, and the version of its first command. */
  #index = 0;
  #firstVersion = 0;
  /** Whether requests on this node wait for the replies of the entry being applied. */
  #isCollectingReplies = false;
  /** True after a reset: an engine may still hold keys that an earlier, interrupted snapshot left there. */
  #isEmptied = false;
  /** Whether a checkpoint was restored since the last reset. */
  #isRecovered = false;
  readonly #listMapBuckets: () => Iterable<BucketDescription>;
  readonly #versions = new LogVersions();
  #readSeed = 0;
  /** What `checkInvariants` has last seen of this state. */
  #checked: (LastChange & { readonly index: number; readonly level: number }) | undefined;

  constructor(options: StateMachineOptions) {
    const { group, logNumber = group, histories } = options;
    this.group = group;
    this.#logNumber = logNumber;
    this.#sessions = new SessionTable(
      LIMITS.maxSessionsPerGroup,
      options.recentReplies,
      () => this.level >= FORGOTTEN_SESSIONS_LEVEL,
    );
    this.#skipped = options.skippedCommands ?? new Set();
    this.#loads = options.loads;
    this.#listMapBuckets = options.listMapBuckets ?? (() => []);
    this.#nodeLevel = options.nodeLevel ?? new NodeLevel();
    this.#copies = options.copies ?? new RecordCopies();
    this.feed = new ChangeFeed(() => this.#runner.reachedVersion, histories && { histories, logNumber });
    this.slotTable = new SlotTable(options.slots, options.localSlots ?? new LocalSlots(), (slot) =>
      this.#buckets.clearSlot(slot),
    );
    this.#held = this.slotTable.held;
    this.#missing = new MissingSlots(this.#held);
    this.incomingSlots = new IncomingSlots(this.#held);
    this.#buckets = new OpenBuckets({
      group: options.group,
      logNumber: this.#logNumber,
      slots: this.slotTable.slots,
      engines: options.engines,
      control: this.#runner.control,
      scripts: this.scripts,
      isEverySlotCurrent: () => this.slotTable.isEverySlotCurrent(),
      isReflected: (slot) => {
        const isReflected = this.#isReflected(slot, this.#index);
        if (isReflected) this.feed.missed();
        return isReflected;
      },
      removed: this.#removed,
      copies: this.#copies,
      feed: this.feed,
      rollback: this.#rollback,
      heldSlots: () => this.slotTable.heldSlots(),
    });
    this.#runner.setBuckets(this.#buckets);
    this.preloader = new CommandPreloader(
      options.engines,
      (bucketId) => this.#buckets.get(bucketId)?.keyspace,
    );
    this.retention = new GroupRetention(this, this.#buckets, this.#missing);
    this.transfers = new SlotTransfers({
      table: this.slotTable,
      buckets: this.#buckets,
      sessions: this.#sessions,
      removed: this.#removed,
      copies: this.#copies,
      nodeLevel: this.#nodeLevel,
    });
    this.contents = new SlotContents({
      table: this.slotTable,
      buckets: this.#buckets,
      missing: this.#missing,
    });
    this.slotArrivals = new SlotArrivals({
      table: this.slotTable,
      buckets: this.#buckets,
      openStage: () => options.engines.openStage(logNumber),
      declareMissing: (slots) => this.declareMissing(slots),
    });
    this.migrationApplier = new MigrationApplier({
      feed: this.feed,
      arrivals: this.slotArrivals,
      table: this.slotTable,
      buckets: this.#buckets,
      sessions: this.#sessions,
      sources: this.#sources,
      removed: this.#removed,
      nextVersion: () => this.#runner.version,
      logTimeMs: () => this.#runner.logTimeMs,
      raise: (nextVersion, logTimeMs) => this.raise(nextVersion, logTimeMs),
    });
    this.#late = new LateSlots({
      missing: this.#missing,
      buckets: this.#buckets,
      sessions: this.#sessions,
      runner: this.#runner,
      findChangedSlot: (command) => this.#findChangedSlot(command),
      execute: (command) => this.#runner.runDeferred(command),
    });
    this.slotRepairs = new SlotRepairs({
      runner: this.#runner,
      buckets: this.#buckets,
      sessions: this.#sessions,
      removed: this.#removed,
      missing: this.#missing,
      late: this.#late,
    });
    this.damagedRecords = new DamagedRecords({
      table: this.slotTable,
      buckets: this.#buckets,
      version: () => this.#runner.version,
      findCommand: (slot, version) =>
        this.slotTable.getArrival(slot) === 0 ? this.#versions.findCommand(version) : undefined,
      isUnsettled: (slot) => this.#isUnsettled(slot),
    });
  }

  /** Returns whether the entry with this index must leave a slot alone. */
  #isReflected(slot: number, index: number): boolean {
    return !this.slotTable.isOwnedHere(slot) || this.#missing.hides(slot) || this.#held.reflects(slot, index);
  }

  /** Returns whether the slot's content here differs from that as of the last applied entry, because it is missing or ahead. */
  #isUnsettled(slot: number): boolean {
    return this.#missing.has(slot) || this.#held.reflects(slot, this.#index + 1);
  }

  get slots(): ReadonlySet<number> {
    return this.slotTable.slots.members;
  }

  get logTimeMs(): number {
    return this.#runner.logTimeMs;
  }

  get lastChange(): LastChange {
    return { version: this.#runner.version, timeMs: this.#runner.logTimeMs };
  }

  get buckets(): ReadonlyMap<number, BucketDescription> {
    return this.#buckets.descriptions;
  }

  // Applying

  apply(index: number, payload: Buffer, collectReplies: boolean): Reply[] {
    const replies: Reply[] = [];
    if (payload.length === 0) {
      this.noteApplied(index);
      return replies;
    }
    invariant(index > this.#index, 'entries are applied in order');
    this.#index = index;
    this.#isCollectingReplies = collectReplies;
    this.noteApplied(index - 1);
    if (isSlotEntry(payload)) {
      this.#runner.version = this.#versions.assignFirstCountedVersion(index, this.#runner.version);
      const movesBefore = [...this.#missing.slots].map(
        (slot) => [slot, this.slotTable.getLatestMigration(slot)] as const,
      );
      this.migrationApplier.apply(payload);
      // Commands on a frozen slot are rejected, so content from before its migration cannot catch up.
      for (const [slot, move] of movesBefore)
        if (this.#missing.has(slot) && this.slotTable.getLatestMigration(slot) !== move)
          this.#missing.resetSince(slot);
      return replies;
    }
    const cursor = new BatchCursor(payload);
    if (cursor.level > this.level) this.#reachLevel(cursor.level, 'an entry');
    this.#runner.level = cursor.level;
    this.#advanceTime(cursor.timeMs);
    const { version: latest, logTimeMs } = this.#runner;
    this.#runner.version = cursor.countsVersions
      ? this.#versions.assignFirstCountedVersion(index, latest)
      : this.#versions.assignFirstVersion(index, latest, logTimeMs);
    this.#firstVersion = this.#runner.version;
    this.#late.noteEntry(index, this.#firstVersion, this.#runner.logTimeMs);
    const limit = this.#firstVersion + LIMITS.maxCommandsPerEntry;
    this.#keyPrefetcher.begin(payload);
    this.#guard.begin(latest);
    let session: Session | undefined;
    while (cursor.next()) {
      if (this.#runner.version >= limit) throw new DecodeError('an entry holds too many commands');
      if (cursor.startsSubBatch) {
        // Acknowledgements that the client made while this sub-batch was being collected take effect only at its end.
        const floor = Math.min(cursor.acknowledgedBelow, cursor.firstSequence);
        session = undefined;
        if (cursor.hasSession) {
          session = this.#sessions.use(cursor.sessionKey, floor, this.#runner.logTimeMs);
          session.acknowledge(floor);
        }
      }
      const definition = commandById(cursor.commandId);
      if (definition === undefined) throw new DecodeError(`command ${cursor.commandId} is not known`);
      const firstKeyHash = this.#keyPrefetcher.next();
      const keyHash = definition.firstKey === 1 ? firstKeyHash : NO_KEY_HASH;
      if (!this.#guard.admits(definition, cursor.args)) {
        this.#late.noteRefused(this.#runner.version);
        if (collectReplies) replies.push(TRIAL_OUTDATED);
      } else if (definition.isWrite) {
        this.#followScripts(definition, cursor.args);
        const reply = this.#applyWrite(cursor, definition, keyHash, session);
        if (collectReplies) replies.push(reply);
      } else if (collectReplies) {
        const slot = this.#findSlot(cursor.bucketId, definition, cursor.args, keyHash);
        const slotError = this.#checkSlotAvailable(definition, slot);
        const reply =
          slotError ??
          this.#readable(() => this.#runner.run(cursor.bucketId, definition, cursor.args, keyHash, true));
        if (slotError === undefined) this.#loads?.noteRead(slot, reply);
        replies.push(reply);
      }
      if (cursor.endsSubBatch) session?.acknowledge(cursor.acknowledgedBelow);
      this.#runner.version++;
    }
    this.#runner.version = this.#versions.raise(this.#runner.version, this.#runner.takeVersionFloor());
    return replies;
  }

  noteApplied(index: number): void {
    if (this.#held.reach(index + 1)) this.#sessions.clearSnapshotOutcomes();
  }

  #followScripts(definition: CommandDefinition, args: readonly Buffer[]): void {
    const { version } = this.#runner;
    if (definition !== quoinEffects) this.scripts.follow(definition, args, version);
    else for (const { hash, source } of decodeUsedScripts(args)) this.#sources.use(hash, source, version);
  }

  beginTrial(timeMs: number, limits: TrialLimits): Trial {
    const logTimeMs = Math.max(timeMs, this.#runner.logTimeMs);
    const base = {
      group: this.group,
      slots: this.slotTable.slots,
      buckets: this.#buckets,
      removed: this.#removed,
      sources: this.#sources,
      node: this.scripts.node,
      isAlone: this.isAlone,
      firstVersion: nextFirstVersion(this.#runner.version, logTimeMs),
      logTimeMs,
      level: this.#nodeLevel.inUse,
      isReflected: (slot: number) => this.#isReflected(slot, this.#index + 1),
      findSlot: ({ bucketId, definition, args }: BucketCommand) =>
        this.#slotOfFirstKey(bucketId, definition, args),
    };
    return new Trial(base, limits);
  }

  beginEstimate(): WorkEstimate {
    return new WorkEstimate((bucketId) => {
      const keyspace = this.#buckets.get(bucketId)?.keyspace;
      const { version, logTimeMs } = this.#runner;
      keyspace?.prepare(version, logTimeMs, logTimeMs, true);
      return keyspace;
    });
  }

  servesSlot({ bucketId, definition, args }: BucketCommand): boolean {
    const slot = this.#slotOfFirstKey(bucketId, definition, args);
    return this.slotTable.isOwnedHere(slot) && !this.#isUnsettled(slot);
  }

  hasOutcome({ session, sequence }: RequestId): boolean {
    return this.#sessions.hasOutcome(sessionToKey(session), sequence);
  }

  getNextExpiryMs(bucketId: number): number | undefined {
    const keyspace = this.#buckets.get(bucketId)?.keyspace;
    const isWhole = this.#held.hasEverySlot && this.#held.areAllCurrent && keyspace?.hasDamage === false;
    return isWhole ? keyspace.readMeter.nextExpiryMs : undefined;
  }

  abandonRead(bucketId: number): void {
    const keyspace = this.#buckets.get(bucketId)?.keyspace;
    keyspace?.keepUndo(undefined);
    keyspace?.readMeter.stop();
    this.scripts.resetEngine();
  }

  /** The log position of the command that is being applied. */
  get #location(): string {
    return formatCommandLocation(this.#logNumber, this.#index, this.#runner.version - this.#firstVersion);
  }

  #reachLevel(level: number, what: string): void {
    this.#nodeLevel.reach({ name: what, level });
    this.level = level;
  }

  /** Returns the error if a read of this slot cannot be served here. */
  #checkSlotAvailable(definition: CommandDefinition, slot: number): ErrorReply | undefined {
    if (!this.slotTable.isOwnedHere(slot)) return SLOT_MOVED;
    return !this.#missing.isEmpty && this.#touchesMissingSlot(definition, slot) ? SLOT_MISSING : undefined;
  }

  #touchesMissingSlot(definition: CommandDefinition, slot: number): boolean {
    // A read without a key, or with a cursor, concerns all slots.
    const touchesAllSlots = slot === NO_SLOT || definition.cursorKeyHash !== undefined;
    return touchesAllSlots ? !definition.isWrite : this.#missing.has(slot);
  }

  #advanceTime(timeMs: number): void {
    if (timeMs <= this.#runner.logTimeMs) return;
    this.#sessions.advance(this.#runner.logTimeMs, timeMs);
    this.#runner.logTimeMs = timeMs;
  }

  raise(nextVersion: number, logTimeMs: number): void {
    this.#advanceTime(logTimeMs);
    this.#runner.version = this.#versions.raise(this.#runner.version, nextVersion);
  }

  /** Returns the slot that a command concerns, or `NO_SLOT`. `keyHash` is the hash of its first key, or `NO_KEY_HASH`. */
  #findSlot(
    bucketId: number,
    definition: CommandDefinition,
    args: readonly Buffer[],
    keyHash: number,
  ): number {
    if (definition.cursorKeyHash !== undefined)
      return Math.min(SLOT_COUNT - 1, keyHashToSlot(definition.cursorKeyHash(args)));
    return keyHash === NO_KEY_HASH
      ? this.#slotOfFirstKey(bucketId, definition, args)
      : keyHashToSlot(keyHash);
  }

  #slotOfFirstKey(bucketId: number, definition: CommandDefinition, args: readonly Buffer[]): number {
    const key = findFirstKey(definition, args);
    return key === undefined ? NO_SLOT : this.#buckets.getKeyMapping(bucketId).computeSlot(key);
  }

  /** Returns the slot whose keys a command can change, `NO_SLOT` if it can change many slots, or undefined if it changes no keys. */
  #findChangedSlot({ bucketId, definition, args }: BucketCommand): number | undefined {
    if (isOnManySlots(definition)) return NO_SLOT;
    const slot = this.#slotOfFirstKey(bucketId, definition, args);
    return slot === NO_SLOT ? undefined : slot;
  }

  /** `keyHash` is the hash of the first key, or `NO_KEY_HASH` if it is not known. */
  #applyWrite(
    cursor: BatchCursor,
    definition: CommandDefinition,
    keyHash: number,
    session: Session | undefined,
  ): Reply {
    const { bucketId, args, sequence } = cursor;
    // Keys of one command share a slot, except for expiry and eviction, which look at each key's slot by themselves.
    const slot =
      keyHash === NO_KEY_HASH ? this.#slotOfFirstKey(bucketId, definition, args) : keyHashToSlot(keyHash);
    // A write that hits a damaged record makes that slot missing, which changes what becomes of the write.
    for (let lostSlots = 0; ; lostSlots++) {
      invariant(lostSlots <= SLOT_COUNT, 'a write does not read a missing slot');
      const action = this.#isOrdinary(definition, slot)
        ? chooseBySession(session, sequence)
        : this.#chooseAction(cursor, definition, slot, session);
      if (action !== 'execute') {
        if (action !== 'execute-partly') return this.#omitWrite(action, cursor, definition, slot, session);
        this.#missing.skip(NO_SLOT, this.#runner.version);
      }
      this.#runner.slot = slot;
      if (this.#isCollectingReplies) this.#loads?.noteWrite(slot, args);
      if (mayStopHalfway(definition)) this.#beginRollback(bucketId, definition, lostSlots === 0);
      try {
        const reply = this.#runner.run(bucketId, definition, args, keyHash, false);
        session?.remember(sequence, slot, reply);
        return reply;
      } catch (error) {
        if (!(error instanceof RecordDamaged)) throw describeFailure(error, definition, this.#location);
        if (!this.isAlone) this.#loseSlot(keyHashToSlot(error.keyHash), definition);
        else if (this.#buckets.haveChangedAt(this.#runner.version)) {
          this.#rollback.revert();
          this.feed.missed();
        }
      } finally {
        this.#rollback.end();
        this.#mayRunAgain = false;
      }
    }
  }

  /** The only replica needs the rollback just for damage that is not known yet. With known damage each command keeps an undo list. */
  #beginRollback(bucketId: number, definition: CommandDefinition, isFirstRun: boolean): void {
    const keyspace = this.#buckets.get(bucketId)?.keyspace;
    const hasDamage = keyspace?.hasDamage === true;
    // A transaction may change a bucket in memory, and then hit damage in another one.
    const maySpanBuckets = definition === quoinExec && this.buckets.size > 1;
    const mayDetect = maySpanBuckets || keyspace?.engine.getRecent !== undefined;
    this.#mayRunAgain = this.isAlone && isFirstRun && mayDetect && !hasDamage;
    if (!this.isAlone || this.#mayRunAgain) this.#rollback.begin(hasDamage || maySpanBuckets);
  }

  /** Returns whether no migration, snapshot, damage, script or operator can have a say in a write. */
  #isOrdinary(definition: CommandDefinition, slot: number): boolean {
    return (
      this.slotTable.isOwnedHere(slot) &&
      this.#held.areAllCurrent &&
      definition !== quoinEval &&
      definition !== quoinEffects &&
      this.#skipped.size === 0
    );
  }

  /** Decides what becomes of any write, and changes nothing. The first rule that matches counts. */
  #chooseAction(
    { args, sequence }: BatchCursor,
    definition: CommandDefinition,
    slot: number,
    session: Session | undefined,
  ): WriteAction {
    const dependsOnSlot = !isMaintenance(definition);
    const isElsewhere = dependsOnSlot && !this.slotTable.isOwnedHere(slot);
    const isMissing = dependsOnSlot && this.#missing.has(slot);
    if (isElsewhere && !this.slotTable.slots.owns(slot)) return 'slot-moved';
    const bySession = chooseBySession(session, sequence);
    if (bySession === 'duplicate' && isMissing) return 'duplicate-on-missing-slot';
    if (bySession !== 'execute') return bySession;
    if (this.scripts.isSourceMissing(definition, args)) return 'source-forgotten';
    if (isPlaceholder(definition, args)) return 'trial-outdated';
    if (this.#skipped.size > 0 && this.#skipped.has(this.#location)) return 'skip';
    // An expiry or eviction that misses a slot does not matter, because the leader repeats it.
    if (!dependsOnSlot) return 'execute';
    if (isElsewhere || this.#held.reflects(slot, this.#index)) return 'reflected';
    if (isMissing) return 'defer';
    return isOnManySlots(definition) ? 'execute-partly' : 'execute';
  }

  /** Records a write that is not executed now, and returns its reply. */
  #omitWrite(
    action: Exclude<WriteAction, 'execute' | 'execute-partly'>,
    { args, sequence }: BatchCursor,
    definition: CommandDefinition,
    slot: number,
    session: Session | undefined,
  ): Reply {
    const reject = (reply: Reply): Reply => {
      this.#late.noteRefused(this.#runner.version);
      this.#guard.noteRejected(definition, args, reply);
      return reply;
    };
    switch (action) {
      case 'defer':
        this.feed.missed();
        this.#missing.skip(slot, this.#runner.version);
        session?.remember(sequence, slot, APPLIED);
        return SLOT_MISSING;
      case 'reflected': {
        this.feed.missed();
        const known = session && this.#sessions.snapshotOutcomes(session.key, sequence);
        session?.remember(sequence, slot, known ?? APPLIED);
        return known === undefined || known === APPLIED ? REPLY_FORGOTTEN : known;
      }
      case 'duplicate': {
        if (this.level >= FORGOTTEN_SESSIONS_LEVEL && sequence < (session?.floor ?? 0))
          return reject(SESSION_FORGOTTEN);
        const outcome = session?.recall(sequence);
        invariant(outcome !== undefined, 'the session knows the outcome of a duplicate');
        return reject(
          outcome === APPLIED ? (session?.findRecentReply(sequence) ?? REPLY_FORGOTTEN) : outcome,
        );
      }
      case 'duplicate-on-missing-slot':
        return reject(SLOT_MISSING);
      case 'session-full':
        return reject(TOO_MANY_IN_FLIGHT);
      case 'slot-moved':
        return reject(SLOT_MOVED);
      case 'source-forgotten':
        return reject(SOURCE_FORGOTTEN);
      case 'trial-outdated':
        return reject(TRIAL_OUTDATED);
      case 'skip':
        session?.remember(sequence, slot, COMMAND_SKIPPED);
        return reject(COMMAND_SKIPPED);
    }
  }

  /**
   * Gives up a slot in which a write has hit a damaged record. That record no longer exists anywhere in its old state, because the
   * other replicas have applied the write. So the slot is copied from them. If it is damaged there too, the log still has the write.
   */
  #loseSlot(slot: number, definition: CommandDefinition): void {
    const { version, logTimeMs: timeMs } = this.#runner;
    this.#late.begin(this.buckets.values(), { index: this.#index, version: this.#firstVersion, timeMs });
    if (this.#buckets.haveChangedAt(version)) this.#rollback.revert();
    // Expiry and eviction can be repeated at any time. Any other change that remains makes the records unusable.
    this.declareMissing([slot], isMaintenance(definition) || !this.#buckets.haveChangedAt(version));
  }

  /** Executes a read. If it hits a damaged record, the reply is `SLOT_MISSING`, and the record is repaired first. */
  #readable<Result>(read: () => Result): Result | ErrorReply {
    try {
      return read();
    } catch (error) {
      if (error instanceof RecordDamaged) return SLOT_MISSING;
      throw error;
    }
  }

  declareMissing(slots: Iterable<number>, isCurrent = false): void {
    for (const slot of slots) {
      // A slot that came with a snapshot may be ahead of the log.
      const isUpToDate = isCurrent && !this.#held.reflects(slot, this.#index + 1);
      this.#missing.add(slot, isUpToDate ? this.#runner.version : undefined);
    }
  }

  get missingSlots(): ReadonlySet<number> {
    return this.#missing.slots;
  }

  awaitMissing(appliedIndex: number): number {
    if (this.#missing.isEmpty) return appliedIndex;
    this.#late.begin(this.buckets.values());
    this.#missing.begin(appliedIndex, this.lastChange);
    return this.#missing.since;
  }

  isSlotMissing({ bucketId, definition, args }: BucketCommand): boolean {
    if (this.#missing.isEmpty) return false;
    return this.#touchesMissingSlot(definition, this.#findSlot(bucketId, definition, args, NO_KEY_HASH));
  }

  // Reading

  read(
    definition: CommandDefinition,
    bucketId: number,
    args: readonly Buffer[],
    nowMs: number,
  ): Reply | typeof CLOCK_BEHIND {
    invariant(!definition.isWrite, 'a write goes through the log');
    const wrongArity = checkArity(definition, args.length);
    if (wrongArity !== undefined) return wrongArity;
    const open = this.#buckets.get(bucketId);
    if (open === undefined) return unknownBucket(bucketId);
    const { keyspace, context } = open;
    const keyHash = definition.firstKey === 1 ? keyspace.keyMapping.computeKeyHash(args[0]!) : NO_KEY_HASH;
    const slot = this.#findSlot(bucketId, definition, args, keyHash);
    const slotError = this.#checkSlotAvailable(definition, slot);
    if (slotError !== undefined) return slotError;
    // A key that has expired by log time is expired, whatever this leader's clock says.
    const effectiveMs = Math.max(nowMs, this.#runner.logTimeMs);
    const use =
      keyspace.enforcer === undefined ? PEEKED : this.retention.chooseUse(definition, keyspace.enforcer);
    keyspace.prepare(this.#runner.version, effectiveMs, this.#runner.logTimeMs, true, use);
    if (keyHash !== NO_KEY_HASH) keyspace.cacheKeyHash(args[0]!, keyHash);
    context.nowMs = effectiveMs;
    this.#readSeed = (this.#readSeed + 1) | 0;
    context.seed = this.#readSeed;
    context.level = this.#nodeLevel.inUse;
    keyspace.level = context.level;
    let reply: Reply;
    try {
      reply = keyspace.readMeter.run(definition, context, args);
    } catch (error) {
      const named = nameDamagedKey(error, context, definition, args);
      return this.#readable(() => this.#runner.replyToThrown(named));
    }
    this.#loads?.noteRead(slot, reply);
    this.retention.idleKeysFound = keyspace.idleKeysFound;
    return keyspace.clockBehind || keyspace.idleKeysFound.length > 0 ? CLOCK_BEHIND : reply;
  }

  snapshotRecords(bucketId: number, fromKeyHash: number, maxBytes: number): SnapshotRecords | undefined {
    const keyspace = this.#buckets.get(bucketId)?.keyspace;
    const { version, logTimeMs } = this.#runner;
    keyspace?.prepare(version, logTimeMs, logTimeMs, true);
    const isReadable = (slot: number): boolean =>
      this.slotTable.isOwnedHere(slot) && !this.#isUnsettled(slot);
    return readSnapshotRecords({ keyspace, fromKeyHash, maxBytes, isReadable });
  }

  checkInvariants(appliedIndex: number): void {
    const { version, logTimeMs: timeMs } = this.#runner;
    const { level } = this;
    const before = this.#checked;
    invariant(this.#index <= appliedIndex, 'the state reflects only applied entries');
    invariant(level <= this.#nodeLevel.inUse, 'the node has reached the level of its state');
    for (const slot of this.#missing.slots) invariant(this.#held.has(slot), 'only a held slot is missing');
    if (before?.index === this.#index) {
      const isSame = version === before.version && timeMs === before.timeMs && level === before.level;
      invariant(isSame, 'only entries change the version, the time and the level');
      return;
    }
    this.#checked = { index: this.#index, version, timeMs, level };
    // A wrong count stays wrong, so the walk over all sessions need not follow each entry.
    if (this.#index % ENTRIES_PER_SESSION_CHECK === 0) this.#sessions.checkInvariants();
    if (before === undefined) return;
    invariant(version >= before.version, 'versions grow');
    invariant(timeMs >= before.timeMs && level >= before.level, 'log time and level never go back');
  }

  // Snapshots

  encodeMetadata(isCheckpoint = false): Buffer {
    return encodeStateMetadata(this.#metadataParts(), this.level, isCheckpoint);
  }

  restoreMetadata(bytes: Buffer): void {
    this.#restore(bytes, true);
    this.#isRecovered = true;
    this.feed.resume(this.buckets.values(), bytes);
  }

  /** `isOwn` is true if this replica encoded the metadata itself, as for a checkpoint. */
  #restore(bytes: Buffer, isOwn: boolean): void {
    this.#checked = undefined;
    restoreStateMetadata(this.#metadataParts(), bytes, {
      isOwn,
      reachLevel: (level) => this.#reachLevel(level, isOwn ? 'the checkpoint' : 'a snapshot'),
      onBucketsOpened: () => {
        if (this.#isEmptied) this.#buckets.discardKeys();
        this.#isEmptied = false;
        this.#index = 0;
      },
    });
    this.feed.restart();
  }

  #metadataParts(): StateMetadataParts {
    return {
      runner: this.#runner,
      versions: this.#versions,
      slotTable: this.slotTable,
      removed: this.#removed,
      buckets: this.#buckets,
      missing: this.#missing,
      late: this.#late,
      slotArrivals: this.slotArrivals,
      incomingSlots: this.incomingSlots,
      sources: this.#sources,
      sessions: this.#sessions,
    };
  }

  replaceState(metadata: Buffer): Fingerprints {
    this.#copies.replacing(this.#logNumber);
    const openBefore = new Set(this.#buckets.ids());
    const enginesBefore = this.#buckets.engines();
    const heldBefore = this.slotTable.heldSlots();
    const kept = new Map<number, number>();
    for (const slot of heldBefore) {
      const fingerprint = this.#missing.has(slot) ? 0 : this.contents.getFingerprint(slot);
      if (fingerprint !== 0) kept.set(slot, fingerprint);
    }
    this.#restore(metadata, false);
    for (const bucket of this.buckets.values()) this.feed.store(bucket);
    for (const id of openBefore) if (!this.#buckets.has(id)) this.feed.dropStored(id);
    for (const [id, engine] of enginesBefore) {
      const isKept = openBefore.has(id) && this.#buckets.has(id);
      for (const slot of heldBefore) if (!isKept || !this.slotTable.isHeld(slot)) engine.clearSlot(slot);
    }
    // Discard records that an earlier, interrupted snapshot left behind.
    this.#discardUnopened(heldBefore, openBefore);
    const held = this.slotTable.heldSlots();
    for (const [id, { keyspace }] of this.#buckets.entries())
      keyspace.discard(openBefore.has(id) ? held.filter((slot) => !kept.has(slot)) : held);
    return kept;
  }

  /**
   * Clears the slots of a state that is given up, in the buckets that it had not opened. A snapshot can bring records of such buckets,
   * and a checkpoint stores these records without naming their buckets.
   */
  #discardUnopened(slots: readonly number[], openIds: ReadonlySet<number>): void {
    // Without a checkpoint the group holds its founding slots, whose records may be those of a group that is not restored yet.
    if (!this.#isRecovered) return;
    for (const bucket of [...this.buckets.values(), ...this.#listMapBuckets()])
      if (!openIds.has(bucket.id)) this.#buckets.discardStored(bucket, slots);
  }

  beginCopy(bucketIds: ReadonlySet<number>, aheadMs: number, follows: boolean): GroupCopy {
    const engines = new Map<number, Engine>();
    // Open the elements buckets now, since a bucket may get its first elements during the copy.
    if (follows) for (const id of bucketIds) this.#buckets.get(id)?.keyspace.openElements();
    for (const [id, { keyspace }] of this.#buckets.entries())
      if (bucketIds.has(toOwnerBucketId(id))) engines.set(id, keyspace.engine);
    const copy = new GroupCopy({
      logNumber: this.#logNumber,
      slots: this.slotTable.ownedHere().filter((slot) => !this.#missing.has(slot)),
      engines,
      throughVersion: this.#runner.version,
      logTimeMs: this.#runner.logTimeMs,
      aheadMs,
      follows,
    });
    this.#copies.begin(copy);
    return copy;
  }

  reflectedThrough(appliedIndex: number): number {
    return Math.max(appliedIndex, this.#held.reflectedThrough);
  }

  reset(): void {
    this.#copies.replacing(this.#logNumber);
    this.#discardUnopened(
      [...this.slotTable.heldSlots(), ...this.#held.incoming],
      new Set(this.#buckets.ids()),
    );
    this.#isRecovered = false;
    this.#checked = undefined;
    this.#held.resetStates();
    this.#late.end();
    for (const { slot } of this.slotTable.leaving())
      if (this.slotTable.isHeld(slot)) this.#buckets.clearSlot(slot);
    for (const slot of this.#held.incoming) this.#buckets.clearSlot(slot);
    this.incomingSlots.release();
    this.#buckets.dropAll();
    this.slotArrivals.clear();
    this.slotTable.restart();
    this.#removed.clear();
    this.#sessions.clear();
    this.#sources.clear();
    this.#isEmptied = true;
    this.level = FIRST_LEVEL;
    this.#runner.logTimeMs = 0;
    this.#index = 0;
    this.#runner.version = 0;
    this.#versions.clear();
    this.feed.restart();
  }

  release(): void {
    this.feed.release();
    this.#buckets.release();
    this.#held.release();
    this.incomingSlots.release();
  }
}
