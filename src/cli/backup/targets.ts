/**
 * Prepares the buckets that a backup is restored into. They are created, must be empty, are emptied, or are overwritten.
 *
 * During a restore each bucket has one additional key, which names the backup. It lets a repeated command continue an interrupted
 * restore, and distinguishes a partial restore from other data. A bucket that can hold tables and queues also has a fence (`fence.ts`).
 *
 * Invariant: a bucket with keys is written unconditionally only with `--overwrite` or `--replace`.
 */

import { asList, asObject, type JsonObject } from '../../base/encoding/json-values.js';
import { invariant, QuoinError } from '../../base/errors.js';
import { toElementsBucketId } from '../../base/key-mapping.js';
import { formatAbandonCommand, RESTORE_FENCE_KEY, RESTORE_MARK_KEY } from '../../base/restore-mark.js';
import { formatKey } from '../../engine/repair/damage.js';
import type { CollectionId } from '../../keyspace/element-keys.js';
import { type BucketDescription, FIRST_BUILT_IN_ID } from '../../keyspace/types.js';
import type { BackupChunk } from '../../services/backup/format.js';
import type { ClusterClient } from '../clients/cluster-client.js';
import type { Commands } from '../clients/resp-commands.js';
import { beginRun, type DrawnRun, drawRun, IN_EVENTUAL_BUCKET } from './bucket-runs.js';
import { describeChangedNumber, type NamedBucket, planDatabases } from './databases.js';
import { type BucketCommands, CHECK_OTHER_RUN, RestoreFence, readRestoreKey } from './fence.js';
import { findPolicyDifferences, toNewBucket } from './policies.js';
import type { RestoreCommands } from './record-writer.js';
import { retryWhileSlow } from './slow-cluster.js';
import { findStrayKey } from './stray-keys.js';
import {
  type BucketRun,
  toDiscardCommand,
  toFlushCommand,
  toMarkCommand,
  type WrittenBucket,
} from './write-commands.js';

/** Ends the mark of a restore over former keys. No other run takes these for keys of the backup, and abandoning keeps them. */
export const MERGED_SUFFIX = '+';

/** What a restore does with the keys that a bucket has. */
type Plan = 'resume' | 'merge' | 'empty';

export interface Target extends WrittenBucket {
  /** The source bucket, as described in the backup. */
  readonly from: BucketDescription;
  readonly name: string;
  /** True if the bucket keeps the order of its keys on disk. */
  readonly hasStoredOrder?: boolean;
  /** Names the backup in the key that marks an incomplete restore. */
  readonly mark: string;
  /** True if the bucket keeps the keys of an interrupted restore, or its former ones. */
  readonly hasKeys: boolean;
  /** The position up to which earlier runs have restored the bucket (`marks.ts`), and the order in which it counts. */
  readonly progress?: { readonly order: RestoreOrder; readonly position: number };
  /** The memory limit of a bucket that evicts. */
  readonly evictsAtBytes?: number | undefined;
}

/** The keys of one file are restored in another order when it is read as a part of an archive. */
export type RestoreOrder = 'file' | 'archive';

export interface UnfinishedCollection {
  readonly key: Buffer;
  readonly id: CollectionId;
}

/** Returns whether a run continues an interrupted restore into a bucket that was empty, so that it may keep its collections. */
export function isResumedByRun({ hasKeys, mark, run }: Target): boolean {
  return hasKeys && run !== undefined && !mark.endsWith(MERGED_SUFFIX);
}

/** `a=b` restores bucket a as b. */
export function parseRenames(texts: readonly string[]): ReadonlyMap<string, string> {
  const renames = new Map<string, string>();
  for (const text of texts) {
    const [from = '', to = from, ...others] = text.split('=');
    if (from === '' || to === '' || others.length > 0)
      throw new QuoinError(
        'USAGE',
        `--bucket ${text}: must be NAME, or OLD=NEW to restore it under another name`,
      );
    renames.set(from, to);
  }
  if (new Set(renames.values()).size < renames.size)
    throw new QuoinError('USAGE', 'two buckets cannot be restored into one');
  return renames;
}

