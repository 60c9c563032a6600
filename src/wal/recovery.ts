/**
 * Reads the log back: finds which batches are whole and where the log ends, and tells a torn tail from damage.
 *
 * The rule: batch n + 1 is written only after batch n has been synced, and a new segment is begun only after all batches of the
 * previous one have been. So only the last batch can be torn, in whatever order its sectors reached the disk, and it has never
 * been acknowledged: it is cut off. Any other fault is damage: a bad batch in a closed segment, a bad batch with a later one
 * after it, a segment missing between others, entries missing without a mark that they were dropped. Damage is reported as
 * LOG_DAMAGED with file and offset, and then nothing has been changed on disk: `salvage.ts` finds what is left. Files outside the
 * log show when the newest segments are missing (`manifest.ts`) or the end of the last one (`end-marker.ts`); a segment's header shows
 * to which node it belongs.
 *
 * Where batches were acknowledged before they were synced (`end-marker.ts` says so, whatever is configured now), a power failure
 * may have destroyed any of the batches after the last synced one, in any order. There the log ends before the first batch that
 * is not whole, and later whole ones are dropped too. A segment is still begun only when the previous one is synced as a whole.
 *
 * A later batch is recognized by its header: batch headers have a sequence and are salted with their segment's own header, so
 * neither an older segment's bytes nor a client's data can pass for one. Stale bytes cannot either: a torn tail is overwritten
 * with zeros, and that is synced, before the log is used again; so the last batch is followed by zeros, or by one torn batch, and
 * never by anything older.
 *
 * The last batch may have been read from a cache that never reached the disk (the process died before its sync, or the sync
 * failed). It is written and synced once more before its content is used.
 *
 * Limit: after a power failure the end marker may be older than the log; bit rot in the very last batch then cannot be told from a
 * torn write, and is cut off in the same way.
 */
import { LOST_DATA_REMEDY, QuoinError } from '../base/errors.js';
import type { Disk } from '../env/env.js';
import type { EndMarker } from './end-marker.js';
import type { CacheUse } from './entry-table.js';
import {
  BATCH_HEADER_BYTES,
  decodeSegmentHeader,
  FORMAT_VERSION,
  parseSegmentName,
  readBatchHeader,
  SEGMENT_HEADER_BYTES,
  SEGMENT_MAGIC,
  type SegmentHeader,
  segmentName,
} from './format.js';
import type { FindSegment, GroupState } from './group-state.js';
import type { LogManifest } from './manifest.js';
import { Replay } from './replay.js';
import { batchEnd, findLaterBatch, firstNonZero, hasWholeRecord, recoverSalt } from './scan.js';
import { LogSegment } from './segment.js';

export interface Recovered {
  /** Oldest first; empty for a new log. */
  readonly segments: LogSegment[];
  readonly groups: Map<number, GroupState>;
  readonly nextSequence: number;
}

/** Names such as `lost+found`, which a fresh mount contains and which do not make a directory foreign. */
const HARMLESS_NAMES = new Set(['lost+found']);
/** A search for records computes a checksum at many positions, so it covers only the start of a file. */
const SEARCHED_BYTES = 64 * 1024;

function damaged(path: string, offset: number, reason: string): QuoinError {
  return new QuoinError('LOG_DAMAGED', `${path}: damaged at offset ${offset}: ${reason}`);
}

/** True when the bytes can be the rest of a header after a crash: empty, zeros, or the beginning of a valid one. */
function isUnfinished(bytes: Buffer): boolean {
  const known = Math.min(bytes.length, SEGMENT_MAGIC.length);
  return firstNonZero(bytes, 0) === -1 || SEGMENT_MAGIC.compare(bytes, 0, known, 0, known) === 0;
}

/**
 * Returns whether a file without the magic is a segment nevertheless, because the rest of its header is valid. Where an end marker
 * shows that there was a log, a header of zeros, a batch or a record is enough: a rebuilt log has its only batch header in the first sector.
 */
function isDamagedSegment(disk: Disk, path: string, header: Buffer, markedSalt: number | undefined): boolean {
  const withMagic = Buffer.concat([SEGMENT_MAGIC, header.subarray(SEGMENT_MAGIC.length)]);
  if (decodeSegmentHeader(withMagic) !== undefined) return true;
  if (markedSalt === undefined) return false;
  if (firstNonZero(header, 0) === -1) return true;
  const bytes = disk.read(path);
  return recoverSalt(bytes, markedSalt) !== undefined || hasWholeRecord(bytes.subarray(0, SEARCHED_BYTES));
}

