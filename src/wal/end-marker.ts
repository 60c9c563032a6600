/**
 * Records exactly how far the log was durable: a small file outside the log's directory, written in place after each sync of the
 * log, and before any promise that depends on that sync is sent.
 *
 * A log whose end is cut off, or that was replaced by an older copy, looks like one with a torn end after a crash: the rest is
 * whole. A node that continued from there would have forgotten votes and entries that it has promised to keep.
 *
 * The file itself is not synced: that would double the price of a write. It survives the death of the process in the system's
 * cache. After a power failure it may be older, and then detects less; it is never ahead of the log.
 *
 * Invariants:
 * - a batch is named only after it is durable;
 * - the marker says whether batches after the named one were acknowledged too (`syncsLater`), and is durable before the first of
 *   them is acknowledged;
 * - two slots in different sectors are written alternately, so that a torn write leaves the other intact;
 * - the file is created once and never replaced: it is the mark that tells a copied directory from the original
 *   (`src/node/directory/starts.ts`).
 */
import { LOST_DATA_REMEDY, QuoinError } from '../base/errors.js';
import type { Disk, DiskFile } from '../env/env.js';
import { checksum, readU64, writeU64 } from './format.js';

/** 'QuoinEnd' */
const MAGIC = Buffer.from('QuoinEnd', 'latin1');
const VERSION = 1;
const SLOT_BYTES = 36;
const SLOT_DISTANCE_BYTES = 512;

const CUT_REMEDY = `Put the log's newest files back as they were. ${LOST_DATA_REMEDY}`;
const FILE_REMEDY =
  'Put back log.end from any copy of this directory, however old. Where there is none, and no file in log/ has been changed, remove log.json too: both are created again.';

/** The last durable batch and the segment that it is in. */
export interface LogEnd {
  readonly segment: number;
  /** Salt of that segment's header, which no other file has. */
  readonly salt: number;
  readonly sequence: number;
}

/** Flag of a slot: batches are acknowledged before they are synced. */
const SYNCS_LATER = 1;

export interface KnownEnd extends LogEnd {
  /** Batches after this one may have been acknowledged too. */
  readonly syncsLater: boolean;
}

export interface EndMarkerOptions {
  /** The log is new, or was written by a version that kept no such file. */
  readonly mayBeMissing: boolean;
  /** From now on batches are acknowledged before they are synced. */
  readonly syncsLater: boolean;
}

export class EndMarker {
  readonly #disk: Disk;
  readonly #path: string;
  readonly #known: KnownEnd | undefined;
  readonly #syncsLater: boolean;
  readonly #slot = Buffer.alloc(SLOT_BYTES);
  #file: DiskFile | undefined;

