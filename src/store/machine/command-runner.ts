/**
 * Runs single commands in the buckets of a group, with a version and a time of its log. The state machine decides which commands
 * run, and handles their replies.
 */

import { isElementsBucket, toOwnerBucketId } from '../../base/key-mapping.js';
import { seedsEachCommand } from '../../base/legacy/entry-rules.js';
import { FIRST_LEVEL, getLevel } from '../../base/levels.js';
import { keyHashToSlot } from '../../base/slots.js';
import { checkArity } from '../../commands/arity.js';
import { computeCommandSlot, NO_KEYS } from '../../commands/command-keys.js';
import type { CommandDefinition, GroupControl } from '../../commands/definition.js';
import { checkFence, isWorkerCommand } from '../../commands/internal/restore/checks.js';
import { isForTransactions } from '../../commands/internal/transaction.js';
import { commandById } from '../../commands/registry.js';
import { RecordDamaged } from '../../engine/repair/damage.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { allOrNothing, FREE } from '../../keyspace/undo-list.js';
import { CommandRejection } from '../../types/collections/command-rejection.js';
import { deriveSeed } from '../../types/picks.js';
import { CLOSED_KEY_SPACE, type UseOptions } from '../buckets/bucket-key-space.js';
import type { CommandContext, OpenBucket, OpenBuckets } from '../buckets/open-buckets.js';
import { applyEffects } from '../scripts/trial/effects.js';
import { NO_SLOT } from '../sessions/sessions.js';
import type { LateCommand } from '../slots/late-slots.js';
import type { Removal } from '../slots/removed-versions.js';
import { runWithChunks } from './chunked-run.js';
import { nameDamagedKey } from './damage-errors.js';
import { NO_KEY_HASH } from './key-prefetcher.js';
import { RestoreRuns } from './restore-runs.js';

const NOT_IN_TRANSACTION = ErrorReply.of('NOT_SUPPORTED', 'this command cannot run inside a transaction');
const NOT_IN_ONE_SLOT = ErrorReply.of('CROSS_SLOT', "Keys in request don't hash to the same slot");

/** How reading a key affects a bucket with bounds: it counts as a use, except for commands that only peek. */
export const COUNTED: UseOptions = { counts: true, hidesIdle: false };
export const PEEKED: UseOptions = { counts: false, hidesIdle: false };

export function unknownBucket(bucketId: number): ErrorReply {
  return ErrorReply.of('UNKNOWN_BUCKET', `bucket ${bucketId} is not open in this group`);
}

export interface CommandRunnerHost {
  /** Called when the log has opened a bucket, or changed its policy. */
  bucketOpened(bucket: BucketDescription): void;
  /** Returns whether this is the only replica, in which case a damaged record is lost. */
  isAlone(): boolean;
  noteRemoval(removal: Removal): void;
}

export class GroupCommandRunner {
  /** Version, time and level of the current command. */
  version = 0;
  logTimeMs = 0;
  level = FIRST_LEVEL;
  /** The slot of the current command, or `NO_SLOT`. */
  slot = NO_SLOT;
  /** Holds the log's version while a deferred command runs with its earlier one. */
  #versionBeforeReplay: number | undefined;
  /** The functions for control commands. */
  readonly control: GroupControl;
  readonly restoreRuns = new RestoreRuns();
  readonly #host: CommandRunnerHost;
  #buckets!: OpenBuckets;
  #closedContext!: CommandContext;
  #versionFloor = 0;

  constructor(host: CommandRunnerHost) {
    this.#host = host;
    this.control = this.#createControl();
  }

  /** Sets the buckets. They are created after the runner, because they pass the runner's control to their commands. */
  setBuckets(buckets: OpenBuckets): void {
    this.#buckets = buckets;
    this.#closedContext = buckets.createContext(CLOSED_KEY_SPACE, 0);
  }

  /**
   * Returns the version that commands have requested since the last call, or 0. It takes effect after their entry, within which
   * versions are consecutive.
   */
  takeVersionFloor(): number {
    const floor = this.#versionFloor;
    this.#versionFloor = 0;
    return floor;
  }

