/**
 * Reads a log that has lost records: finds every record that is whole, and the positions of the others. Nothing on disk is changed.
 *
 * `recovery.ts` accepts a log as a whole or not at all. Here each record counts by itself, by its own checksum. Two things still
 * depend on the batch: a last batch that was never reported durable was being written, and is not a loss; and where batches are
 * missing, the number of lost records is unknown.
 *
 * The length field of a damaged record is trusted if whole records follow at the position that it gives, and no other record ends
 * there. The reader never uses a record that it has found by searching: a client's value may look like one.
 */

import { QuoinError } from '../base/errors.js';
import type { Disk, DiskFile } from '../env/env.js';
import type { LogEntry } from '../protocol/log-core.js';
import { type ChangedRecord, identifyCorruptedRecord } from './changed-byte.js';
import { type KnownEnd, readNewestMarker } from './end-marker.js';
import {
  BATCH_HEADER_BYTES,
  decodeSegmentHeader,
  ENTRY_OVERHEAD_BYTES,
  FORMAT_VERSION,
  parseSegmentName,
  RECORD_HEADER_BYTES,
  RECORD_PREFIX_BYTES,
  RecordKind,
  readBatchHeader,
  readU64,
  recordEnd,
  SEGMENT_HEADER_BYTES,
  segmentName,
} from './format.js';
import { formatLogName } from './log-name.js';
import {
  type DamagedRegion,
  type Loss,
  type SalvagedEntry,
  SalvagedGroup,
  UNKNOWN_RECORDS,
} from './salvaged-group.js';
import {
  batchEnd,
  describeRecord,
  entryAt,
  findLaterBatch,
  firstNonZero,
  recoverSalt,
  skipDamage,
} from './scan.js';

const NOTHING = Buffer.alloc(0);

export interface SalvageOptions {
  readonly disk: Disk;
  readonly directory: string;
  /** Identifies the node's data directory (`ownerTag`). */
  readonly owner: number;
  /** The file that says how far the log was durable (`end-marker.ts`). */
  readonly endPath: string;
  /** The newest segment according to `manifest.ts`. The end marker does not know a segment without a durable batch. */
  readonly newestSegment?: number;
}

export class Salvage {
  readonly groups = new Map<number, SalvagedGroup>();
  readonly losses: Loss[] = [];
  /** All damaged regions, including the losses. */
  readonly regions: DamagedRegion[] = [];
  readonly #options: SalvageOptions;
  readonly #end: KnownEnd | undefined;
  /** The expected sequence of the next batch; 0 accepts any. */
  #next = 0;
  #newestSegment = 0;
  /** The groups that have a hard state in the current batch. */
  readonly #savedInBatch = new Set<SalvagedGroup>();

  constructor(options: SalvageOptions) {
    this.#options = options;
    this.#end = this.#readEnd();
    const { disk, directory } = options;
    const numbers = disk.list(directory).flatMap((name) => parseSegmentName(name) ?? []);
    this.#scanSegments(numbers);
    const [oldest = 1] = numbers;
    const lacksOldest =
      oldest > 1 && [...this.groups.values()].some(({ beginsAfterMark }) => beginsAfterMark);
    // Old segments are deleted in normal operation, so their absence shows only at the end. Each group must count it before its first record.
    if (this.losses.length === 0 && lacksOldest) {
      this.groups.clear();
      this.regions.length = 0;
      this.#lose(`${directory}/${segmentName(oldest - 1)}`, 0, 0, UNKNOWN_RECORDS, 'the oldest segments');
      this.#scanSegments(numbers);
    }
    for (const group of this.groups.values()) group.explain();
    const lastSequence = this.#next - 1;
    const lacksNewest = this.#newestSegment < (options.newestSegment ?? 0);
    if (this.#end === undefined || lastSequence < this.#end.sequence || lacksNewest)
      this.#lose(
        `${directory}/${segmentName(this.#newestSegment || 1)}`,
        0,
        0,
        UNKNOWN_RECORDS,
        'the end of the log',
      );
  }

  /** Whether a valid end marker says how far the log was durable. */
  get hasEndMarker(): boolean {
    return this.#end !== undefined;
  }