  constructor(disk: Disk, path: string, { mayBeMissing, syncsLater }: EndMarkerOptions) {
    this.#disk = disk;
    this.#path = path;
    this.#syncsLater = syncsLater;
    if (disk.exists(path)) {
      this.#known = readNewestMarker(path, disk.read(path));
      if (this.#known === undefined) throw damagedMarkerError(path);
    } else if (!mayBeMissing)
      throw new QuoinError('LOG_DAMAGED', `${path} is missing`, { remedy: FILE_REMEDY });
  }

  /** The last batch known to be durable, if later ones were acknowledged before they were synced; otherwise undefined. */
  get syncedUpTo(): number | undefined {
    return this.#known?.syncsLater === true ? this.#known.sequence : undefined;
  }

  /** The salt of the segment in which the log was known to end when it was opened. */
  get salt(): number | undefined {
    return this.#known?.salt;
  }

  /** Throws LOG_DAMAGED when the log is not the one that the marker describes, or ends before it. */
  check(
    directory: string,
    segments: readonly { readonly number: number; readonly path: string; readonly salt: number }[],
    nextSequence: number,
  ): void {
    const known = this.#known;
    if (known === undefined) return;
    const segment = segments.find(({ number }) => number === known.segment);
    if (segment !== undefined && segment.salt !== known.salt)
      throw new QuoinError('LOG_DAMAGED', `${segment.path} is not the file that this node wrote`, {
        remedy: CUT_REMEDY,
      });
    if (known.sequence >= nextSequence)
      throw new QuoinError(
        'LOG_DAMAGED',
        `${directory}: the end of the log is missing: it reached batch ${known.sequence} in segment ${known.segment} (${this.#path}), but ${nextSequence - 1} is the last`,
        { remedy: CUT_REMEDY },
      );
  }

  /** Called when the log has been opened, with its end. Without `sync`, the caller syncs the marker before the first batch. */
  begin(end: LogEnd, { sync }: { readonly sync: boolean }): void {
    if (this.#known === undefined && sync) {
      const bytes = Buffer.alloc(2 * SLOT_DISTANCE_BYTES);
      for (const at of [0, SLOT_DISTANCE_BYTES]) this.#encode(end).copy(bytes, at);
      this.#disk.replace(this.#path, bytes);
    }
    this.#file = this.#disk.open(this.#path, { create: !sync });
    if (this.#known === undefined ? !sync : this.#known.syncsLater !== this.#syncsLater) {
      for (const at of [0, SLOT_DISTANCE_BYTES]) this.#file.writeAt(at, this.#encode(end));
      if (sync) this.#file.syncBlocking();
    }
    // After a power failure the file may be older than the log.
    this.write(end);
  }

  /** Called when a sync has made this batch durable. */
  write(end: LogEnd): void {
    this.#file?.writeAt((end.sequence % 2) * SLOT_DISTANCE_BYTES, this.#encode(end));
  }

  sync(callback: (error: Error | undefined) => void): void {
    this.#file?.sync(callback);
  }

  close(): void {
    this.#file?.close();
    this.#file = undefined;
  }

  #encode(end: LogEnd): Buffer {
    return encodeSlot(this.#slot, end, this.#syncsLater);
  }
}

function encodeSlot(slot: Buffer, { segment, salt, sequence }: LogEnd, syncsLater: boolean): Buffer {
  MAGIC.copy(slot, 0);
  slot.writeUInt32LE(VERSION, 8);
  slot.writeUInt32LE(segment, 12);
  slot.writeUInt32LE(salt, 16);
  slot.writeUInt32LE(syncsLater ? SYNCS_LATER : 0, 20);
  writeU64(slot, 24, sequence);
  slot.writeUInt32LE(checksum(slot, 0, 32), 32);
  return slot;
}

/** Writes a damaged or missing file again, in place. */
export function writeEndMarker(disk: Disk, path: string, end: LogEnd, syncsLater: boolean): void {
  const file = disk.open(path, { create: true });
  const slot = encodeSlot(Buffer.alloc(SLOT_BYTES), end, syncsLater);
  for (const at of [0, SLOT_DISTANCE_BYTES]) file.writeAt(at, slot);
  file.syncBlocking();
  file.close();
}

/** Returns the newest valid slot of the file, or undefined if there is none. */
export function readNewestMarker(path: string, bytes: Buffer): KnownEnd | undefined {
  let newest: KnownEnd | undefined;
  for (const at of [0, SLOT_DISTANCE_BYTES]) {
    const slot = bytes.subarray(at, at + SLOT_BYTES);
    if (slot.length < SLOT_BYTES || MAGIC.compare(slot, 0, 8) !== 0) continue;
    if (slot.readUInt32LE(32) !== checksum(slot, 0, 32)) continue;
    const version = slot.readUInt32LE(8);
    if (version > VERSION)
      throw new QuoinError('LOG_TOO_NEW', `${path} has format ${version}; this version knows ${VERSION}`);
    const sequence = readU64(slot, 24);
    if (newest !== undefined && newest.sequence >= sequence) continue;
    const syncsLater = (slot.readUInt32LE(20) & SYNCS_LATER) !== 0;
    newest = { segment: slot.readUInt32LE(12), salt: slot.readUInt32LE(16), sequence, syncsLater };
  }
  return newest;
}

function damagedMarkerError(path: string): QuoinError {
  return new QuoinError('LOG_DAMAGED', `${path} does not say where the log ends`, { remedy: FILE_REMEDY });
}
