/**
 * Writes a new log in place of one that has lost records, once the right content is known.
 *
 * Invariants:
 * - the new log is one segment after all others, which appears as a whole or not at all. After a crash the old files are there,
 *   with or without it, and each group starts with a reset in it: either way the repair can be repeated;
 * - the old segments are removed after that, the oldest first.
 */
import type { Clock, Disk } from '../env/env.js';
import type { HardState, LastEntry, LogEntry } from '../protocol/log-core.js';
import { BatchWriter } from './batch-writer.js';
import type { LogEnd } from './end-marker.js';
import {
  checksum,
  encodeSegmentHeader,
  parseSegmentName,
  SEGMENT_HEADER_BYTES,
  segmentName,
} from './format.js';

/** The new content of a group's log. */
export interface RebuiltGroup {
  readonly number: number;
  readonly base: LastEntry;
  readonly hardState: HardState;
  /** All entries after the base, without gaps. */
  readonly entries: readonly LogEntry[];
}

export interface LogRebuildOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly directory: string;
  /** Identifies the node's data directory (`ownerTag`). */
  readonly owner: number;
  /** The last segment and batch of the old log. */
  readonly reached: { readonly segment: number; readonly sequence: number };
}

const BATCH_BYTES = 16 * 1024 * 1024;

/** Returns where the new log ends. */
export function rebuildLog(options: LogRebuildOptions, groups: readonly RebuiltGroup[]): LogEnd {
  const { disk, clock, directory, owner, reached } = options;
  const segment = reached.segment + 1;
  let sequence = reached.sequence + 1;
  const header = encodeSegmentHeader(segment, sequence, clock.wallMs(), owner);
  const salt = checksum(header, 0, SEGMENT_HEADER_BYTES - 4);
  const parts: Buffer[] = [header];
  const writer = new BatchWriter();
  writer.begin();
  const seal = (): void => {
    if (writer.isEmpty) return;
    for (const part of writer.seal(sequence, salt)) parts.push(Buffer.from(part));
    sequence++;
    writer.begin();
  };
  for (const { number, base, hardState, entries } of groups) {
    writer.reset(number, base.index, base.term);
    if (hardState.term > 0) writer.hardState(number, hardState.term, hardState.votedFor);
    for (const entry of entries) {
      writer.entry(number, entry);
      if (writer.lengthBytes > BATCH_BYTES) seal();
    }
  }
  seal();
  disk.replace(`${directory}/${segmentName(segment)}`, Buffer.concat(parts));
  for (const name of disk.list(directory)) {
    const number = parseSegmentName(name);
    if (number === undefined || number >= segment) continue;
    disk.remove(`${directory}/${name}`);
    disk.syncDirectory(directory);
  }
  return { segment, salt, sequence: sequence - 1 };
}
