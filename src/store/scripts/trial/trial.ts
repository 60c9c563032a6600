/**
 * Runs the commands of one future entry on the leader, with the versions and the time that the entry will have, and without changing
 * the state machine. Commands with scripts yield their effects. Plain commands run only so that later scripts see their results.
 *
 * Invariants:
 * - a trial lives within one iteration of the event loop, during which no entry is applied;
 * - applying the effects of a command leaves the state that running it would have left;
 * - after a command that did not complete the trial is over, because the overlays may hold a part of its writes.
 */

import { asError } from '../../../base/errors.js';
import { isElementsBucket, toOwnerBucketId } from '../../../base/key-mapping.js';
import { LIMITS } from '../../../base/limits.js';
import { MEASURING_STEP_BYTES, MEMORY_GUARD } from '../../../base/memory/guard.js';
import { findFirstKey } from '../../../commands/command-keys.js';
import type { BucketCommand } from '../../../commands/definition.js';
import { encodeUsedScript } from '../../../commands/internal/scripts/quoin-effects.js';
import { quoinExec } from '../../../commands/internal/scripts/quoin-exec.js';
import type { ScriptSources } from '../../../commands/internal/scripts/sources.js';
import { RecordDamaged } from '../../../engine/repair/damage.js';
import { isChunkKey, isRemovalMarkerKey } from '../../../keyspace/element-keys.js';
import { packReply } from '../../../keyspace/packed-replies.js';
import { ErrorReply, type Reply } from '../../../keyspace/reply.js';
import { admitReply } from '../../../keyspace/reply-admission.js';
import { encodeReply } from '../../../keyspace/reply-codec.js';
import { isLongerThan } from '../../../keyspace/reply-parts.js';
import { ScriptEnded, type TimeLimit, TOO_MUCH_MEMORY } from '../../../lua/meter.js';
import type { OpenBuckets, OpenBucketsHost } from '../../buckets/open-buckets.js';
import { MIN_RECORD_BYTES } from '../../expiry/retention.js';
import { NO_KEY_HASH } from '../../machine/key-prefetcher.js';
import { RecordCopies } from '../../machine/record-copies.js';
import { type RemovedVersions, TrialRemovals } from '../../slots/removed-versions.js';
import type { ScriptNode } from '../script-node.js';
import { wasEnded } from '../scripts.js';
import { type BucketEffects, type Effect, encodeEffects } from './effects.js';
import { OverlayEngine, type OverlayHost } from './overlay-engine.js';
import {
  type CheckScript,
  scriptEnded,
  TrialBuckets,
  TrialFeed,
  TrialRunner,
  TrialScripts,
  TrialSources,
} from './trial-state.js';

/** The time limit is checked after accesses worth this many bytes. One access counts as `ACCESS_BYTES` besides its data. */
const BYTES_PER_CHECK = 256 * 1024;
const ACCESS_BYTES = 1024;
const TOO_MANY_EFFECTS = `it writes more than ${LIMITS.maxEffectsBytes / 2 ** 20} MB`;
/** A removal marker stands for more than 16 elements (`element-space.ts`), which stop counting as used memory. */
const MIN_MARKED_BYTES = 16 * MIN_RECORD_BYTES;
const NO_BYTES = Buffer.alloc(0);
const NO_EFFECTS = encodeEffects([], []);
const NO_COPIES = new RecordCopies();

/** The state machine as of its last entry, and the entry that follows. */
export interface TrialBase extends Pick<OpenBucketsHost, 'group' | 'slots' | 'isReflected'> {
  readonly buckets: OpenBuckets;
  readonly removed: RemovedVersions;
  readonly sources: ScriptSources;
  readonly node: ScriptNode | undefined;
  readonly isAlone: boolean;
  readonly firstVersion: number;
  readonly logTimeMs: number;
  readonly level: number;
  findSlot(command: BucketCommand): number;
}

export interface TrialLimits {
  readonly timeLimit: TimeLimit;
  readonly countRecord: OverlayHost['countRecord'];
  readonly checkScript: CheckScript;
}