  /**
   * The newest segment and batch that the node has written. A log that continues from here begins with later ones. It may replace a
   * missing segment that only the manifest knows, so that the numbers have no gap.
   */
  get reached(): { readonly segment: number; readonly sequence: number } {
    return {
      segment: Math.max(this.#newestSegment, this.#end?.segment ?? 0, (this.#options.newestSegment ?? 0) - 1),
      sequence: Math.max(this.#next - 1, this.#end?.sequence ?? 0),
    };
  }

  /** Reads entries back that were found before. */
  read(group: number, found: readonly SalvagedEntry[]): LogEntry[] {
    const { disk, directory } = this.#options;
    const files = new Map<number, DiskFile>();
    const openSegmentFile = (segment: number): DiskFile => {
      const file = files.get(segment) ?? disk.open(`${directory}/${segmentName(segment)}`, { create: false });
      files.set(segment, file);
      return file;
    };
    try {
      return found.map(({ index, term, segment, offset, payloadBytes }) => {
        // The record may be damaged, but an empty payload does not have to be read.
        if (payloadBytes === 0) return { index, term, payload: NOTHING };
        const file = openSegmentFile(segment);
        const bytes = file.readAt(offset, ENTRY_OVERHEAD_BYTES + payloadBytes);
        if (recordEnd(bytes, 0, bytes.length) !== ENTRY_OVERHEAD_BYTES + payloadBytes)
          throw new QuoinError(
            'LOG_DAMAGED',
            `${file.path}: damaged at offset ${offset}: entry ${index} of ${formatLogName(group)} cannot be read back`,
          );
        return { index, term, payload: bytes.subarray(ENTRY_OVERHEAD_BYTES) };
      });
    } finally {
      for (const file of files.values()) file.close();
    }
  }

  #readEnd(): KnownEnd | undefined {
    const { disk, endPath } = this.#options;
    return disk.exists(endPath) ? readNewestMarker(endPath, disk.read(endPath)) : undefined;
  }

  #lose(path: string, offset: number, lengthBytes: number, records: number, held: string): void {
    this.#add({ path, offset, lengthBytes, records, held, explainedBy: undefined });
  }

