/**
 * The format of a backup: a magic string, followed by chunks, each with a type number and a checksum. `docs/formats/backup.md`
 * describes the bytes.
 *
 * Invariant: every truncation, change, omission or reordering is detected, because each chunk has a checksum, and the last one
 * contains the number of chunks and the checksum of all their checksums.
 */

import { crc32 } from 'node:zlib';
import { ByteReader, ByteWriter, DecodeError } from '../../base/bytes.js';
import { QuoinError } from '../../base/errors.js';
import { describeRelease, FIRST_LEVEL, levelOf, type Release, THIS_RELEASE } from '../../base/levels.js';
import { NodeLevel } from '../../base/node-level.js';
import { FOLLOWED } from '../../store/record-copies.js';
import type { BucketDescription } from '../../store/types.js';

const MARK = Buffer.from('QUOIN BACKUP\n');
const VERSION = 1;
const MARK_BYTES = MARK.length + 1;
const PIECE_HEAD_BYTES = 5;
const CHECKSUM_BYTES = 4;

/** Chunk types. Numbers may be added, but never changed or reused. */
const PIECE = { head: 1, records: 2, end: 3, failure: 4, changes: 5, moment: 6, level: 7 } as const;

/** The metadata of a backup, which is its first chunk. */
export interface BackupHead {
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
}

/** Records that the cluster's level was raised during the backup. */
type BackupLevel = Pick<BackupHead, 'quoin' | 'level'>;

/** The last chunk of a backup. */
export interface BackupEnd {
  readonly records: number;
  /** Number of chunks before this one. */
  readonly pieces: number;
  /** CRC-32 of the checksums of all earlier chunks, in order. */
  readonly checksum: number;
}

/** A restore point ("moment") of a backup that follows the cluster. Moment 0 is the start of the backup. */
export interface BackupMoment {
  readonly moment: number;
  readonly atMs: number;
  /** The buckets whose policy differs from the one in the metadata. Absent if there are none. */
  readonly changedBuckets?: readonly BucketDescription[];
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
  #pieces = 0;
  #checksum = 0;
  #records = 0;
  readonly #nodeLevel: NodeLevel;
  /** The level that the chunks written so far declare. */
  #level = FIRST_LEVEL;

  constructor(nodeLevel = new NodeLevel()) {
    this.#nodeLevel = nodeLevel;
  }

