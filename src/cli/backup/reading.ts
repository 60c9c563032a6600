/** Reads a backup from a file or from standard input, and summarizes its content. */
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { asError, QuoinError } from '../../base/errors.js';
import { elementsIdOf, isOfElements } from '../../base/key-places.js';
import { type BackupHead, type BackupPiece, readBackup } from '../../server/backup/format.js';
import { concernsPieces } from '../../store/collections/element-keys.js';
import { isInline } from '../../store/collections/stored-value.js';
import { replicationOf } from '../../store/replication/index.js';
import type { CliIo } from '../io.js';

const READ_BYTES = 1024 * 1024;

/** `-` is standard input. */
export async function* bytesOf(file: string, io: CliIo): AsyncGenerator<Buffer, void, undefined> {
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
  readonly head: BackupHead;
  /**
   * Number of keys by bucket id. The elements of collections are keys of a hidden bucket, where an inline collection counts as one.
   * The chunks of large strings do not count.
   */
  readonly keys: ReadonlyMap<number, number>;
  readonly totalKeys: number;
  /** Size of all keys and values. */
  readonly dataBytes: number;
}

/** Counts the content of a backup while it is read. */
export class Tally {
  #head: BackupHead | undefined;
  readonly #keys = new Map<number, number>();
  totalKeys = 0;
  dataBytes = 0;

  add(piece: BackupPiece): void {
    if (piece.kind === 'head') this.#head = piece.head;
    if (piece.kind !== 'records') return;
    for (const { bucketId, key, value } of piece.records) {
      if (!isOfElements(bucketId) || !concernsPieces(key)) this.#count(bucketId);
      if (isInline(value) && this.#holdsCollections(bucketId)) this.#count(elementsIdOf(bucketId));
      this.dataBytes += key.length + value.length;
      if (!isOfElements(bucketId)) this.totalKeys++;
    }
  }

  #count(bucketId: number): void {
    this.#keys.set(bucketId, (this.#keys.get(bucketId) ?? 0) + 1);
  }

  /** Returns whether the bucket can hold collections. The values of other buckets, and those of elements, may be arbitrary bytes. */
  #holdsCollections(bucketId: number): boolean {
    const bucket = this.#head?.buckets.find(({ id }) => id === bucketId);
    return bucket !== undefined && replicationOf(bucket).linearizable;
  }

  summary(): BackupSummary {
    if (this.#head === undefined) throw new QuoinError('BACKUP_DAMAGED', 'this is not a backup');
    return { head: this.#head, keys: this.#keys, totalKeys: this.totalKeys, dataBytes: this.dataBytes };
  }
}

/** A backup, or the part of an archive up to one of its moments. */
export interface BackupPart {
  readonly file: string;
  readonly moment?: number;
}

/** Yields the parts of the backup to restore, omitting anything newer than `moment`. */
export async function* piecesOf(
  { file, moment }: BackupPart,
  io: CliIo,
): AsyncGenerator<BackupPiece, void, undefined> {
  for await (const piece of readBackup(bytesOf(file, io))) {
    if (moment === undefined || piece.kind === 'head') yield piece;
    else if (piece.kind === 'records')
      yield { ...piece, records: piece.records.filter((record) => record.moment <= moment) };
    else if (piece.kind === 'moment' && piece.moment.moment === moment) return;
  }
}

/** Reads the whole part, and rejects if it is damaged. */
export async function checkBackup(part: BackupPart, io: CliIo): Promise<BackupSummary> {
  const tally = new Tally();
  for await (const piece of piecesOf(part, io)) tally.add(piece);
  return tally.summary();
}