  #add(loss: Loss): void {
    this.losses.push(loss);
    this.regions.push(loss);
  }

  #scanSegments(numbers: readonly number[]): void {
    this.#next = 0;
    for (const number of numbers) this.#scanSegment(number, number === numbers.at(-1));
  }

  #scanSegment(number: number, isLast: boolean): void {
    const { disk, directory, owner } = this.#options;
    const path = `${directory}/${segmentName(number)}`;
    const bytes = disk.read(path);
    this.#newestSegment = number;
    if (isLast && firstNonZero(bytes, 0) === -1) return;
    const header = decodeSegmentHeader(bytes);
    if (header !== undefined && header.version > FORMAT_VERSION)
      throw new QuoinError(
        'LOG_TOO_NEW',
        `${path} has format version ${header.version}; this version knows ${FORMAT_VERSION}`,
      );
    const isOther =
      header !== undefined &&
      (header.segment !== number || (header.owner !== owner && header.owner !== 0 && owner !== 0));
    const markedSalt = this.#end?.segment === number ? this.#end.salt : undefined;
    const salt = isOther ? undefined : (header?.salt ?? recoverSalt(bytes, markedSalt));
    if (salt === undefined) {
      this.#lose(path, 0, bytes.length, UNKNOWN_RECORDS, isOther ? 'another log' : 'a whole segment');
      return;
    }
    if (header === undefined) this.#lose(path, 0, SEGMENT_HEADER_BYTES, 0, "the segment's header");
    else if (this.#next === 0) this.#next = header.firstSequence;
    else if (header.firstSequence > this.#next) {
      this.#lose(path, 0, 0, UNKNOWN_RECORDS, `batches ${this.#next} to ${header.firstSequence - 1}`);
      this.#next = header.firstSequence;
    }
    this.#scanBatches({ path, number, bytes, salt, isLast });
  }

  #scanBatches(segment: ScannedSegment): void {
    const { path, bytes, salt } = segment;
    for (let at = SEGMENT_HEADER_BYTES; at < bytes.length;) {
      const header = readBatchHeader(bytes, at, salt);
      const end = header === undefined ? -1 : at + BATCH_HEADER_BYTES + header.lengthBytes;
      if (header !== undefined && end <= bytes.length) {
        if (this.#next !== 0 && header.sequence > this.#next)
          this.#lose(path, at, 0, UNKNOWN_RECORDS, `batches ${this.#next} to ${header.sequence - 1}`);
        // An earlier sequence means that this file holds an older segment and has replaced the right one.
        const isOld = this.#next !== 0 && header.sequence < this.#next;
        if (!isOld) {
          if (this.#isTorn(segment, at, end, header.sequence)) return;
          this.#records(segment, at + BATCH_HEADER_BYTES, end);
          this.#next = header.sequence + 1;
        }
        at = end;
        continue;
      }
      if (firstNonZero(bytes, at) === -1) return;
      const next = this.#withoutHeader(segment, at);
      if (next === undefined) return;
      at = next;
    }
  }

  /** Returns whether this batch was being written when the node died, in which case it is not a loss. */
  #isTorn({ bytes, isLast }: ScannedSegment, start: number, end: number, sequence: number): boolean {
    if (!isLast || this.#end === undefined || sequence <= this.#end.sequence) return false;
    if (batchEnd(bytes, start, end - start - BATCH_HEADER_BYTES) !== -1) return false;
    return this.#end.syncsLater || firstNonZero(bytes, end) === -1;
  }

  /** Handles a position that lacks the expected batch header. Returns the position of the next batch, or undefined if there is none. */
  #withoutHeader(segment: ScannedSegment, at: number): number | undefined {
    const { path, bytes, salt, isLast } = segment;
    const sequence = this.#next;
    const later = findLaterBatch(bytes, at + 1, sequence, salt);
    const known = this.#end;
    const mayBeTorn = isLast && known !== undefined && (sequence > known.sequence || sequence === 0);
    // A batch that comes before a synced one was synced too.
    if (mayBeTorn && (later === undefined || (known.syncsLater && later.sequence > known.sequence)))
      return undefined;
    const end = later?.at ?? bytes.length;
    const isOneBatch =
      later === undefined ? isLast && known?.sequence === sequence : later.sequence === sequence + 1;
    if (isOneBatch) {
      this.#lose(path, at, BATCH_HEADER_BYTES, 0, 'the header of a batch');
      this.#records(segment, at + BATCH_HEADER_BYTES, end, later === undefined);
      // A last batch without its end is not counted, so that the end marker reveals the loss.
      if (later !== undefined || !lacksEnd(segment, at)) this.#next = sequence + 1;
    } else this.#lose(path, at, end - at, UNKNOWN_RECORDS, 'several batches');
    return later?.at;
  }

  /** Reads the whole records in [start, end). With `mayEndEarlier`, `end` is that of the file, and zeros may follow the batch. */
  #records(segment: ScannedSegment, start: number, end: number, mayEndEarlier = false): void {
    const { path, bytes } = segment;
    this.#savedInBatch.clear();
    for (let at = start; at < end;) {
      const next = recordEnd(bytes, at, end);
      if (next !== -1) {
        this.#apply(segment, at, next);
        at = next;
        continue;
      }
      if (mayEndEarlier && firstNonZero(bytes, at) === -1) return;
      const changed = identifyCorruptedRecord(bytes, at, end);
      if (changed !== undefined) {
        this.#loseKnown(segment, at, changed);
        at = changed.end;
        continue;
      }
      const { resumesAt, records } = skipDamage(bytes, at, end);
      const held = describeRecord(bytes, at, end);
      const entry = records === 1 ? entryAt(bytes, at, end) : undefined;
      this.#add({
        path,
        offset: at,
        lengthBytes: resumesAt - at,
        records,
        held,
        entry,
        isDelimited: entry !== undefined && at + RECORD_PREFIX_BYTES + bytes.readUInt32LE(at) === resumesAt,
        explainedBy: undefined,
      });
      at = resumesAt;
    }
    for (const group of this.#savedInBatch) group.endBatch();
  }

  /**
   * Handles a record in which one byte has changed. An entry keeps its index and term in the log, although its payload cannot be
   * read.
   */
  #loseKnown(
    { path, number: segment }: ScannedSegment,
    offset: number,
    { end, group, entry }: ChangedRecord,
  ): void {
    const where = formatLogName(group);
    const held = entry === undefined ? `term and vote of ${where}` : `entry ${entry.index} of ${where}`;
    const region = { path, offset, lengthBytes: end - offset, held };
    if (entry === undefined) {
      this.#add({ ...region, records: 1, isHardState: true, explainedBy: group });
      return;
    }
    this.regions.push(region);
    const payloadBytes = region.lengthBytes - ENTRY_OVERHEAD_BYTES;
    const isReadable = payloadBytes === 0;
    this.#getOrCreateGroup(group).entry({ ...entry, segment, offset, payloadBytes, isReadable });
  }

  #apply({ bytes, number: segment }: ScannedSegment, start: number, end: number): void {
    const group = bytes.readUInt32LE(start + 8);
    const kind = bytes[start + 12];
    const body = start + RECORD_HEADER_BYTES;
    if (kind === RecordKind.removeGroup) {
      this.groups.delete(group);
      return;
    }
    const state = this.#getOrCreateGroup(group);
    if (kind === RecordKind.hardState) {
      this.#savedInBatch.add(state);
      state.saveHardState({ term: readU64(bytes, body), votedFor: bytes.toString('utf8', body + 8, end) });
    } else {
      const index = readU64(bytes, body);
      const term = readU64(bytes, body + 8);
      if (kind === RecordKind.entry)
        state.entry({
          index,
          term,
          segment,
          offset: start,
          payloadBytes: end - start - ENTRY_OVERHEAD_BYTES,
          isReadable: true,
        });
      else if (kind === RecordKind.reset) state.reset(index, term);
      else if (kind === RecordKind.compaction) state.compaction(index, term);
      else
        throw new QuoinError(
          'LOG_TOO_NEW',
          `the log holds a record of kind ${kind}, which this version does not know`,
        );
    }
  }

  #getOrCreateGroup(number: number): SalvagedGroup {
    let group = this.groups.get(number);
    if (group === undefined) {
      group = new SalvagedGroup(number, this.losses);
      this.groups.set(number, group);
    }
    return group;
  }
}

/**
 * Returns whether the unreadable last batch at `at` has lost its end. Every batch has a record, and a header that is valid
 * nevertheless claims more bytes than the file has.
 */
function lacksEnd({ bytes, salt }: ScannedSegment, at: number): boolean {
  return (
    firstNonZero(bytes, at + BATCH_HEADER_BYTES) === -1 || readBatchHeader(bytes, at, salt) !== undefined
  );
}

interface ScannedSegment {
  readonly path: string;
  readonly number: number;
  readonly bytes: Buffer;
  readonly salt: number;
  readonly isLast: boolean;
}