interface FoundSegment {
  readonly number: number;
  readonly path: string;
  readonly header: SegmentHeader;
}

/** Finds the segments and reads their headers; the last one may be unfinished. */
function findSegments({ disk, directory, owner, endMarker }: RecoveryOptions): {
  found: FoundSegment[];
  unfinished: string | undefined;
} {
  const names = disk.list(directory);
  const numbers = names.map(parseSegmentName).filter((number) => number !== undefined);
  if (numbers.length === 0) {
    const foreign = names.find((name) => !HARMLESS_NAMES.has(name));
    if (foreign === undefined) return { found: [], unfinished: undefined };
    throw new QuoinError('FOREIGN_DIRECTORY', `${directory} holds '${foreign}' and has no log of Quoin`);
  }
  const found: FoundSegment[] = [];
  const bad: { number: number; bytes: Buffer }[] = [];
  let recognized = 0;
  for (const number of numbers) {
    const path = `${directory}/${segmentName(number)}`;
    const bytes = readPart(disk, path, SEGMENT_HEADER_BYTES);
    if (SEGMENT_MAGIC.compare(bytes, 0, Math.min(8, bytes.length)) === 0) recognized++;
    const header = decodeSegmentHeader(bytes);
    if (header === undefined) bad.push({ number, bytes });
    else if (header.version > FORMAT_VERSION)
      throw new QuoinError(
        'LOG_TOO_NEW',
        `${path} has format version ${header.version}; this version knows ${FORMAT_VERSION}`,
      );
    else found.push({ number, path, header });
  }
  let unfinished: string | undefined;
  for (const { number, bytes } of bad) {
    const path = `${directory}/${segmentName(number)}`;
    const isLast = number === numbers[numbers.length - 1];
    if (isLast && isUnfinished(bytes) && firstNonZero(disk.read(path), SEGMENT_HEADER_BYTES) === -1) {
      unfinished = path;
      continue;
    }
    if (recognized === 0 && !isDamagedSegment(disk, path, bytes, endMarker?.salt))
      throw new QuoinError('FOREIGN_DIRECTORY', `${path} is not a log of Quoin`, {
        remedy: `If this is the node's own directory, the file has been overwritten: put it back. ${LOST_DATA_REMEDY}`,
      });
    throw damaged(path, 0, 'the segment header fails its checksum');
  }
  for (let i = 0; i < found.length; i++) {
    const { number, path, header } = found[i]!;
    if (header.owner !== owner && header.owner !== 0 && owner !== 0)
      throw new QuoinError('LOG_DAMAGED', `${path} is a segment of another node's log`, {
        remedy: `Put this node's own file back. ${LOST_DATA_REMEDY}`,
      });
    if (header.segment !== number)
      throw damaged(path, 12, `the header says that this is segment ${header.segment}`);
    const expected = found[0]!.number + i;
    if (number !== expected)
      throw damaged(`${directory}/${segmentName(expected)}`, 0, 'the segment is missing');
  }
  if (unfinished !== undefined) {
    // A new segment is only begun while the previous one exists, so their numbers must be consecutive.
    const expected = (found[found.length - 1]?.number ?? 0) + 1;
    if (numbers[numbers.length - 1] !== expected)
      throw damaged(`${directory}/${segmentName(expected)}`, 0, 'the segment is missing');
  }
  return { found, unfinished };
}

function readPart(disk: Disk, path: string, lengthBytes: number): Buffer {
  const file = disk.open(path, { create: false });
  try {
    return file.readAt(0, lengthBytes);
  } finally {
    file.close();
  }
}

interface Scan {
  /** Position for the next batch. */
  tail: number;
  /** Position of the first batch that may have been read from a cache that never reached the disk; -1: there is none. */
  unsyncedFrom: number;
  nextSequence: number;
  torn: boolean;
}

/**
 * Replays one segment. `endSequence` is the sequence with which the next segment begins (0: unknown); `isLast` allows a torn
 * tail. `syncedUpTo`: later batches may be missing in any order.
 */