/** Throws unless a bucket can hold the collections of a bucket of the backup. */
export function checkHoldsCollections(
  from: BucketDescription,
  to: Pick<Target, 'name' | 'isLinearizable'>,
): void {
  if (!to.isLinearizable)
    throw new QuoinError(
      'NOT_SUPPORTED',
      `bucket '${from.name}' of the backup has hashes or other collections, which bucket '${to.name}' with quorum replication cannot hold`,
    );
}

/**
 * Writes the key that marks an incomplete restore. While a large collection is written, the value names it, so that the next run
 * can remove its elements. A position comes last, where 0.9 ignores it.
 */
export async function writeRestoreMarker(
  commands: RestoreCommands,
  { name, mark, ttlMs, run, progress }: Target,
  unfinished?: UnfinishedCollection,
  position = progress?.position ?? 0,
): Promise<void> {
  const parts =
    unfinished === undefined ? [] : [unfinished.id.toString('hex'), unfinished.key.toString('hex')];
  if (progress !== undefined && position > 0) parts.push(`${progress.order}=${position}`);
  const command = toMarkCommand(run, RESTORE_MARK_KEY, [mark, ...parts].join(' '), ttlMs !== 0);
  await retryWhileSlow(() => commands.in(name).writeIdempotent([command]));
}

/** Makes the cluster remove the elements of the unfinished collection that the mark names. */
export async function removeUnfinished(
  bucket: BucketCommands,
  run: BucketRun | undefined,
  [, id, key]: readonly string[],
): Promise<void> {
  if (id === undefined || key === undefined) return;
  const command = toDiscardCommand(run, Buffer.from(key, 'hex'), Buffer.from(id, 'hex'));
  await retryWhileSlow(() => bucket.writeIdempotent([command]));
}

export async function readRestoreMarker(bucket: BucketCommands): Promise<string[]> {
  return (await readRestoreKey(bucket, RESTORE_MARK_KEY))?.split(' ') ?? [];
}

export interface TargetsOptions {
  readonly client: Pick<ClusterClient, 'map' | 'request'>;
  readonly commands: Commands;
  /** Value of the key that marks an incomplete restore. */
  readonly mark: string;
  readonly order: RestoreOrder;
  readonly replaces: boolean;
  readonly overwrites?: boolean;
  /** Number of keys in the backup by bucket id, if they were counted. */
  readonly keys: ReadonlyMap<number, number> | undefined;
  /** Reads the backup once more. Undefined for a pipe. */
  readonly readBackup: (() => AsyncIterable<BackupChunk>) | undefined;
  /** Numbered databases of the backup without keys. They are created if their numbers are free. */
  readonly emptyDatabases: readonly NamedBucket[];
  readonly warn: (text: string) => void;
}

/** Only a bucket whose keys live together and are never evicted can hold tables and queues. */
function needsFence({ keys, eviction = 'noeviction', maxIdleMs = 0 }: JsonObject): boolean {
  return keys === 'together' && eviction === 'noeviction' && maxIdleMs === 0;
}

function findEvictionLimit({ eviction = 'noeviction', maxMemoryBytes = 0 }: JsonObject): number | undefined {
  return eviction === 'noeviction' || maxMemoryBytes === 0 ? undefined : Number(maxMemoryBytes);
}

/** Returns whether the bucket has a key other than a fence. */
async function holdsKeys(bucket: Commands): Promise<boolean> {
  const count = Number(await retryWhileSlow(() => bucket.read('DBSIZE')));
  return count > 1 || (count === 1 && (await readRestoreKey(bucket, RESTORE_FENCE_KEY)) === undefined);
}

/** Returns the ways out of an unfinished restore whose buckets may have later writes. */
export function adviseOnLaterWrites(buckets: readonly string[]): string {
  return `Add --overwrite to replace the keys that differ with those of the backup. Or keep what is there with '${formatAbandonCommand(buckets)} --keep'.`;
}

