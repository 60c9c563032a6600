/**
 * Damage to the logs of stopped nodes. No replicated entry is lost for good: either a single node has lost a lot, or no entry is
 * damaged on two nodes.
 */

import { type KnownEnd, readNewestMarker } from '../../src/wal/end-marker.js';
import {
  BATCH_HEADER_BYTES,
  decodeSegmentHeader,
  ENTRY_OVERHEAD_BYTES,
  RecordKind,
  readBatchHeader,
  readU64,
  SEGMENT_HEADER_BYTES,
} from '../../src/wal/format.js';
import { batchEnd } from '../../src/wal/scan.js';
import type { DiskImage } from '../env/disk.js';
import type { SeededRandom } from '../env/random.js';

const JOURNAL = 0xffff;

/**
 * Changes a byte in each entry that is assigned to this node, one of `nodes`. Journal entries are assigned to the first one.
 * Batches after `lastBatch` stay intact. Returns the number of changed entries.
 */
export function rot(
  bytes: Buffer,
  node: number,
  nodes: number,
  lastBatch = Number.POSITIVE_INFINITY,
): number {
  const header = decodeSegmentHeader(bytes);
  if (header === undefined) throw new Error('this is no segment');
  let changed = 0;
  let at = SEGMENT_HEADER_BYTES;
  for (;;) {
    const batch = readBatchHeader(bytes, at, header.salt);
    // A full disk leaves a part of a batch behind.
    if (batch === undefined || batchEnd(bytes, at, batch.lengthBytes) === -1) return changed;
    if (batch.sequence > lastBatch) return changed;
    at += BATCH_HEADER_BYTES;
    for (const end = at + batch.lengthBytes; at < end;) {
      const length = 8 + bytes.readUInt32LE(at);
      const [group, index] = [bytes.readUInt32LE(at + 8), readU64(bytes, at + 13)];
      const assignedNode = group === JOURNAL ? (index % nodes === 0 ? 0 : -1) : (group + index) % nodes;
      if (bytes[at + 12] === RecordKind.entry && assignedNode === node) {
        // The byte is anywhere after the length of the record.
        const offset = at + 4 + ((changed * ENTRY_OVERHEAD_BYTES) % (length - 4));
        bytes[offset] = bytes[offset]! ^ 0x41;
        changed++;
      }
      at += length;
    }
  }
}

type File = DiskImage['files'][number];

const isSegment = ({ path }: File): boolean => path.endsWith('.log');

function readEnd({ files }: DiskImage): KnownEnd | undefined {
  const marker = files.find(({ path }) => path.endsWith('/log.end'));
  return marker && readNewestMarker(marker.path, marker.bytes);
}

/** Returns the number of the log's last whole batch, or 0. */
function findLastBatch({ files }: DiskImage): number {
  let last = 0;
  for (const { bytes } of files.filter(isSegment)) {
    const salt = decodeSegmentHeader(bytes)?.salt;
    for (let at = SEGMENT_HEADER_BYTES; salt !== undefined && at !== -1;) {
      const batch = readBatchHeader(bytes, at, salt);
      at = batch === undefined ? -1 : batchEnd(bytes, at, batch.lengthBytes);
      if (at !== -1) last = Math.max(last, batch!.sequence);
    }
  }
  return last;
}

/**
 * Returns whether the damage has shortened the log, but only after the batch that the end marker names. After a power failure that
 * includes synced batches. The node cannot tell such a log from an older copy of its disk.
 */
export function rollsLogBack(intact: DiskImage, damaged: DiskImage): boolean {
  const end = readEnd(intact);
  if (end === undefined) return false;
  const last = findLastBatch(damaged);
  return last >= end.sequence && last < findLastBatch(intact);
}

/** Returns whether the damage has shortened the log, but only after its last deferred sync. No node can notice that without a reboot. */
export function takesOnlyUnsynced(intact: DiskImage, damaged: DiskImage): boolean {
  return readEnd(intact)?.syncsLater === true && rollsLogBack(intact, damaged);
}

/** Damages the entries in all segments that are assigned to this node, one of `nodes`. */
export function withRottenEntries(image: DiskImage, node: number, nodes: number): DiskImage {
  // Damage after the last sync looks like a power loss, and takes all later entries with it (`docs/internals/formats/log.md`).
  const end = readEnd(image);
  const lastBatch = end?.syncsLater === true ? end.sequence : undefined;
  const files = image.files.map((file) => {
    if (!isSegment(file)) return file;
    const bytes = Buffer.from(file.bytes);
    rot(bytes, node, nodes, lastBatch);
    return { ...file, bytes };
  });
  return { ...image, files };
}

/** Removes large parts of the log, or replaces them by an older state or by the file of another segment. */
export function withLostSegments(image: DiskImage, older: DiskImage, random: SeededRandom): DiskImage {
  const others = image.files.filter((file) => !isSegment(file));
  const segments = image.files.filter(isSegment).sort((a, b) => (a.path < b.path ? -1 : 1));
  const newest = segments.at(-1);
  if (newest === undefined) return image;
  const changed = (): readonly File[] => {
    switch (random.pick(['cut', 'missing', 'all missing', 'older', 'misdirected'] as const)) {
      case 'cut':
        return [
          ...segments.slice(0, -1),
          {
            ...newest,
            bytes: newest.bytes.subarray(0, newest.bytes.findLastIndex((byte) => byte !== 0) / 2),
          },
        ];
      case 'missing':
        return segments.filter((segment) => segment !== random.pick(segments));
      case 'all missing':
        return [];
      case 'older':
        return older.files.filter(isSegment);
      case 'misdirected':
        return [
          ...segments.slice(0, -1),
          { ...newest, bytes: segments[0]!.bytes.subarray(0, newest.bytes.length / 3) },
        ];
    }
  };
  const damaged = { ...image, files: [...others, ...changed()] };
  return takesOnlyUnsynced(image, damaged) ? image : damaged;
}
