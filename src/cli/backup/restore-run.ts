/** Writes the records of one backup into prepared buckets: plain strings and inline collections as they are read, everything else from `staging.ts`. */
import { LIMITS } from '../../base/limits.js';
import { isStructureKey, RESTORE_MARK_KEY } from '../../base/restore-mark.js';
import type { CommandArgv } from '../../client/transport/resp-client.js';
import { formatKey } from '../../engine/repair/damage.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import { decodeChunksMetadata, decodeMetadata, decodeString } from '../../types/collections/stored-value.js';
import { endRun } from './bucket-runs.js';
import { CollectionWriter, type CollectionWriterOptions, hasExpired, joinChunks } from './collections.js';
import { dumpInline } from './inline-collections.js';
import { RestoreMarks } from './marks.js';
import { type BucketCheck, RecordWriter, type RestoreCommands } from './record-writer.js';
import type { BatchTiming } from './slow-cluster.js';
import { SortedSpool, type SpooledRecord } from './sorted-spool.js';
import { type RecordGroup, type Staging, toSortName } from './staging.js';
import { checkHoldsCollections, type Target } from './targets.js';
import { toDumpCommand, toSetCommands, writesWholeKey } from './write-commands.js';

/** Further warnings about single keys are only counted. */
const MAX_WARNINGS = 20;
/** Small records take about twice their size in memory. */
const RUN_MEMORY_FACTOR = 2;

export interface RestoredKeys {
  readonly buckets: readonly { readonly name: string; readonly keys: number }[];
  readonly expired: number;
  /** Keys that no cluster can hold. Each caused a warning. */
  readonly skipped: number;
}

export interface RestoreRunOptions extends CollectionWriterOptions {
  readonly commands: RestoreCommands;
  /** The target buckets, by bucket id in the backup. Each is added before its first record is written. */
  readonly targets: ReadonlyMap<number, Target>;
  readonly warn: (text: string) => void;
  readonly timing?: BatchTiming;
  readonly checkBucket?: BucketCheck;
  /** Removes the bucket's fence together with its mark. Resolves to false if it has no fence. */
  readonly liftFence?: (bucket: string) => Promise<boolean>;
}

export class RestoreRun {
  readonly #options: RestoreRunOptions;
  readonly #writer: RecordWriter;
  readonly #collections: CollectionWriter;
  readonly #keys = new Map<Target, number>();
  /** The targets that have been given a key, by name, and the position of each (`marks.ts`). */
  readonly #begun = new Map<string, { readonly target: Target; position: number }>();
  readonly #sortedRun = new SortedSpool(Number.POSITIVE_INFINITY);
  #expired = 0;
  #skipped = 0;
  #warnings = 0;
  writtenKeys = 0;