export class RestoreTargets {
  /** The buckets that are ready for records, by the bucket ids of the backup. */
  readonly opened = new Map<number, Target>();
  readonly #wanted: ReadonlyMap<number, NamedBucket>;
  readonly #options: TargetsOptions;
  readonly #groupSize: number;
  /** The buckets that the cluster had before the restore, and those that the restore has created, by name. */
  readonly #existing = new Map<string, JsonObject>();
  readonly #created = new Map<string, JsonObject>();
  readonly #plans = new Map<string, Plan>();
  readonly #runs = new Map<string, DrawnRun>();
  readonly #fences = new Map<string, RestoreFence>();

  constructor(wanted: readonly NamedBucket[], options: TargetsOptions) {
    this.#wanted = new Map(wanted.map((named) => [named.bucket.id, named]));
    this.#options = options;
    const groups = asList(options.client.map.groups).map(asObject);
    this.#groupSize = Math.max(
      1,
      ...groups.map(({ id, members }) => (id === 0 ? 0 : asList(members).length)),
    );
  }

  /** The names of the buckets in which the restore has begun and not ended. */
  get unfinished(): string[] {
    return [...this.#wanted.values()]
      .filter(({ bucket, name }) => this.#fences.get(name)?.isRaised ?? this.opened.has(bucket.id))
      .map(({ name }) => name);
  }

  get needsOverwriteToResume(): boolean {
    const { replaces, overwrites } = this.#options;
    return !replaces && !overwrites && [...this.opened.values()].some(({ run }) => run === undefined);
  }

  /** Checks that all buckets can be restored, and only then creates the numbered databases. */
  async prepare(): Promise<void> {
    const { client, commands, keys, replaces, emptyDatabases } = this.#options;
    const { buckets, nextId } = await retryWhileSlow(() => client.request('GET', '/v1/buckets'));
    for (const bucket of asList(buckets).map(asObject)) this.#existing.set(String(bucket.name), bucket);
    const full: string[] = [];
    for (const { bucket, name } of this.#wanted.values()) {
      const found = this.#existing.get(name);
      if (found === undefined) continue;
      if (keys?.has(toElementsBucketId(bucket.id)) === true)
        checkHoldsCollections(bucket, { name, isLinearizable: found.linearizable === true });
      await this.#drawRun(name, found);
      if (!(await holdsKeys(commands.in(name)))) continue;
      const plan = await this.#choosePlan({ bucket, name }, found);
      this.#plans.set(name, plan);
      if (plan === 'empty') full.push(`'${name}'`);
    }
    if (full.length > 0 && !replaces)
      throw new QuoinError(
        'BUCKET_NOT_EMPTY',
        `${full.length === 1 ? 'bucket' : 'buckets'} ${full.join(', ')} already ${full.length === 1 ? 'holds' : 'hold'} keys; nothing was restored`,
      );
    const candidates = [...this.#wanted.values(), ...emptyDatabases];
    for (const planned of planDatabases(candidates, new Set(this.#existing.keys()), Number(nextId)))
      await this.#findOrCreate(planned);
  }

  /** The mark of a renamed bucket names its source, so that no other bucket of the backup resumes its restore. */
  #formatMark({ bucket, name }: NamedBucket): string {
    return bucket.name === name ? this.#options.mark : `${this.#options.mark}:${bucket.id}`;
  }

  /** Draws once for each bucket. */
  async #drawRun(name: string, { linearizable }: JsonObject): Promise<DrawnRun> {
    if (linearizable !== true) return { uncheckedReason: IN_EVENTUAL_BUCKET };
    const { commands, replaces, overwrites = false } = this.#options;
    const drawn = this.#runs.get(name) ?? (await drawRun(commands.in(name), replaces || overwrites));
    this.#runs.set(name, drawn);
    return drawn;
  }

  /** For a bucket with keys. Rejects if the restore needs a flush or unconditional writes that the operator has not asked for. */
  async #choosePlan(named: NamedBucket, found: JsonObject): Promise<Plan> {
    const { commands, replaces, overwrites } = this.#options;
    const { name } = named;
    const mark = this.#formatMark(named);
    const bucket = commands.in(name);
    const isMarked = (await readRestoreMarker(bucket))[0] === mark;
    if (!isMarked && !overwrites) return 'empty';
    if (needsFence(found)) {
      // A mark without its fence comes from an earlier release, and tables or queues may have been written since.
      if (replaces && !(await new RestoreFence(bucket, name, mark).isWriting())) return 'empty';
      const error = await this.#checkStrayKeys(named);
      if (error !== undefined && replaces) return 'empty';
      if (error !== undefined) throw error;
    }
    if (!isMarked) return 'merge';
    const { uncheckedReason } = await this.#drawRun(name, found);
    if (uncheckedReason === undefined || replaces || overwrites) return 'resume';
    throw new QuoinError(
      'BUCKET_NOT_EMPTY',
      `the restore into bucket '${name}' was not resumed: ${uncheckedReason}, it cannot tell its own keys from later writes`,
      { remedy: adviseOnLaterWrites([name]) },
    );
  }

  async #checkStrayKeys({ bucket, name }: NamedBucket): Promise<QuoinError | undefined> {
    const { commands, readBackup } = this.#options;
    const stray = await findStrayKey(commands.in(name), bucket.id, readBackup?.());
    if (stray === undefined) return undefined;
    const reason =
      readBackup === undefined
        ? 'its tables and queues can be compared only with a file, not with a pipe'
        : `its tables or queues have keys that the backup lacks, such as ${formatKey(stray)}`;
    return new QuoinError('BUCKET_NOT_EMPTY', `bucket '${name}' was not restored: ${reason}`, {
      remedy: `If it has been in use, first run 'quoin backup NEW-FILE --bucket ${name}'. Then use --replace to flush it and begin again.`,
    });
  }

  needsOpening(bucketId: number): boolean {
    return !this.opened.has(bucketId) && this.#wanted.has(bucketId);
  }

  /** Creates, empties and marks the target of a bucket of the backup. */
  async open(bucketId: number): Promise<void> {
    invariant(this.needsOpening(bucketId), 'a wanted bucket is emptied once');
    const { commands, order } = this.#options;
    const named = this.#wanted.get(bucketId)!;
    const { bucket: from, name } = named;
    const plan = this.#plans.get(name) ?? 'empty';
    const mark = this.#formatMark(named) + (plan === 'merge' ? MERGED_SUFFIX : '');
    if (!this.#existing.has(name)) await this.#createPreceding(named);
    const found = await this.#findOrCreate(named);
    this.#warnOfDifferences(named, found);
    const { run } = await this.#drawRun(name, found);
    let target: Target = {
      from,
      name,
      ttlMs: Number(found.ttlMs ?? 0),
      isLinearizable: found.linearizable === true,
      hasStoredOrder: found.keys === 'together' && found.engine !== 'memory',
      mark,
      hasKeys: plan !== 'empty',
      run,
      progress: { order, position: 0 },
      evictsAtBytes: findEvictionLimit(found),
    };
    const bucket = commands.in(name);
    const fence = needsFence(found) ? new RestoreFence(bucket, name, mark, run) : undefined;
    if (fence !== undefined) this.#fences.set(name, fence);
    await beginRun(bucket, run);
    if (plan === 'empty') await this.#empty(target, fence);
    else if (plan === 'merge') await this.#beginMerge(named, target, fence);
    else {
      const position = await this.#resume(target, fence);
      // Spread keys are in other logs than the mark, which may have lost acknowledged writes. Those would look like deleted keys.
      if (found.keys === 'together') target = { ...target, progress: { order, position } };
    }
    await writeRestoreMarker(commands, target);
    await fence?.beginWriting();
    this.opened.set(bucketId, target);
  }

  /** Rejects if the bucket has passed to an application or another restore. */
  async checkFence(name: string): Promise<void> {
    await this.#fences.get(name)?.check();
  }

  /** Lets tables and queues use the bucket again. Returns false if it has no fence. */
  async liftFence(name: string): Promise<boolean> {
    const fence = this.#fences.get(name);
    await fence?.lift();
    return fence !== undefined;
  }

  /** The numbers of new buckets follow the order of the backup, whichever of them a pipe delivers first. */
  async #createPreceding(named: NamedBucket): Promise<void> {
    for (const other of this.#wanted.values()) {
      if (other === named) return;
      if (other.bucket.id < FIRST_BUILT_IN_ID) await this.#findOrCreate(other);
    }
  }

  async #findOrCreate({ bucket, name }: NamedBucket): Promise<JsonObject> {
    const known = this.#existing.get(name) ?? this.#created.get(name);
    if (known !== undefined) return known;
    const created = await this.#options.client.request(
      'POST',
      '/v1/buckets',
      toNewBucket(bucket, name, this.#groupSize),
    );
    this.#created.set(name, created);
    return created;
  }

  /** Returns the position at which to go on. */
  async #resume({ name, mark, run }: Target, fence: RestoreFence | undefined): Promise<number> {
    const { commands, order } = this.#options;
    const bucket = commands.in(name);
    const marker = await readRestoreMarker(bucket);
    if (marker[0] !== mark)
      throw new QuoinError('CONDITION_FAILED', `the restore into bucket '${name}' has ended meanwhile`, {
        remedy: CHECK_OTHER_RUN,
      });
    await removeUnfinished(bucket, run, marker);
    const [, markedOrder, position] = /^(\w+)=(\d+)$/.exec(marker.at(-1)!) ?? [];
    if (markedOrder !== order || run?.overwrites !== false) return 0;
    // A flush removes the fence, and a run that has not noticed it yet writes its mark again.
    return (await fence?.isWriting()) === false ? 0 : Number(position);
  }

  async #beginMerge(
    named: NamedBucket,
    { mark, run }: Target,
    fence: RestoreFence | undefined,
  ): Promise<void> {
    const bucket = this.#options.commands.in(named.name);
    if (fence !== undefined) {
      const former = await readRestoreKey(bucket, RESTORE_FENCE_KEY);
      await fence.raise();
      // An application may have added a row just before the fence stood.
      const error = await this.#checkStrayKeys(named);
      if (error !== undefined) {
        await fence.withdraw(former);
        throw error;
      }
    }
    const marker = await readRestoreMarker(bucket);
    // Without a run, only a collection that this backup writes again may lose its elements.
    if (run !== undefined || marker[0] === mark) await removeUnfinished(bucket, run, marker);
  }

  async #empty({ name, run }: Target, fence: RestoreFence | undefined): Promise<void> {
    const { commands, replaces } = this.#options;
    const bucket = commands.in(name);
    if (fence === undefined) {
      if (replaces && this.#existing.has(name) && (await holdsKeys(bucket)))
        await bucket.write(...toFlushCommand(run));
      return;
    }
    if (!(await holdsKeys(bucket))) {
      await fence.raise();
      // An application may have written just before the fence stood.
      if (!(await holdsKeys(bucket))) return;
    }
    if (replaces) return await fence.flush();
    if (fence.isRaised) await fence.withdraw();
    throw new QuoinError('BUCKET_NOT_EMPTY', `bucket '${name}' has been written since the restore began`);
  }

  #warnOfDifferences({ bucket, name }: NamedBucket, found: JsonObject): void {
    const { warn } = this.#options;
    const differences = this.#existing.has(name) ? findPolicyDifferences(bucket, found, this.#groupSize) : [];
    if (differences.length > 0)
      warn(
        `bucket '${name}' keeps its policy, which 'quoin bucket update' changes: ${differences.join('; ')}`,
      );
    const changedNumber = describeChangedNumber(
      { bucket, name },
      Number(found.id),
      new Set(this.#existing.keys()),
    );
    if (changedNumber !== undefined) warn(changedNumber);
  }
}