  #createControl(): GroupControl {
    return {
      openBucket: (bucket) => {
        this.#buckets.openFromLog(bucket);
        this.#host.bucketOpened(bucket);
      },
      dropBucket: (bucketId) => {
        this.restoreRuns.drop(bucketId);
        return this.#buckets.drop(bucketId);
      },
      isBucketOpen: (bucketId) => this.#buckets.has(bucketId),
      clearAllBuckets: () => this.#buckets.clearKeys(),
      raiseVersion: (version) => {
        this.#versionFloor = Math.max(this.#versionFloor, version);
      },
      getBucketName: (bucketId) => this.#buckets.get(bucketId)?.keyspace.bucket.name,
      beginRestoreRun: (bucketId, id) => this.restoreRuns.begin(bucketId, { id, version: this.version }),
      findRestoreRun: (bucketId) => this.restoreRuns.findId(bucketId, this.version),
      removeExpired: (bucketId, key, version) => {
        const keyspace = this.#prepared(bucketId)?.keyspace;
        keyspace?.expiry.noteRemovalApplied();
        return keyspace?.removeExpired(key, version) ?? false;
      },
      evict: (bucketId, key, version) => this.#prepared(bucketId)?.keyspace.evict(key, version) ?? false,
      getVersion: (bucketId, key) => {
        const open = this.#prepared(bucketId);
        return open === undefined ? undefined : (open.keyspace.find(key)?.version ?? 0);
      },
      isAbsentSince: (bucketId, key, position) => {
        const keyspace = this.#prepared(bucketId)?.keyspace;
        // `find` removes a record that has expired, and the removal counts like any other.
        if (keyspace === undefined || keyspace.find(key) !== undefined) return false;
        return keyspace.newestRemoved(key) < position;
      },
      executeWithChunks: (bucketId, args) => {
        const keyspace = this.#buckets.get(bucketId)?.keyspace;
        return keyspace === undefined ? unknownBucket(bucketId) : runWithChunks(this, keyspace, args);
      },
      applyEffects: (effects) =>
        applyEffects(effects, {
          noteRemoval: (removal) => this.#host.noteRemoval(removal),
          openBucket: (bucketId) => {
            const keyspace = this.#prepared(toOwnerBucketId(bucketId))?.keyspace;
            return isElementsBucket(bucketId) ? keyspace?.openElements() : keyspace;
          },
        }),
      execute: (bucketId, commandId, args, position = 0) =>
        this.#runNested(bucketId, commandId, args, position),
      read: (bucketId, commandId, args) => this.#readNested(bucketId, commandId, args),
    };
  }

  /** Returns an open bucket, which may differ from the command's own, prepared with the current command's version and time. */
  #prepared(bucketId: number): OpenBucket | undefined {
    const open = this.#buckets.get(bucketId);
    open?.keyspace.prepare(this.version, this.logTimeMs, this.logTimeMs, false);
    return open;
  }

  /**
   * Runs a command. `keyHash` is the key hash of its first key, or `NO_KEY_HASH` if that is not known. Throws `RecordDamaged` if a
   * record must be repaired first.
   *
   * A removed key in doubt does not count, because callers take a 1 for proof that it existed. Scripts and transactions do count it:
   * their writes may depend on the reply, and replicas of earlier releases must compute the same.
   */
  run(
    bucketId: number,
    definition: CommandDefinition,
    args: readonly Buffer[],
    keyHash: number,
    reading: boolean,
  ): Reply {
    const reply = this.#execute(bucketId, definition, args, keyHash, reading);
    if (definition.countsRemovals !== true || typeof reply !== 'number') return reply;
    return reply - this.#buckets.get(bucketId)!.keyspace.removalsInDoubt;
  }

  #execute(
    bucketId: number,
    definition: CommandDefinition,
    args: readonly Buffer[],
    keyHash: number,
    reading: boolean,
    position = 0,
  ): Reply {
    const wrongArity = checkArity(definition, args.length);
    if (wrongArity !== undefined) return wrongArity;
    const open = this.#buckets.get(bucketId);
    if (open === undefined) {
      // Control commands run before their bucket is open; all others need it.
      if (!definition.internal || definition.scope !== 'all-groups') return unknownBucket(bucketId);
      this.#closedContext.nowMs = this.logTimeMs;
      this.#closedContext.level = this.level;
      return definition.execute(this.#closedContext, args);
    }
    const use = definition.peeks === true ? PEEKED : COUNTED;
    open.keyspace.prepare(this.version, this.logTimeMs, this.logTimeMs, reading, use);
    open.keyspace.commandId = definition.id;
    open.keyspace.isInEntry = true;
    open.keyspace.level = this.level;
    if (keyHash !== NO_KEY_HASH) open.keyspace.cacheKeyHash(args[0]!, keyHash);
    open.context.nowMs = this.logTimeMs;
    open.context.seed = seedsEachCommand(this.level) ? deriveSeed(this.version, position) : this.version;
    open.context.level = this.level;
    try {
      if (reading) return open.keyspace.readMeter.run(definition, open.context, args);
      const fenced = isWorkerCommand(definition, args) ? checkFence(open.context) : undefined;
      if (fenced !== undefined) return fenced;
      const isWhole = definition.internal || !open.keyspace.hasDamage;
      if (isWhole) return definition.execute(open.context, args);
      // The command may hit a damaged record after it has changed others, so its writes must be undoable.
      return allOrNothing(open.keyspace, FREE, () => definition.execute(open.context, args));
    } catch (error) {
      return this.replyToThrown(nameDamagedKey(error, open.context, definition, args));
    }
  }

  #runNested(bucketId: number, commandId: number, args: readonly Buffer[], position: number): Reply {
    const definition = commandById(commandId);
    // Replicas of an older release do not know a command of a higher level.
    const keyMapping = this.#buckets.getKeyMapping(bucketId);
    if (definition === undefined || getLevel(definition) > this.level) return NOT_IN_TRANSACTION;
    if (!isForTransactions(definition, keyMapping) || definition.name === 'quoin.exec')
      return NOT_IN_TRANSACTION;
    const wrongArity = checkArity(definition, args.length);
    if (wrongArity !== undefined) return wrongArity;
    const slot =
      definition.scope === 'keys'
        ? computeCommandSlot(keyMapping, definition, args)
        : keyHashToSlot(keyMapping.firstKeyHash);
    if (slot !== NO_KEYS && slot !== this.slot) return NOT_IN_ONE_SLOT;
    return this.#execute(bucketId, definition, args, NO_KEY_HASH, false, position);
  }

  /** The key space is not prepared again, so it keeps its time, and remembers the expired keys that earlier parts have met. */
  #readNested(bucketId: number, commandId: number, args: readonly Buffer[]): Reply {
    const open = this.#buckets.get(bucketId);
    if (open === undefined) return unknownBucket(bucketId);
    const { keyspace, context } = open;
    const definition = commandById(commandId);
    if (
      definition?.isWrite !== false ||
      definition.internal ||
      !isForTransactions(definition, keyspace.keyMapping)
    )
      return NOT_IN_TRANSACTION;
    context.seed = deriveSeed(context.seed ?? 0, 1);
    try {
      return checkArity(definition, args.length) ?? keyspace.readMeter.run(definition, context, args, true);
    } catch (error) {
      return this.replyToThrown(nameDamagedKey(error, context, definition, args));
    }
  }

  /** Runs a command of an earlier entry, with that entry's version, time and level. */
  runDeferred({ version, timeMs, level, slot, bucketId, definition, args }: LateCommand): Reply {
    const saved = { version: this.version, logTimeMs: this.logTimeMs, level: this.level };
    this.#versionBeforeReplay = this.version;
    this.version = version;
    this.logTimeMs = timeMs;
    this.level = level;
    this.slot = slot;
    try {
      return this.run(bucketId, definition, args, NO_KEY_HASH, false);
    } finally {
      this.version = saved.version;
      this.logTimeMs = saved.logTimeMs;
      this.level = saved.level;
      this.#versionBeforeReplay = undefined;
    }
  }

  /** The version that the log has reached. Unlike `version`, it does not go back during a deferred command. */
  get reachedVersion(): number {
    return this.#versionBeforeReplay ?? this.version;
  }

  /**
   * Converts an exception to an error reply if the command hit a value of another type, or a record that is damaged on every
   * replica. Any other error is rethrown, so that the record can be repaired.
   */
  replyToThrown(error: unknown): ErrorReply {
    if (error instanceof CommandRejection) return error.reply;
    if (error instanceof RecordDamaged && (error.isLost || this.#host.isAlone()))
      return ErrorReply.from(error);
    throw error;
  }
}