  constructor(options: RestoreRunOptions) {
    this.#options = options;
    const marks = new RestoreMarks(options.commands);
    this.#writer = new RecordWriter(options.commands, options.timing, {
      check: options.checkBucket,
      findEvictionLimit: (name) => this.#begun.get(name)?.target.evictsAtBytes,
      leaveOut: (name, command) => this.#leaveOut(this.#begun.get(name)!.target, command),
      onWritten: (name, position) => marks.advance(this.#begun.get(name)!.target, position),
    });
    this.#collections = new CollectionWriter(this.#writer, marks, options);
  }

  get writtenBytes(): number {
    return this.#writer.sizeBytes;
  }

  /**
   * Writes a string or a collection that is stored in one record. A backup has them in the order of their key hashes, in which each
   * would change another page of a large key order. So they are then written in sorted runs.
   */
  async writeWhole(record: SpooledRecord): Promise<void> {
    const target = this.#options.targets.get(record.bucketId);
    if (target === undefined || this.#skipRestored(target, record)) return;
    if (target.hasStoredOrder !== true || (this.#keys.get(target) ?? 0) < LIMITS.maxUnsortedKeys) {
      await this.#writeRecord(record);
      this.#reach(target);
      return;
    }
    this.#sortedRun.put(toSortName(record.bucketId, record.key), record);
    if (this.#sortedRun.memoryBytes < RUN_MEMORY_FACTOR * LIMITS.sortedRunBytes) return;
    await this.#writeSortedRun();
    for (const begun of this.#begun.values()) this.#reach(begun.target);
  }

  /**
   * Moves the target's position past this key, and returns whether an earlier run has restored it. Keys of tables and queues are always
   * written: no application can delete them during a restore, and they must be complete.
   */
  #pass(target: Target, { key }: SpooledRecord): boolean {
    const begun = this.#begun.get(target.name) ?? { target, position: 0 };
    this.#begun.set(target.name, begun);
    return ++begun.position <= (target.progress?.position ?? 0) && !isStructureKey(key);
  }

  /** Like `#pass`, and counts a key that is restored already. */
  #skipRestored(target: Target, record: SpooledRecord): boolean {
    const isRestored = this.#pass(target, record);
    if (isRestored && this.#admits(target, record)) this.#count(target);
    return isRestored;
  }

  #reach({ name }: Target): void {
    this.#writer.reach(name, this.#begun.get(name)!.position);
  }

  async #writeSortedRun(): Promise<void> {
    for (const record of this.#sortedRun.drain()) await this.#writeRecord(record);
  }

  async #writeRecord(record: SpooledRecord): Promise<void> {
    const target = this.#options.targets.get(record.bucketId);
    if (target === undefined || !this.#admits(target, record)) return;
    const isLinearizable = getReplication(target.from).linearizable;
    const collection = isLinearizable ? decodeMetadata(record.value) : undefined;
    if (collection !== undefined && collection.id === undefined) {
      checkHoldsCollections(target.from, target);
      this.#count(target);
      const dumped = { ...record, value: dumpInline(collection) };
      await this.#writer.write(target.name, [toDumpCommand(target.run, dumped)]);
    } else
      await this.#set(target, isLinearizable ? { ...record, value: decodeString(record.value) } : record);
  }

  async #set(target: Target, record: SpooledRecord): Promise<void> {
    this.#count(target);
    await this.#writer.write(target.name, toSetCommands(target, record));
  }

  #count(target: Target): void {
    this.writtenKeys++;
    this.#keys.set(target, (this.#keys.get(target) ?? 0) + 1);
  }

  /** Returns whether the key is to be restored. If not, it is counted as expired or skipped. */
  #admits(target: Target, record: SpooledRecord): boolean {
    if (hasExpired(record)) this.#expired++;
    else if (record.key.length <= LIMITS.maxKeyBytes) return true;
    else {
      // Scripts of earlier versions could write such keys.
      this.#skipped++;
      this.#warn(target, record, `is left out: it is longer than the limit of ${LIMITS.maxKeyBytes} bytes`);
    }
    return false;
  }

  /** A key for which eviction finds no space is as good as evicted, unless a value that it should replace would stay. */
  #leaveOut(target: Target, command: CommandArgv): boolean {
    if (!writesWholeKey(command) || (target.hasKeys && target.run?.overwrites !== false)) return false;
    this.#warn(
      target,
      { key: Buffer.from(command[1]!) },
      'counts as evicted: maxMemory leaves no space for it',
    );
    return true;
  }

  #warn({ from }: Target, { key }: Pick<SpooledRecord, 'key'>, problem: string): void {
    if (++this.#warnings <= MAX_WARNINGS)
      this.#options.warn(`key ${formatKey(key)} of bucket '${from.name}' ${problem}`);
  }

  /** Writes the staged records, and then removes the marker keys of the incomplete restore. */
  async finish(staging: Staging): Promise<RestoredKeys> {
    const { commands, targets, warn, onProgress } = this.#options;
    await this.#writeSortedRun();
    for (const { record, hasElements } of staging.keys()) {
      const target = targets.get(record.bucketId);
      if (target === undefined) continue;
      if (!hasElements) {
        if (!this.#skipRestored(target, record)) await this.#writeRecord(record);
        this.#reach(target);
      }
      // QUOIN.PLACE would leave the elements of a former collection behind.
      else if (target.hasKeys && target.run === undefined && record.key.length <= LIMITS.maxKeyBytes)
        await this.#writer.write(target.name, [['DEL', record.key]]);
      onProgress();
    }
    await this.#writer.finish();
    for (const group of staging.groups()) {
      const target = targets.get(group.metadata.bucketId);
      if (target === undefined) continue;
      const isRestored = this.#pass(target, group.metadata);
      if (this.#admits(target, group.metadata)) await this.#writeGroup(target, group, isRestored);
      this.#reach(target);
      onProgress();
    }
    await this.#collections.finish(targets);
    for (const { name, run } of targets.values())
      if ((await this.#options.liftFence?.(name)) !== true)
        await endRun(commands.in(name), run, [RESTORE_MARK_KEY]);
    if (this.#warnings > MAX_WARNINGS) warn(`${this.#warnings - MAX_WARNINGS} more keys have such problems`);
    const buckets = [...targets.values()]
      .sort((left, right) => left.from.id - right.from.id)
      .map((target) => ({
        name: target.name,
        keys: this.#keys.get(target) ?? 0,
      }));
    return { buckets, expired: this.#expired, skipped: this.#skipped };
  }

  async #writeGroup(target: Target, group: RecordGroup, isRestored: boolean): Promise<void> {
    const { metadata } = group;
    const collection = decodeMetadata(metadata.value);
    if (collection?.id === undefined) {
      if (isRestored) this.#count(target);
      else
        await this.#set(target, {
          ...metadata,
          value: joinChunks(group, decodeChunksMetadata(metadata.value)!),
        });
      return;
    }
    const { isWritten, foundCount } = await this.#collections.write(target, group, collection, isRestored);
    if (isWritten) this.#count(target);
    else if (foundCount > 0) this.#expired++;
    else this.#skipped++;
    if (foundCount !== collection.count)
      this.#warn(target, metadata, `counts ${collection.count} elements, and the backup has ${foundCount}`);
  }

  /** Writes the records that were read before a failure. */
  async abort(): Promise<void> {
    await this.#writeSortedRun()
      .then(() => this.#writer.finish())
      .catch(() => undefined);
  }

  close(): Promise<void> {
    return this.#collections.close();
  }
}
