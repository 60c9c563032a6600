/**
 * The format of a backup: a magic string, followed by chunks, each with a type number and a checksum. `docs/internals/formats/backup.md`
 * describes the bytes.
 *
 * Invariant: every truncation, change, omission or reordering is detected, because each chunk has a checksum, and the last one
 * contains the number of chunks and the checksum of all their checksums.
 */

import { crc32 } from 'node:zlib';
import { ByteReader, ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import { QuoinError } from '../../base/errors.js';
import { describeRelease, FIRST_LEVEL, getLevel, type Release, THIS_RELEASE } from '../../base/levels.js';
import { NodeLevel } from '../../base/node-level.js';
import { unpadElementKey } from '../../engine/legacy/truncated-keys.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { FOLLOWED } from '../../store/machine/record-copies.js';

const MAGIC = Buffer.from('QUOIN BACKUP\n');
const VERSION = 1;
const MAGIC_BYTES = MAGIC.length + 1;
const CHUNK_HEADER_BYTES = 5;
const CHECKSUM_BYTES = 4;

/** Chunk types. Numbers may be added, but never changed or reused. */
const CHUNK = { metadata: 1, records: 2, end: 3, failure: 4, changes: 5, moment: 6, level: 7 } as const;

/** The metadata of a backup, which is its first chunk. */
export interface BackupMetadata {
  /** A random id, which is unique for each backup. */
  readonly id: string;
  readonly cluster: string;
  readonly quoin: string;
  /** The level of the cluster. Absent for the first level. */
  readonly level?: number;
  /** The point in time of the snapshot of linearizable buckets, in milliseconds since 1970. */
  readonly atMs: number;
  readonly buckets: readonly BucketDescription[];
  /** For a backup that follows the cluster, the interval of its moments. Absent in older files. */
  readonly everyMs?: number;
  /** The version that the logs of each replication had reached. It is absent below level 4. */
  readonly versions?: Readonly<Record<string, number>> | undefined;
}

/** A bucket whose copy could not be compared with an exact count and digest, or has only a part of a restore. */
export interface UnverifiedBucket {
  readonly name: string;
  readonly reason: 'eventual' | 'damaged' | 'level' | 'restoring';
  /** For `restoring`, the id of the backup that was being restored. */
  readonly backupId?: string;
}

/** Records that the cluster's level was raised during the backup. */
type BackupLevel = Pick<BackupMetadata, 'quoin' | 'level'>;

/** The last chunk of a backup. */
export interface BackupEnd {
  readonly records: number;
  /** Number of chunks before this one. */
  readonly pieces: number;
  /** CRC-32 of the checksums of all earlier chunks, in order. */
  readonly checksum: number;
  /** Quoin 0.5 and earlier verified nothing, and did not write this list. */
  readonly unverified?: readonly UnverifiedBucket[] | undefined;
}

/** A restore point ("moment") of a backup that follows the cluster. Moment 0 is the start of the backup. */
export interface BackupMoment extends Pick<BackupMetadata, 'versions'> {
  readonly moment: number;
  readonly atMs: number;
  /** The buckets whose policy differs from the one in the metadata. Absent if there are none. */
  readonly changedBuckets?: readonly BucketDescription[];
  /** After moment 0, this lists only unfinished restores, and is absent if there are none. */
  readonly unverified?: BackupEnd['unverified'];
}

export interface BackupFailure {
  readonly code: string;
  readonly message: string;
}

export interface BackupRecord {
  readonly bucketId: number;
  readonly key: Buffer;
  readonly value: Buffer;
  readonly version: number;
  /** 0 if the key never expires. */
  readonly expiresAtMs: number;
  /** For a backup that follows the cluster, the moment to which the change belongs, or 0 for data that existed at the start. */
  readonly moment: number;
  readonly isRemoved: boolean;
}

/** Encodes the chunks of one backup, in order. */
export class BackupEncoder {
  #chunks = 0;
  #checksum = 0;
  #records = 0;
  readonly #nodeLevel: NodeLevel;
  /** The level that the chunks written so far declare. */
  #level = FIRST_LEVEL;

  constructor(nodeLevel = new NodeLevel()) {
    this.#nodeLevel = nodeLevel;
  }

  metadata(metadata: BackupMetadata): Buffer[] {
    this.#level = this.#nodeLevel.inUse;
    const level = this.#level === FIRST_LEVEL ? {} : { level: this.#level };
    return [MAGIC, Buffer.of(VERSION), ...this.#json(CHUNK.metadata, { ...metadata, ...level })];
  }

  /** Returns the chunk that must precede records of a higher level, or nothing if the level has not changed. */
  #risenLevel(): Buffer[] {
    const { inUse, release } = this.#nodeLevel;
    if (inUse === this.#level) return [];
    this.#level = inUse;
    return this.#json(CHUNK.level, { level: inUse, quoin: release.version });
  }

  /** `doneShare` is the fraction of the whole backup that is complete with these records. */
  records(doneShare: number, count: number, bytes: Buffer): Buffer[] {
    this.#records += count;
    const share = new ByteWriter(4);
    share.u16(Math.floor(Math.min(1, doneShare) * 0xffff));
    return [...this.#risenLevel(), ...this.#chunk(CHUNK.records, [share.take(), bytes])];
  }

  /** Encodes records of a backup that follows the cluster: base records, and changes that belong to one moment. */
  changes(doneShare: number, moment: number, count: number, bytes: Buffer): Buffer[] {
    this.#records += count;
    const header = new ByteWriter(12);
    header.u16(Math.floor(Math.min(1, doneShare) * 0xffff));
    header.varint(moment);
    return [...this.#risenLevel(), ...this.#chunk(CHUNK.changes, [header.take(), bytes])];
  }

  moment(moment: BackupMoment): Buffer[] {
    return this.#json(CHUNK.moment, moment);
  }

  end(unverified?: readonly UnverifiedBucket[]): Buffer[] {
    const end: BackupEnd = {
      records: this.#records,
      pieces: this.#chunks,
      checksum: this.#checksum,
      unverified,
    };
    return this.#json(CHUNK.end, end);
  }

  failure(failure: BackupFailure): Buffer[] {
    return this.#json(CHUNK.failure, failure);
  }

  #json(
    kind: number,
    value: BackupMetadata | BackupLevel | BackupEnd | BackupMoment | BackupFailure,
  ): Buffer[] {
    return this.#chunk(kind, [Buffer.from(JSON.stringify(value), 'utf8')]);
  }

  #chunk(kind: number, parts: readonly Buffer[]): Buffer[] {
    const header = new ByteWriter(CHUNK_HEADER_BYTES);
    header.u8(kind);
    header.u32(parts.reduce((sum, part) => sum + part.length, 0));
    const all = [header.take(), ...parts];
    const checksum = Buffer.alloc(CHECKSUM_BYTES);
    checksum.writeUInt32LE(all.reduce((sum, part) => crc32(part, sum), 0));
    this.#chunks++;
    this.#checksum = crc32(checksum, this.#checksum);
    return [...all, checksum];
  }
}

export type BackupChunk =
  | { readonly kind: 'head'; readonly metadata: BackupMetadata }
  | { readonly kind: 'records'; readonly doneShare: number; readonly records: readonly BackupRecord[] }
  | { readonly kind: 'moment'; readonly moment: BackupMoment }
  | { readonly kind: 'end'; readonly end: BackupEnd };

function damaged(message: string, cause?: unknown): QuoinError {
  return new QuoinError('BACKUP_DAMAGED', message, { cause });
}

/** Buffers incoming bytes until the requested number has arrived. */
class ByteAccumulator {
  #parts: Buffer[] = [];
  lengthBytes = 0;
  positionBytes = 0;

  add(bytes: Buffer): void {
    this.#parts.push(bytes);
    this.lengthBytes += bytes.length;
  }

  /** Returns undefined when fewer bytes have arrived. The bytes stay until `take`. */
  peek(sizeBytes: number): Buffer | undefined {
    if (this.lengthBytes < sizeBytes) return undefined;
    if (this.#parts[0]!.length < sizeBytes) this.#parts = [Buffer.concat(this.#parts)];
    return this.#parts[0]!.subarray(0, sizeBytes);
  }

  take(sizeBytes: number): Buffer | undefined {
    const taken = this.peek(sizeBytes);
    if (taken === undefined) return undefined;
    this.#parts[0] = this.#parts[0]!.subarray(sizeBytes);
    if (this.#parts[0].length === 0) this.#parts.shift();
    this.lengthBytes -= sizeBytes;
    this.positionBytes += sizeBytes;
    return taken;
  }
}

/**
 * Reads a backup chunk by chunk. Rejects with BACKUP_DAMAGED when the data is damaged, incomplete or not a backup, with
 * NOT_SUPPORTED when a newer version made it, and with BACKUP_FAILED when the backup itself reports that it was not finished.
 */
export async function* readBackup(
  source: AsyncIterable<Buffer>,
  release = THIS_RELEASE,
): AsyncGenerator<BackupChunk, void, undefined> {
  const buffered = new ByteAccumulator();
  let hasMagic = false;
  let hasEnded = false;
  let chunks = 0;
  let checksum = 0;
  let records = 0;
  for await (const bytes of source) {
    buffered.add(bytes);
    if (!hasMagic) {
      const magic = buffered.take(MAGIC_BYTES);
      if (magic === undefined) continue;
      checkMagic(magic, release);
      hasMagic = true;
    }
    for (;;) {
      if (hasEnded && buffered.lengthBytes > 0)
        throw damaged(`there is more behind the end of the backup, from byte ${buffered.positionBytes} on`);
      const start = buffered.positionBytes;
      const header = buffered.peek(CHUNK_HEADER_BYTES);
      if (header === undefined) break;
      const sizeBytes = CHUNK_HEADER_BYTES + header.readUInt32LE(1) + CHECKSUM_BYTES;
      // Without this limit a damaged length would cause everything after it to be read into memory.
      if (sizeBytes > MAX_CHUNK_BYTES) throw damaged(`the backup is damaged at byte ${start}`);
      const chunk = buffered.take(sizeBytes);
      if (chunk === undefined) break;
      const body = chunk.subarray(0, -CHECKSUM_BYTES);
      if (crc32(body) !== chunk.readUInt32LE(sizeBytes - CHECKSUM_BYTES))
        throw damaged(`the backup is damaged at byte ${start}: a checksum does not match`);
      const read = readChunk(body, start);
      if ((chunks === 0) !== (read.kind === 'head')) throw damaged(`the backup is damaged at byte ${start}`);
      if (read.kind === 'head' || read.kind === 'level') checkLevel(read.metadata, release);
      if (read.kind === 'end') {
        const { end } = read;
        if (end.pieces !== chunks || end.checksum !== checksum || end.records !== records)
          throw damaged('chunks of the backup are missing or were moved');
        hasEnded = true;
      } else if (read.kind === 'records') records += read.records.length;
      chunks++;
      checksum = crc32(chunk.subarray(-CHECKSUM_BYTES), checksum);
      if (read.kind !== 'level') yield read;
    }
  }
  if (!hasMagic) throw damaged(buffered.lengthBytes === 0 ? 'the file is empty' : 'this is not a backup');
  if (!hasEnded)
    throw damaged(
      `the backup is incomplete: it ends at byte ${buffered.positionBytes + buffered.lengthBytes}`,
    );
}

/** Large enough for the largest record plus the records batched before it. */
const MAX_CHUNK_BYTES = 256 * 1024 * 1024;

function checkMagic(magic: Buffer, release: Release): void {
  if (/^(REDIS\d{4}|VALKEY\d{3})/.test(magic.toString('latin1')))
    throw new QuoinError('BACKUP_DAMAGED', 'this is an RDB file of Redis or Valkey, not a backup of Quoin', {
      remedy: 'Read it with quoin import FILE.',
    });
  if (!magic.subarray(0, MAGIC.length).equals(MAGIC))
    throw new QuoinError('BACKUP_DAMAGED', 'this is not a backup', {
      remedy: 'Unpack a compressed file or an archive first, or pipe it: zcat FILE | quoin restore -',
    });
  const version = magic[MAGIC.length]!;
  if (version !== VERSION)
    throw new QuoinError(
      'NOT_SUPPORTED',
      `a newer version of Quoin made this backup (format ${version}); this is ${describeRelease(release)}`,
      {
        remedy: 'Restore it with that version.',
      },
    );
}

function checkLevel(made: BackupLevel, release: Release): void {
  if (getLevel(made) > release.highestLevel)
    throw new QuoinError(
      'NOT_SUPPORTED',
      `Quoin ${made.quoin} made this backup at level ${getLevel(made)}; this is ${describeRelease(release)}`,
      { remedy: `Restore it with Quoin ${made.quoin} or later, into a cluster of that version.` },
    );
}

function readChunk(
  body: Buffer,
  start: number,
): BackupChunk | { readonly kind: 'level'; readonly metadata: BackupLevel } {
  const content = body.subarray(CHUNK_HEADER_BYTES);
  try {
    switch (body[0]) {
      case CHUNK.metadata:
        return { kind: 'head', metadata: JSON.parse(content.toString('utf8')) as BackupMetadata };
      case CHUNK.level:
        return { kind: 'level', metadata: JSON.parse(content.toString('utf8')) as BackupLevel };
      case CHUNK.records:
        return readRecords(content, false);
      case CHUNK.changes:
        return readRecords(content, true);
      case CHUNK.moment:
        return { kind: 'moment', moment: JSON.parse(content.toString('utf8')) as BackupMoment };
      case CHUNK.end:
        return { kind: 'end', end: JSON.parse(content.toString('utf8')) as BackupEnd };
      case CHUNK.failure: {
        const { code, message } = JSON.parse(content.toString('utf8')) as BackupFailure;
        throw new QuoinError('BACKUP_FAILED', `the backup was not finished: ${code}: ${message}`);
      }
      default:
        throw new DecodeError('a chunk of an unknown kind');
    }
  } catch (error) {
    if (error instanceof QuoinError) throw error;
    throw damaged(`the backup is damaged at byte ${start}`, error);
  }
}

function readRecords(content: Buffer, isFollowed: boolean): BackupChunk {
  const reader = new ByteReader(content);
  const doneShare = reader.u16() / 0xffff;
  const ofChanges = isFollowed ? reader.varint() : 0;
  const records: BackupRecord[] = [];
  while (reader.remainingBytes > 0) {
    const tag = isFollowed ? reader.u8() : FOLLOWED.base;
    const bucketId = reader.varint();
    records.push({
      bucketId,
      key: unpadElementKey(bucketId, reader.bytes()),
      value: reader.bytes(),
      version: reader.varint(),
      expiresAtMs: reader.varint(),
      moment: tag === FOLLOWED.base ? 0 : ofChanges,
      isRemoved: tag === FOLLOWED.removed,
    });
  }
  return { kind: 'records', doneShare, records };
}
