/**
 * One segment: a file of the log.
 *
 * Invariants: a segment's header is durable, and so is its name in the directory, before its first batch is written; the bytes
 * between `tail` and the end of the file are zeros.
 */
import { LIMITS } from '../base/limits.js';
import type { Clock, Disk, DiskFile } from '../env/env.js';
import { isOutOfDescriptors, isTransientDiskError } from '../env/system-errors.js';
import { checksum, encodeSegmentHeader, SEGMENT_HEADER_BYTES, segmentName } from './format.js';

const ZEROS = Buffer.alloc(LIMITS.logFillBytes);

/** Where segments are created, and for which owner. */
export interface SegmentLocation {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly directory: string;
  /** Identifies the node's data directory (`ownerTag`). */
  readonly owner: number;
}

export class LogSegment {
  readonly number: number;
  readonly path: string;
  readonly salt: number;
  readonly #disk: Disk;
  #file: DiskFile | undefined;
  /** Position for the next batch. */
  tail: number;
  /** The file's size: it is filled with zeros from `tail` on. */
  filled: number;

  constructor(disk: Disk, directory: string, number: number, salt: number, tail: number, filled: number) {
    this.#disk = disk;
    this.number = number;
    this.path = `${directory}/${segmentName(number)}`;
    this.salt = salt;
    this.tail = tail;
    this.filled = filled;
  }

  /** Creates the file with its header. Overwrites any file left by an interrupted creation under the same name. */
  static create(
    advanceTail: SegmentLocation,
    number: number,
    firstSequence: number,
    { sync }: { readonly sync: boolean },
  ): LogSegment {
    const { disk, directory } = advanceTail;
    const { segment, header } = LogSegment.#new(advanceTail, number, firstSequence);
    const file = disk.open(segment.path, { create: true });
    segment.#file = file;
    file.truncate(0);
    file.writeAt(0, header);
    if (!sync) return segment;
    file.syncBlocking();
    disk.syncDirectory(directory);
    return segment;
  }

  /** Like `create`, but without blocking the event loop. The callback is called once, asynchronously. */
  static createInBackground(
    advanceTail: SegmentLocation,
    number: number,
    firstSequence: number,
    created: (outcome: LogSegment | Error) => void,
  ): void {
    const { segment, header } = LogSegment.#new(advanceTail, number, firstSequence);
    advanceTail.disk.replaceInBackground(segment.path, header, (error) => created(error ?? segment));
  }

  static #new(
    { disk, clock, directory, owner }: SegmentLocation,
    number: number,
    firstSequence: number,
  ): { readonly segment: LogSegment; readonly header: Buffer } {
    const header = encodeSegmentHeader(number, firstSequence, clock.wallMs(), owner);
    const salt = checksum(header, 0, SEGMENT_HEADER_BYTES - 4);
    const segment = new LogSegment(disk, directory, number, salt, SEGMENT_HEADER_BYTES, SEGMENT_HEADER_BYTES);
    return { segment, header };
  }

  /** The open file; closed segments are opened when first read from. */
  get file(): DiskFile {
    this.#file ??= this.#disk.open(this.path, { create: false });
    return this.#file;
  }

  /** Opens the file. Returns false if the process has no descriptor for it now. */
  tryOpen(): boolean {
    try {
      return this.file !== undefined;
    } catch (error) {
      if (isOutOfDescriptors(error)) return false;
      throw error;
    }
  }

  /**
   * Writes a batch's parts at the tail, and zeros ahead when the file must grow: with them most syncs do not change the file's
   * size. A large batch, or one that finds no free disk space now, is written off the event loop by the returned function; until
   * its callback no part of a large batch may change.
   */
  write(
    parts: readonly Buffer[],
    fillBytes: number,
    isLarge: boolean,
  ): ((written: (error: Error | undefined) => void) => void) | undefined {
    const start = this.tail;
    let placed = this.#advanceTail(parts, fillBytes);
    if (!isLarge) {
      try {
        let at = start;
        for (const part of placed) {
          this.file.writeAt(at, part);
          at += part.length;
        }
        return undefined;
      } catch (error) {
        if (!isTransientDiskError(error)) throw error;
        // The next batch is gathered in the same buffer, so this one is copied.
        placed = placed.map((part) => Buffer.from(part));
      }
    }
    return (written) => this.file.writeInBackground(start, placed, written);
  }

  /** Advances the tail past a batch. Returns the parts to write, zeros included. */
  #advanceTail(parts: readonly Buffer[], fillBytes: number): readonly Buffer[] {
    for (const part of parts) this.tail += part.length;
    if (this.tail <= this.filled) return parts;
    this.filled = this.tail + fillBytes;
    return fillBytes > 0 ? [...parts, ZEROS.subarray(0, fillBytes)] : parts;
  }

  /** Overwrites with zeros from `start` to the end of the file. */
  zeroFrom(start: number): void {
    for (let at = start; at < this.filled; at += ZEROS.length)
      this.file.writeAt(at, ZEROS.subarray(0, Math.min(ZEROS.length, this.filled - at)));
  }

  close(): void {
    this.#file?.close();
    this.#file = undefined;
  }
}
