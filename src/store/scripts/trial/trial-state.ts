/** The parts of a state machine as a trial sees them: each reads through to the real one, and keeps its changes to itself. */
import { isElementsBucket, type KeyMapping, toOwnerBucketId } from '../../../base/key-mapping.js';
import type { ExecutionContext } from '../../../commands/definition.js';
import { needsSpace } from '../../../commands/definition.js';
import type { UsedScript } from '../../../commands/internal/scripts/quoin-effects.js';
import { quoinEval } from '../../../commands/internal/scripts/quoin-eval.js';
import { quoinExec } from '../../../commands/internal/scripts/quoin-exec.js';
import { getCallHash, getCallSource } from '../../../commands/internal/scripts/script-call.js';
import { ScriptSources } from '../../../commands/internal/scripts/sources.js';
import { RecordDamaged } from '../../../engine/repair/damage.js';
import type { KeyChangeRecord } from '../../../keyspace/change.js';
import { ErrorReply, type Reply } from '../../../keyspace/reply.js';
import { type OpenBucket, OpenBuckets, type OpenBucketsHost } from '../../buckets/open-buckets.js';
import { ChangeFeed } from '../../feed/change-feed.js';
import { GroupCommandRunner } from '../../machine/command-runner.js';
import { Scripts } from '../scripts.js';
import type { OverlayEngine } from './overlay-engine.js';

/** Opens a bucket when a command first uses it, so that a trial costs nothing for the others. */
export class TrialBuckets extends OpenBuckets {
  readonly #stored: OpenBuckets;

  constructor(stored: OpenBuckets, host: OpenBucketsHost) {
    super(host);
    this.#stored = stored;
  }

  override get(bucketId: number): OpenBucket | undefined {
    const open = super.get(bucketId);
    if (open !== undefined) return open;
    const owner = this.#stored.descriptions.get(toOwnerBucketId(bucketId));
    if (owner !== undefined && !super.has(owner.id)) this.open(owner);
    return super.get(bucketId);
  }

  override has(bucketId: number): boolean {
    return this.get(bucketId) !== undefined;
  }

  override getKeyMapping(bucketId: number): KeyMapping {
    return this.#stored.getKeyMapping(bucketId);
  }
}

/** Turns the changes of keys into parts of the effects. Watchers get them when the effects are applied. */
export class TrialFeed extends ChangeFeed {
  override isKept = true;
  readonly #overlays: ReadonlyMap<number, OverlayEngine>;

  constructor(overlays: ReadonlyMap<number, OverlayEngine>) {
    super(() => 0);
    this.#overlays = overlays;
  }

  override keeps(bucketId: number): boolean {
    return !isElementsBucket(bucketId);
  }

  override note(bucketId: number, change: KeyChangeRecord): void {
    this.#overlays.get(bucketId)?.noteChange(change);
  }
}

/** Remembers the script sources that earlier commands of the trial carried, and lists those that the running command uses. */
export class TrialSources extends ScriptSources {
  used: UsedScript[] = [];
  readonly #stored: ScriptSources;
  readonly #brought = new Map<string, Buffer>();

  constructor(stored: ScriptSources) {
    super(() => false);
    this.#stored = stored;
  }

  override use(hash: string, source: Buffer | undefined): void {
    const isNew = source !== undefined && !this.#stored.has(hash);
    if (isNew) this.#brought.set(hash, source);
    this.used.push({ hash, source: isNew ? source : undefined });
  }

  override find(hash: string, version: number): Buffer | undefined {
    return this.#brought.get(hash) ?? this.#stored.find(hash, version);
  }
}

export function scriptEnded(reason: string): ErrorReply {
  return ErrorReply.of('SCRIPT_LIMIT', `the script was ended because ${reason}; it has changed nothing`);
}

/** Returns the error for a script, given by its SHA-1, that must not run. */
export type CheckScript = (hash: string) => ErrorReply | undefined;

export class TrialScripts extends Scripts {
  /** The SHA-1 of the script that the running command started most recently. */
  running: string | undefined;
  readonly #sources: TrialSources;
  readonly #checkScript: CheckScript;

  constructor(sources: TrialSources, checkScript: CheckScript) {
    super(sources);
    this.#sources = sources;
    this.#checkScript = checkScript;
  }

  override run(context: ExecutionContext, args: readonly Buffer[], isReading: boolean): Reply {
    this.running = getCallHash(args);
    const error = this.#checkScript(this.running);
    if (error !== undefined) return error;
    // `follow` cannot see the sources in a transaction that came in chunks, and later calls may carry only their hashes.
    const source = isReading ? undefined : getCallSource(args);
    if (source !== undefined && this.#sources.find(this.running, context.keyspace.version) === undefined)
      this.#sources.use(this.running, source);
    return super.run(context, args, isReading);
  }
}

/** A trial has no undo, so a damaged record ends the whole command instead of one part of it. */
export class TrialRunner extends GroupCommandRunner {
  /** Set by each command outside a script that may need more space. */
  mayGrow = false;

  override run(...call: Parameters<GroupCommandRunner['run']>): Reply {
    const [, definition, args] = call;
    this.mayGrow ||=
      definition !== quoinEval && definition !== quoinExec && needsSpace(definition, args, this.level);
    return super.run(...call);
  }

  override replyToThrown(error: unknown): ErrorReply {
    if (error instanceof RecordDamaged) throw error;
    return super.replyToThrown(error);
  }
}
