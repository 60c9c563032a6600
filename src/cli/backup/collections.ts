/**
 * Writes the collections of a backup in the form in which they were stored.
 *
 * Invariants:
 * - a collection gets a new id, so nothing that the bucket held before, or still has to remove, can affect its elements;
 * - its metadata follows its elements and has their actual count, so clients see all of it or nothing;
 * - a field gets its TTL when the metadata exists, because the cluster lowers the count when the field expires.
 */

import { randomBytes } from 'node:crypto';
import { QuoinError } from '../../base/errors.js';
import type { CommandArgv } from '../../client/transport/resp-client.js';
import { KEY_LENGTH_END } from '../../engine/legacy/truncated-keys.js';
import {
  type CollectionId,
  ID_BYTES,
  NAME_AT,
  SECTION_AT,
  toRestoredId,
} from '../../keyspace/element-keys.js';
import { findCountedRange, isCounted } from '../../types/collections/element-count.js';
import {
  type ChunksMetadata,
  type CollectionMetadata,
  encodeMetadata,
} from '../../types/collections/stored-value.js';
import { getChunkOffset } from '../../types/large-strings/chunked-string.js';
import { decodeMember } from '../../types/members.js';
import { ORDER, toOrderName } from '../../types/sorted-set.js';
import { GROUP_RECORDS } from '../../types/stream/stream.js';
import { capDeliveryTime } from '../../types/stream/stream-group.js';
import type { RestoreMarks } from './marks.js';
import type { RecordWriter } from './record-writer.js';
import { SortedSpool, type SpooledRecord } from './sorted-spool.js';
import type { RecordGroup } from './staging.js';
import { checkHoldsCollections, isResumedByRun, type Target } from './targets.js';
import { encodeField, toCollectionCommand, toElementCommand, toFieldTtlCommand } from './write-commands.js';

const NOTHING = Buffer.alloc(0);
/** A collection that fills more than this share of a batch is sent in several pipelines. */
const PIPELINE_SHARE = 0.5;

export function hasExpired({ expiresAtMs }: Pick<SpooledRecord, 'expiresAtMs'>): boolean {
  return expiresAtMs !== 0 && expiresAtMs <= Date.now();
}

/** Joins the chunks of a large string into its value. */
export function joinChunks({ metadata, elements }: RecordGroup, { length }: ChunksMetadata): Buffer {
  const chunks: Buffer[] = [];
  let joinedBytes = 0;
  for (const { key, value } of elements) {
    if (getChunkOffset(key) !== joinedBytes) break;
    chunks.push(value);
    joinedBytes += value.length;
  }
  if (joinedBytes !== length)
    throw new QuoinError('BACKUP_DAMAGED', `chunks of the value of '${metadata.key.toString()}' are missing`);
  return Buffer.concat(chunks);
}

export interface WrittenCollection {
  /** False if the collection has no live element, in which case it is not written. */
  readonly isWritten: boolean;
  /** Number of elements in the backup, including expired fields. */
  readonly foundCount: number;
}

export interface CollectionWriterOptions {
  /** Called often while staged records are written. */
  readonly onProgress: () => void;
  /** Returns random bytes for the ids of collections. The simulator passes a seeded source. */
  readonly drawBytes?: ((sizeBytes: number) => Buffer) | undefined;
  /** The target's cluster time. No pending entry of a stream counts as delivered after it. */
  readonly clusterTimeMs?: number;
}

export class CollectionWriter {
  readonly #clusterTimeMs: number;
  readonly #marks: RestoreMarks;
  readonly #writer: RecordWriter;
  readonly #onProgress: () => void;
  readonly #drawBytes: (sizeBytes: number) => Buffer;
  /** The TTLs of hash fields, which `finish` sets. The value of each record comes from `encodeField`. */
  readonly #fieldTtls = new SortedSpool();
  #fieldTtlCount = 0;

  constructor(writer: RecordWriter, marks: RestoreMarks, options: CollectionWriterOptions) {
    const { onProgress, drawBytes = randomBytes, clusterTimeMs = Number.POSITIVE_INFINITY } = options;
    this.#clusterTimeMs = clusterTimeMs;
    this.#drawBytes = drawBytes;
    this.#marks = marks;
    this.#writer = writer;
    this.#onProgress = onProgress;
  }