function scanSegment(
  bytes: Buffer,
  segment: FoundSegment,
  replay: Replay,
  endSequence: number,
  isLast: boolean,
  syncedUpTo: number | undefined,
): Scan {
  const { path, number } = segment;
  const { salt } = segment.header;
  let sequence = segment.header.firstSequence;
  let position = SEGMENT_HEADER_BYTES;
  let unsyncedFrom = -1;
  while (sequence !== endSequence) {
    const header = readBatchHeader(bytes, position, salt);
    const end = header?.sequence === sequence ? batchEnd(bytes, position, header.lengthBytes) : -1;
    if (header !== undefined && end !== -1) {
      for (let at = position + BATCH_HEADER_BYTES; at < end;) {
        const next = at + 8 + bytes.readUInt32LE(at);
        const problem = replay.apply(number, bytes, at, next);
        if (problem !== undefined) throw damaged(path, at, problem);
        at = next;
      }
      // If syncs are deferred, the first batch that was never synced may be only in the cache; otherwise only the last batch may.
      if (unsyncedFrom === -1 || syncedUpTo === undefined || sequence <= syncedUpTo + 1)
        unsyncedFrom = position;
      position = end;
      sequence++;
      continue;
    }
    if (endSequence !== 0)
      throw damaged(
        path,
        position,
        `batch ${sequence} is bad, and the next segment begins with ${endSequence}`,
      );
    if (firstNonZero(bytes, position) === -1) break;
    if (!isLast) throw damaged(path, position, `batch ${sequence} is bad in a closed segment`);
    if (syncedUpTo !== undefined && sequence > syncedUpTo)
      return { tail: position, unsyncedFrom, nextSequence: sequence, torn: true };
    if (header !== undefined && header.sequence !== sequence)
      throw damaged(path, position, `batch ${header.sequence} stands where ${sequence} should`);
    // Where the batch's end is known, anything after it was written later; otherwise a later batch must be searched for.
    const later =
      header === undefined
        ? (findLaterBatch(bytes, position + 1, sequence, salt)?.at ?? -1)
        : firstNonZero(bytes, position + BATCH_HEADER_BYTES + header.lengthBytes);
    if (later !== -1)
      throw damaged(path, position, `batch ${sequence} is bad, and a later one follows at offset ${later}`);
    return { tail: position, unsyncedFrom, nextSequence: sequence, torn: true };
  }
  return { tail: position, unsyncedFrom, nextSequence: sequence, torn: false };
}

export interface RecoveryOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly use: CacheUse;
  readonly find: FindSegment;
  /** Identifies the node's data directory (`ownerTag`). */
  readonly owner: number;
  readonly manifest: LogManifest | undefined;
  readonly endMarker: EndMarker | undefined;
}

/** Reads the log in `directory`, cuts off a torn tail, and makes the content that it returns durable. */
export function recover(options: RecoveryOptions): Recovered {
  const { disk, directory, use, find, manifest, endMarker } = options;
  const { found, unfinished } = findSegments(options);
  manifest?.check(directory, found[found.length - 1]?.number ?? 0);
  const replay = new Replay(use, find);
  const segments: LogSegment[] = [];
  let nextSequence = found[0]?.header.firstSequence ?? 1;
  let last: { segment: LogSegment; scan: Scan; bytes: Buffer } | undefined;
  for (let i = 0; i < found.length; i++) {
    const one = found[i]!;
    if (one.header.firstSequence !== nextSequence)
      throw damaged(
        one.path,
        16,
        `the segment begins with batch ${one.header.firstSequence}, not ${nextSequence}`,
      );
    const isLast = i === found.length - 1;
    const endSequence = found[i + 1]?.header.firstSequence ?? 0;
    const bytes = disk.read(one.path);
    const scan = scanSegment(
      bytes,
      one,
      replay,
      endSequence,
      isLast && unfinished === undefined,
      endMarker?.syncedUpTo,
    );
    nextSequence = scan.nextSequence;
    const segment = new LogSegment(disk, directory, one.number, one.header.salt, scan.tail, bytes.length);
    segments.push(segment);
    if (isLast) last = { segment, scan, bytes };
  }
  const groups = replay.finish();
  if (typeof groups === 'string') throw damaged(found[0]?.path ?? directory, SEGMENT_HEADER_BYTES, groups);
  endMarker?.check(directory, segments, nextSequence);

  // Nothing on disk has been changed up to here. The caller syncs the directory and the last segment.
  if (unfinished !== undefined) disk.remove(unfinished);
  if (last !== undefined) {
    const { segment, scan, bytes } = last;
    if (scan.torn) segment.zeroFrom(scan.tail);
    const unsyncedFrom = scan.unsyncedFrom === -1 ? 0 : scan.unsyncedFrom;
    segment.file.writeAt(unsyncedFrom, bytes.subarray(unsyncedFrom, scan.tail));
  }
  return { segments, groups, nextSequence };
}
