/**
 * Puts the large strings of a backup together again, so that they can be written into any kind of bucket. Heads and pieces come in
 * any order, and all heads of a bucket may come before its first piece, so pieces wait in temporary files.
 */
import { mkdtemp, open, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { QuoinError } from '../../base/errors.js';
import { isOfElements, placesOf } from '../../base/key-places.js';
import type { BackupRecord } from '../../server/backup/format.js';
import {
  collectionOf,
  collectionPrefix,
  concernsPieces,
  isLeftOverKey,
} from '../../store/collections/element-keys.js';
import { piecesIn } from '../../store/collections/stored-value.js';
import { offsetOfPiece } from '../../store/pieces/pieced-string.js';
import { replicationOf } from '../../store/replication/index.js';
import type { BucketDescription } from '../../store/types.js';

/** The pieces of one string that have come. */
interface Gathered {
  /** Their sizes by offset. */
  readonly sizes: Map<number, number>;
  sizeBytes: number;
}

interface Head {
  readonly record: BackupRecord;
  /** Names the pieces, and their file. */
  readonly name: string;
  readonly length: number;
}

/** Returns whether a record is a piece, or the note about pieces that no key has. */
export function isPiece({ bucketId, key }: BackupRecord): boolean {
  return isOfElements(bucketId) && concernsPieces(key);
}

function nameOf(from: BucketDescription, slot: number, id: Buffer): string {
  return `${from.id}-${collectionPrefix(slot, id).toString('hex')}`;
}

function keyNameOf({ bucketId, key }: BackupRecord): string {
  return `${bucketId}/${key.toString('latin1')}`;
}

export class LargeStrings {
  /** False in an archive, where later records may change a string that is complete. */
  readonly #isFinal: boolean;
  #folder: string | undefined;
  readonly #gathered = new Map<string, Gathered>();
  /** By key, and by the name of their pieces. */
  readonly #heads = new Map<string, Head>();
  readonly #owners = new Map<string, Head>();

  constructor(isArchive: boolean) {
    this.#isFinal = !isArchive;
  }

  /** To be called with each record of a key. Returns whether it is the head of pieces. */
  noteKey(record: BackupRecord, from: BucketDescription): boolean {
    if (this.#heads.size > 0) this.#heads.delete(keyNameOf(record));
    const head = replicationOf(from).linearizable && !record.isRemoved ? piecesIn(record.value) : undefined;
    if (head === undefined) return false;
    const name = nameOf(from, placesOf(from).slotOf(record.key), head.id);
    // A record refers to the whole block that it was read with.
    const kept = { ...record, key: Buffer.from(record.key), value: Buffer.alloc(0) };
    const noted = { record: kept, name, length: head.length };
    this.#heads.set(keyNameOf(record), noted);
    if (this.#isFinal) this.#owners.set(name, noted);
    return true;
  }

  /** Stores or removes a piece. Returns the record of its key, with the whole value, when the piece completes it for good. */
  async addPiece(
    { key, value, isRemoved }: BackupRecord,
    from: BucketDescription,
  ): Promise<BackupRecord | undefined> {
    if (isLeftOverKey(key)) return undefined;
    const name = nameOf(from, key.readUInt16BE(), collectionOf(key));
    const offset = offsetOfPiece(key);
    const gathered = this.#gathered.get(name) ?? { sizes: new Map<number, number>(), sizeBytes: 0 };
    gathered.sizeBytes -= gathered.sizes.get(offset) ?? 0;
    if (isRemoved) {
      if (gathered.sizes.delete(offset) && gathered.sizes.size === 0) await this.#forget(name);
      return undefined;
    }
    const file = await open(await this.#fileOf(name), gathered.sizes.size === 0 ? 'w' : 'r+');
    try {
      for (let at = 0; at < value.length; )
        at += (await file.write(value, at, value.length - at, offset + at)).bytesWritten;
    } finally {
      await file.close();
    }
    gathered.sizes.set(offset, value.length);
    gathered.sizeBytes += value.length;
    this.#gathered.set(name, gathered);
    const head = this.#owners.get(name);
    return head?.length === gathered.sizeBytes ? await this.#take(head) : undefined;
  }

  /** The strings that `addPiece` has not returned. Pieces without a head belong to writes that were not finished. */
  async *rest(): AsyncIterable<BackupRecord> {
    for (const head of this.#heads.values()) yield await this.#take(head);
  }

  async #take({ record, name, length }: Head): Promise<BackupRecord> {
    if (this.#gathered.get(name)?.sizeBytes !== length)
      throw new QuoinError('BACKUP_DAMAGED', `pieces of the value of '${record.key.toString()}' are missing`);
    const value = await readFile(await this.#fileOf(name));
    this.#heads.delete(keyNameOf(record));
    this.#owners.delete(name);
    await this.#forget(name);
    return { ...record, value };
  }

  async #fileOf(name: string): Promise<string> {
    this.#folder ??= await mkdtemp(join(tmpdir(), 'quoin-restore-'));
    return join(this.#folder, name);
  }

  async #forget(name: string): Promise<void> {
    this.#gathered.delete(name);
    await rm(await this.#fileOf(name));
  }

  /** Removes the temporary files. */
  async close(): Promise<void> {
    if (this.#folder !== undefined) await rm(this.#folder, { recursive: true, force: true });
  }
}