  head(head: BackupHead): Buffer[] {
    this.#level = this.#nodeLevel.inUse;
    const level = this.#level === FIRST_LEVEL ? {} : { level: this.#level };
    return [MARK, Buffer.of(VERSION), ...this.#json(PIECE.head, { ...head, ...level })];
  }

  /** Returns the chunk that must precede records of a higher level, or nothing if the level has not changed. */
  #risenLevel(): Buffer[] {
    const { inUse, release } = this.#nodeLevel;
    if (inUse === this.#level) return [];
    this.#level = inUse;
    return this.#json(PIECE.level, { level: inUse, quoin: release.version });
  }

  /** `doneShare` is the fraction of the whole backup that is complete with these records. */
  records(doneShare: number, count: number, bytes: Buffer): Buffer[] {
    this.#records += count;
    const share = new ByteWriter(4);
    share.u16(Math.floor(Math.min(1, doneShare) * 0xffff));
    return [...this.#risenLevel(), ...this.#piece(PIECE.records, [share.take(), bytes])];
  }

  /** Encodes records of a backup that follows the cluster: base records, and changes that belong to one moment. */
  changes(doneShare: number, moment: number, count: number, bytes: Buffer): Buffer[] {
    this.#records += count;
    const head = new ByteWriter(12);
    head.u16(Math.floor(Math.min(1, doneShare) * 0xffff));
    head.varint(moment);
    return [...this.#risenLevel(), ...this.#piece(PIECE.changes, [head.take(), bytes])];
  }

  moment(moment: BackupMoment): Buffer[] {
    return this.#json(PIECE.moment, moment);
  }

  end(): Buffer[] {
    const end: BackupEnd = { records: this.#records, pieces: this.#pieces, checksum: this.#checksum };
    return this.#json(PIECE.end, end);
  }

  failure(failure: BackupFailure): Buffer[] {
    return this.#json(PIECE.failure, failure);
  }

  #json(kind: number, value: BackupHead | BackupLevel | BackupEnd | BackupMoment | BackupFailure): Buffer[] {
    return this.#piece(kind, [Buffer.from(JSON.stringify(value), 'utf8')]);
  }

  #piece(kind: number, parts: readonly Buffer[]): Buffer[] {
    const head = new ByteWriter(PIECE_HEAD_BYTES);
    head.u8(kind);
    head.u32(parts.reduce((sum, part) => sum + part.length, 0));
    const all = [head.take(), ...parts];
    const checksum = Buffer.alloc(CHECKSUM_BYTES);
    checksum.writeUInt32LE(all.reduce((sum, part) => crc32(part, sum), 0));
    this.#pieces++;
    this.#checksum = crc32(checksum, this.#checksum);
    return [...all, checksum];
  }
}

export type BackupPiece =
  | { readonly kind: 'head'; readonly head: BackupHead }
  | { readonly kind: 'records'; readonly doneShare: number; readonly records: readonly BackupRecord[] }
  | { readonly kind: 'moment'; readonly moment: BackupMoment }
  | { readonly kind: 'end'; readonly end: BackupEnd };

function damaged(message: string, cause?: unknown): QuoinError {
  return new QuoinError('BACKUP_DAMAGED', message, { cause });
}

/** Buffers incoming bytes until the requested number has arrived. */
class Gathered {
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
): AsyncGenerator<BackupPiece, void, undefined> {
  const gathered = new Gathered();
  let isMarked = false;
  let hasEnded = false;
  let pieces = 0;
  let checksum = 0;
  let records = 0;
  for await (const bytes of source) {
    gathered.add(bytes);
    if (!isMarked) {
      const mark = gathered.take(MARK_BYTES);
      if (mark === undefined) continue;
      checkMark(mark, release);
      isMarked = true;
    }
    for (;;) {
      if (hasEnded && gathered.lengthBytes > 0)
        throw damaged(`there is more behind the end of the backup, from byte ${gathered.positionBytes} on`);
      const start = gathered.positionBytes;
      const head = gathered.peek(PIECE_HEAD_BYTES);
      if (head === undefined) break;
      const sizeBytes = PIECE_HEAD_BYTES + head.readUInt32LE(1) + CHECKSUM_BYTES;
      // Without this limit a damaged length would cause everything after it to be read into memory.
      if (sizeBytes > LARGEST_PIECE_BYTES) throw damaged(`the backup is damaged at byte ${start}`);
      const piece = gathered.take(sizeBytes);
      if (piece === undefined) break;
      const body = piece.subarray(0, -CHECKSUM_BYTES);
      if (crc32(body) !== piece.readUInt32LE(sizeBytes - CHECKSUM_BYTES))
        throw damaged(`the backup is damaged at byte ${start}: a checksum does not match`);
      const read = readPiece(body, start);
      if ((pieces === 0) !== (read.kind === 'head')) throw damaged(`the backup is damaged at byte ${start}`);
      if (read.kind === 'head' || read.kind === 'level') checkLevel(read.head, release);
      if (read.kind === 'end') {
        const { end } = read;
        if (end.pieces !== pieces || end.checksum !== checksum || end.records !== records)
          throw damaged('chunks of the backup are missing or were moved');
        hasEnded = true;
      } else if (read.kind === 'records') records += read.records.length;
      pieces++;
      checksum = crc32(piece.subarray(-CHECKSUM_BYTES), checksum);
      if (read.kind !== 'level') yield read;
    }
  }
  if (!isMarked) throw damaged(gathered.lengthBytes === 0 ? 'the file is empty' : 'this is not a backup');
  if (!hasEnded)
    throw damaged(
      `the backup is incomplete: it ends at byte ${gathered.positionBytes + gathered.lengthBytes}`,
    );
}

/** Large enough for the largest record plus the records batched before it. */
const LARGEST_PIECE_BYTES = 256 * 1024 * 1024;

function checkMark(mark: Buffer, release: Release): void {
  if (/^(REDIS\d{4}|VALKEY\d{3})/.test(mark.toString('latin1')))
    throw new QuoinError('BACKUP_DAMAGED', 'this is an RDB file of Redis or Valkey, not a backup of Quoin', {
      remedy: 'Read it with quoin import FILE.',
    });
  if (!mark.subarray(0, MARK.length).equals(MARK)) throw damaged('this is not a backup');
  const version = mark[MARK.length]!;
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
  if (levelOf(made) > release.highestLevel)
    throw new QuoinError(
      'NOT_SUPPORTED',
      `Quoin ${made.quoin} made this backup at level ${levelOf(made)}; this is ${describeRelease(release)}`,
      { remedy: `Restore it with Quoin ${made.quoin} or later, into a cluster of that version.` },
    );
}

function readPiece(
  body: Buffer,
  start: number,
): BackupPiece | { readonly kind: 'level'; readonly head: BackupLevel } {
  const content = body.subarray(PIECE_HEAD_BYTES);
  try {
    switch (body[0]) {
      case PIECE.head:
        return { kind: 'head', head: JSON.parse(content.toString('utf8')) as BackupHead };
      case PIECE.level:
        return { kind: 'level', head: JSON.parse(content.toString('utf8')) as BackupLevel };
      case PIECE.records:
        return readRecords(content, false);
      case PIECE.changes:
        return readRecords(content, true);
      case PIECE.moment:
        return { kind: 'moment', moment: JSON.parse(content.toString('utf8')) as BackupMoment };
      case PIECE.end:
        return { kind: 'end', end: JSON.parse(content.toString('utf8')) as BackupEnd };
      case PIECE.failure: {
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

function readRecords(content: Buffer, isFollowed: boolean): BackupPiece {
  const reader = new ByteReader(content);
  const doneShare = reader.u16() / 0xffff;
  const ofChanges = isFollowed ? reader.varint() : 0;
  const records: BackupRecord[] = [];
  while (reader.remainingBytes > 0) {
    const tag = isFollowed ? reader.u8() : FOLLOWED.base;
    records.push({
      bucketId: reader.varint(),
      key: reader.bytes(),
      value: reader.bytes(),
      version: reader.varint(),
      expiresAtMs: reader.varint(),
      moment: tag === FOLLOWED.base ? 0 : ofChanges,
      isRemoved: tag === FOLLOWED.removed,
    });
  }
  return { kind: 'records', doneShare, records };
}
