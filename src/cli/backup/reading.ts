/** Reads a backup from a file or from standard input, and summarizes its content. */

import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { asError, QuoinError } from '../../base/errors.js';
import { isElementsBucket, toElementsBucketId } from '../../base/key-mapping.js';
import { isRestoreKey } from '../../base/restore-mark.js';
import { isChunkKey } from '../../keyspace/element-keys.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import {
  type BackupChunk,
  type BackupMetadata,
  type BackupRecord,
  readBackup,
  type UnverifiedBucket,
} from '../../services/backup/format.js';
import { isInline } from '../../types/collections/stored-value.js';
import type { CliIo } from '../io.js';

const READ_BYTES = 1024 * 1024;

/** `-` is standard input. */
export async function* readFileBytes(file: string, io: CliIo): AsyncGenerator<Buffer, void, undefined> {
  if (file === '-') {
    for await (const chunk of io.stdin) yield Buffer.from(chunk);
    return;
  }
  try {
    if ((await stat(file)).isDirectory()) throw new QuoinError('USAGE', `${file} is a directory`);
    for await (const chunk of createReadStream(file, { highWaterMark: READ_BYTES })) yield chunk as Buffer;
  } catch (error) {
    if (error instanceof QuoinError) throw error;
    if ((error as NodeJS.ErrnoException).code === 'ENOENT')
      throw new QuoinError('NOT_FOUND', `there is no file ${file}`, { cause: error });
    throw new QuoinError('DISK_FAILED', `${file}: ${asError(error).message}`, { cause: error });
  }
}

export interface BackupSummary {
  readonly metadata: BackupMetadata;
  /**
   * Number of keys by bucket id. The elements of collections are keys of a hidden bucket, where an inline collection counts as one.
   * The chunks of large strings do not count.
   */
  readonly keys: ReadonlyMap<number, number>;
  readonly totalKeys: number;
  /** Size of all keys and values. */
  readonly dataBytes: number;
  readonly unverified: readonly UnverifiedBucket[];
}

const UNVERIFIED_REASONS: Readonly<Record<UnverifiedBucket['reason'], string>> = {
  eventual: 'an eventual bucket has no exact total',
  damaged: 'it has damaged records, which the copy lacks',
  level: 'the cluster was below level 4, where nodes do not report totals',
  restoring: 'a restore into it had not finished, so keys may be missing',
};

/** Returns the unverified buckets that deserve a warning. Most clusters have unused buckets, which do not. */
export function listUnverifiedInUse({ metadata, keys, unverified }: BackupSummary): UnverifiedBucket[] {
  const unused = metadata.buckets.filter(({ id }) => !keys.has(id)).map(({ name }) => name);
  return unverified.filter(
    ({ name, reason }) =>
      reason === 'damaged' ||
      reason === 'restoring' ||
      (keys.size === 0 && reason === 'level') ||
      !unused.includes(name),
  );
}

export function describeUnverified({ name, reason }: UnverifiedBucket): string {
  return `the copy of bucket '${name}' is not verified: ${UNVERIFIED_REASONS[reason]}`;
}

/** Counts the content of a backup while it is read. */
export class BackupCounter {
  #metadata: BackupMetadata | undefined;
  readonly #keys = new Map<number, number>();
  #unverified: readonly UnverifiedBucket[] | undefined;
  totalKeys = 0;
  dataBytes = 0;

  add(chunk: BackupChunk): void {
    if (chunk.kind === 'head') this.#metadata = chunk.metadata;
    if (chunk.kind === 'end') this.#unverified = chunk.end.unverified;
    if (chunk.kind === 'moment') this.#unverified ??= chunk.moment.unverified;
    if (chunk.kind !== 'records') return;
    for (const { bucketId, key, value } of chunk.records) {
      if (!isElementsBucket(bucketId) || !isChunkKey(key)) this.#count(bucketId);
      if (isInline(value) && this.#holdsCollections(bucketId)) this.#count(toElementsBucketId(bucketId));
      this.dataBytes += key.length + value.length;
      if (!isElementsBucket(bucketId)) this.totalKeys++;
    }
  }

  #count(bucketId: number): void {
    this.#keys.set(bucketId, (this.#keys.get(bucketId) ?? 0) + 1);
  }

  /** Returns whether the bucket can hold collections. The values of other buckets, and those of elements, may be arbitrary bytes. */
  #holdsCollections(bucketId: number): boolean {
    const bucket = this.#metadata?.buckets.find(({ id }) => id === bucketId);
    return bucket !== undefined && getReplication(bucket).linearizable;
  }

  summary(): BackupSummary {
    if (this.#metadata === undefined) throw new QuoinError('BACKUP_DAMAGED', 'this is not a backup');
    return {
      metadata: this.#metadata,
      keys: this.#keys,
      totalKeys: this.totalKeys,
      dataBytes: this.dataBytes,
      unverified: this.#unverified ?? this.#metadata.buckets.map(({ name }) => ({ name, reason: 'level' })),
    };
  }
}

/** A backup, or the part of an archive up to one of its moments. */
export interface BackupPart {
  readonly file: string;
  readonly moment?: number;
}

/** Yields the parts of the backup to restore, omitting anything newer than `moment`, and the marks that older backups carry. */
export async function* readBackupChunks(
  { file, moment }: BackupPart,
  io: CliIo,
): AsyncGenerator<BackupChunk, void, undefined> {
  const isWanted = (record: BackupRecord): boolean =>
    (moment === undefined || record.moment <= moment) && !isRestoreKey(record.key);
  for await (const chunk of readBackup(readFileBytes(file, io))) {
    yield chunk.kind === 'records' ? { ...chunk, records: chunk.records.filter(isWanted) } : chunk;
    if (chunk.kind === 'moment' && chunk.moment.moment === moment) return;
  }
}

/** Reads the whole part, and rejects if it is damaged. */
export async function checkBackup(part: BackupPart, io: CliIo): Promise<BackupSummary> {
  const counter = new BackupCounter();
  for await (const chunk of readBackupChunks(part, io)) counter.add(chunk);
  return counter.summary();
}