/** A command with scripts, as `quoin.effects`. */
export interface Evaluation {
  readonly args: readonly Buffer[];
  readonly reply: Reply;
  /** The memory that the effects add to each bucket; 0 without a memory bound. It is empty if the command only reads and deletes. */
  readonly growthBytes: ReadonlyMap<number, number>;
  /** This is false when the command was ended or rolled back. It then has no effects, and the trial is over. */
  readonly isComplete: boolean;
}

export class Trial implements OverlayHost {
  readonly countRecord: OverlayHost['countRecord'];
  readonly #base: TrialBase;
  readonly #timeLimit: TimeLimit;
  readonly #overlays = new Map<number, OverlayEngine>();
  readonly #removals: TrialRemovals;
  readonly #sources: TrialSources;
  readonly #scripts: TrialScripts;
  readonly #runner: TrialRunner;
  #bytesUntilCheck = BYTES_PER_CHECK;
  #effectBytes = 0;
  #accessedBytes = 0;

  constructor(base: TrialBase, { timeLimit, countRecord, checkScript }: TrialLimits) {
    this.countRecord = countRecord;
    this.#base = base;
    this.#timeLimit = timeLimit;
    this.#removals = new TrialRemovals(base.removed);
    this.#sources = new TrialSources(base.sources);
    this.#scripts = new TrialScripts(this.#sources, checkScript);
    this.#scripts.timeLimit = timeLimit;
    this.#scripts.node = base.node;
    const runner = new TrialRunner({ bucketOpened: () => {}, isAlone: () => false, noteRemoval: () => {} });
    runner.logTimeMs = base.logTimeMs;
    runner.level = base.level;
    runner.setBuckets(
      new TrialBuckets(base.buckets, {
        group: base.group,
        slots: base.slots,
        isReflected: base.isReflected,
        engines: { has: ({ id }) => base.buckets.has(id), open: ({ id }) => this.#openOverlay(id) },
        control: runner.control,
        scripts: this.#scripts,
        removed: this.#removals,
        copies: NO_COPIES,
        feed: new TrialFeed(this.#overlays),
        isTrial: true,
        heldSlots: () => [],
      }),
    );
    this.#runner = runner;
  }

  #openOverlay(bucketId: number): OverlayEngine {
    const overlay = new OverlayEngine(this.#base.buckets.target(bucketId)!.engine, this);
    this.#overlays.set(bucketId, overlay);
    return overlay;
  }

  meter(bytes: number): void {
    this.#bytesUntilCheck -= ACCESS_BYTES + bytes;
    this.#accessedBytes += ACCESS_BYTES + bytes;
    if (this.#bytesUntilCheck > 0) return;
    const addedBytes = BYTES_PER_CHECK - this.#bytesUntilCheck;
    this.#bytesUntilCheck = BYTES_PER_CHECK;
    if (this.#timeLimit.isExpired()) throw new ScriptEnded('it runs too long');
    // A single command can fill the memory without a step of Lua. Small scripts are not the cause of a shortage.
    if (this.#accessedBytes > MEASURING_STEP_BYTES && !MEMORY_GUARD.mayKeep(addedBytes, this.#accessedBytes))
      throw new ScriptEnded(TOO_MUCH_MEMORY);
  }

  noteEffectBytes(bytes: number): void {
    this.#effectBytes += bytes;
    if (this.#effectBytes > LIMITS.maxEffectsBytes) throw new ScriptEnded(TOO_MANY_EFFECTS);
  }

  #run(command: BucketCommand, position: number): Reply {
    const { bucketId, definition, args } = command;
    const runner = this.#runner;
    for (const overlay of this.#overlays.values()) overlay.discardEffects();
    this.#removals.take();
    this.#sources.used = [];
    this.#scripts.running = undefined;
    this.#effectBytes = 0;
    this.#accessedBytes = 0;
    this.#scripts.mayGrow = false;
    runner.mayGrow = false;
    runner.version = this.#base.firstVersion + position;
    runner.slot = this.#base.findSlot(command);
    this.#scripts.follow(definition, args, runner.version);
    return runner.run(bucketId, definition, args, NO_KEY_HASH, false);
  }

  /** Runs a write without scripts at a position of the entry. Returns false when its result is unknown, and the trial is over. */
  runPlain(command: BucketCommand, position: number): boolean {
    if (!isTriable(command)) return false;
    try {
      const reply = this.#run(command, position);
      return !mayHaveRolledBack(command, reply);
    } catch {
      // The command runs again when its entry is applied, and hits the same error there.
      return false;
    }
  }

  /** Runs a command with scripts at a position of the entry. Returns undefined when a damaged record must be repaired first. */
  evaluate(command: BucketCommand, position: number): Evaluation | undefined {
    try {
      const reply = this.#run(command, position);
      return wasEnded(reply) || mayHaveRolledBack(command, reply)
        ? this.fail(command, reply)
        : this.#complete(command, reply);
    } catch (error) {
      if (error instanceof RecordDamaged)
        return error.isLost || this.#base.isAlone ? this.fail(command, ErrorReply.from(error)) : undefined;
      const reason =
        error instanceof ScriptEnded ? error.message : `of an internal error (${asError(error).message})`;
      return this.fail(command, scriptEnded(reason));
    }
  }

  #complete(command: BucketCommand, reply: Reply): Evaluation {
    const growthBytes = new Map<number, number>();
    const buckets: BucketEffects[] = [];
    for (const [bucketId, overlay] of this.#overlays) {
      const ownerId = toOwnerBucketId(bucketId);
      const isBounded = this.#base.buckets.enforcers.has(ownerId);
      let bytes = isBounded ? overlay.measureGrowth() : 0;
      const effects = overlay.takeEffects();
      if (effects.length === 0) continue;
      if (isBounded && isElementsBucket(bucketId))
        bytes -= MIN_MARKED_BYTES * effects.filter(isNewMarker).length;
      if (this.#scripts.mayGrow || this.#runner.mayGrow)
        growthBytes.set(ownerId, (growthBytes.get(ownerId) ?? 0) + bytes);
      if (isElementsBucket(bucketId)) buckets.unshift({ bucketId, effects });
      else buckets.push({ bucketId, effects });
    }
    // A new leader must be able to repeat the reply only if the command has changed something, for example popped an element.
    const isLogged = buckets.length > 0 || !isLongerThan(reply, LIMITS.maxRememberedReplyBytes);
    if (isLogged && isLongerThan(reply, LIMITS.maxEffectsBytes - this.#effectBytes))
      throw new ScriptEnded(`${TOO_MANY_EFFECTS}, with its reply`);
    const effects = encodeEffects(this.#removals.take(), buckets);
    const args = this.#toArguments(command, effects, isLogged ? encodeReply(reply) : NO_BYTES);
    return {
      args,
      reply: isLogged ? reply : admitReply(packReply(reply), true),
      growthBytes,
      isComplete: true,
    };
  }

  /** Returns the result of a command that has no effects, and fails with this reply. */
  fail(command: BucketCommand, reply: Reply): Evaluation {
    const args = this.#toArguments(command, NO_EFFECTS, encodeReply(reply));
    return { args, reply, growthBytes: new Map(), isComplete: false };
  }

  #toArguments({ definition, args }: BucketCommand, effects: Buffer, reply: Buffer): Buffer[] {
    return [findFirstKey(definition, args)!, effects, reply, ...this.#sources.used.map(encodeUsedScript)];
  }

  /** The SHA-1 of the script that the last command started most recently, or undefined if it started none. */
  get lastScript(): string | undefined {
    return this.#scripts.running;
  }

  /** Counts the reads of the trial as uses of their keys, for eviction. */
  finish(): void {
    for (const overlay of this.#overlays.values()) overlay.touchUsedKeys();
  }
}

/** A transaction that fails as a whole may have rolled back, which an overlay cannot do. */
function mayHaveRolledBack({ definition }: BucketCommand, reply: Reply): boolean {
  return definition === quoinExec && reply instanceof ErrorReply;
}

function isNewMarker({ key, record }: Effect): boolean {
  return record !== undefined && isRemovalMarkerKey(key) && !isChunkKey(key);
}

/** Returns whether a trial can run the command. An overlay does not support commands on whole buckets. */
function isTriable({ definition }: BucketCommand): boolean {
  return definition.scope !== 'all-groups' || definition.name === 'quoin.load-script';
}