  /** If an earlier run has restored the collection, this writes only the TTLs of its fields. */
  async write(
    target: Target,
    group: RecordGroup,
    collection: CollectionMetadata,
    isRestored: boolean,
  ): Promise<WrittenCollection> {
    checkHoldsCollections(target.from, target);
    const { key, expiresAtMs } = group.metadata;
    const id = toRestoredId(this.#drawBytes(ID_BYTES));
    const counts = { found: 0, live: 0 };
    const commands: CommandArgv[] = [];
    let sizeBytes = 0;
    let sentCount = 0;
    let isLarge = false;
    for (const [name, value] of this.#selectElements(target, group, collection, id, counts)) {
      if (isRestored) continue;
      commands.push(toElementCommand(target.run, key, name, value));
      sentCount++;
      sizeBytes += key.length + name.length + value.length;
      if (this.#writer.limit.computeShare(commands.length, sizeBytes) < PIPELINE_SHARE) continue;
      if (!isLarge) await this.#marks.setUnfinished(target, { key, id });
      isLarge = true;
      await this.#writer.write(target.name, commands.splice(0));
      sizeBytes = 0;
      this.#onProgress();
    }
    if (counts.live === 0 && collection.type !== 'stream')
      return { isWritten: false, foundCount: counts.found };
    if (isRestored) return { isWritten: true, foundCount: counts.found };
    if (isLarge) await this.#writer.finish();
    const stored = encodeMetadata({ ...collection, id, count: counts.live });
    commands.push(toCollectionCommand(target.run, { key, value: stored, expiresAtMs }, sentCount));
    await this.#writer.write(target.name, commands);
    if (isLarge) {
      await this.#writer.finish();
      await this.#marks.setUnfinished(target, undefined);
    }
    return { isWritten: true, foundCount: counts.found };
  }

  /** Yields the records to write, named by id, section and name, and counts the elements among them. */
  *#selectElements(
    target: Target,
    { metadata, elements }: RecordGroup,
    collection: CollectionMetadata,
    id: CollectionId,
    counts: { found: number; live: number },
  ): Generator<readonly [name: Buffer, value: Buffer], void> {
    const counted = findCountedRange(collection);
    for (const element of elements) {
      const { key, value } = element;
      // An earlier restore has destroyed this element. The caller warns that it is missing.
      if (key.length >= KEY_LENGTH_END) continue;
      const sectionAndName = key.subarray(SECTION_AT);
      if (!isCounted(counted, key)) {
        // The groups of a stream are copied. The order of a sorted set and the owner of a hash are derived from the elements.
        if (collection.type === 'stream' && sectionAndName[0]! > 1)
          yield [Buffer.concat([id, sectionAndName]), this.#toGroupValue(element)];
        continue;
      }
      counts.found++;
      if (hasExpired(element)) {
        // An earlier run may have written this field, and ended before it could set its TTL.
        if (isResumedByRun(target)) this.#keepFieldTtl(metadata, element);
        continue;
      }
      counts.live++;
      yield [Buffer.concat([id, sectionAndName]), value];
      if (collection.type === 'zset') {
        const name = toOrderName(decodeMember(key.subarray(NAME_AT)), value.readDoubleBE());
        yield [Buffer.concat([id, Buffer.of(ORDER), name]), NOTHING];
      }
      if (element.expiresAtMs !== 0) this.#keepFieldTtl(metadata, element);
    }
  }

  #toGroupValue({ key, value }: SpooledRecord): Buffer {
    return key[SECTION_AT] === GROUP_RECORDS
      ? capDeliveryTime(key.subarray(NAME_AT), value, this.#clusterTimeMs)
      : value;
  }

  #keepFieldTtl(metadata: SpooledRecord, { key, value, expiresAtMs }: SpooledRecord): void {
    const name = Buffer.from(String(this.#fieldTtlCount++));
    const field = encodeField(decodeMember(key.subarray(NAME_AT)), value);
    this.#fieldTtls.put(name, { ...metadata, value: field, expiresAtMs });
  }

  /** Sets the TTLs of hash fields. Call it after the last `write`. */
  async finish(targets: ReadonlyMap<number, Target>): Promise<void> {
    await this.#writer.finish();
    for (const record of this.#fieldTtls.drain()) {
      const { name, run } = targets.get(record.bucketId)!;
      await this.#writer.write(name, [toFieldTtlCommand(run, record)]);
    }
    await this.#writer.finish();
  }

  close(): Promise<void> {
    return this.#fieldTtls.close();
  }
}
