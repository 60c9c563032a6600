/**
 * Encodes the state of a group other than its records, for checkpoints and snapshots, and restores it from every format that Quoin
 * has written. `docs/internals/formats/group.md` has the byte layout.
 */

import { ByteReader, ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import { decodeLevelMarker, encodeLevelMarker, FIRST_LEVEL } from '../../base/levels.js';
import type { ScriptSources } from '../../commands/internal/scripts/sources.js';
import { readBucket, writeBucket } from '../../keyspace/bucket-codec.js';
import type { OpenBuckets } from '../buckets/open-buckets.js';
import type { SlotArrivals } from '../legacy/slot-arrivals.js';
import type { SessionTable } from '../sessions/sessions.js';
import type { HeldSlots } from '../slots/held-slots.js';
import type { IncomingSlots } from '../slots/incoming-slots.js';
import type { LateSlots } from '../slots/late-slots.js';
import type { MissingSlots } from '../slots/missing-slots.js';
import type { RemovedVersions } from '../slots/removed-versions.js';
import type { MigratingSlot, SlotTable } from '../slots/slot-table.js';
import { readSlotRuns, SLOT_STATE, type SlotRun } from '../slots/slot-table-codec.js';
import type { GroupCommandRunner } from './command-runner.js';
import { LogVersions } from './log-versions.js';

/** As format 8, with the runs of restores after the scripts. It is written only if there are any. @level 6 */
const RESTORED_METADATA_FORMAT = 9;
const METADATA_FORMAT = 8;
/** As format 8, without scripts: earlier versions of Quoin can read it as long as no script has run. */
const UNSCRIPTED_METADATA_FORMAT = 7;
/** As format 7, without incoming slots. */
const TIMED_METADATA_FORMAT = 6;
/** As format 4, plus a slot that arrives in parts. This format and earlier ones belong to logs whose versions are not based on time. */
const ARRIVING_METADATA_FORMAT = 5;
/** As format 3, with the slots that are missing. */
const MISSING_METADATA_FORMAT = 4;
/** As format 3, without the state of slot migrations: the group has its initial slots. */
const UNMOVED_METADATA_FORMAT = 2;
/** As format 2, without the version and the removed versions. */
const FIRST_METADATA_FORMAT = 1;

/** The parts of a state machine that its metadata describes. */
export interface StateMetadataParts {
  readonly runner: GroupCommandRunner;
  readonly versions: LogVersions;
  readonly slotTable: SlotTable;
  readonly removed: RemovedVersions;
  readonly buckets: OpenBuckets;
  readonly missing: MissingSlots;
  readonly late: LateSlots;
  readonly slotArrivals: SlotArrivals;
  readonly incomingSlots: IncomingSlots;
  readonly sources: ScriptSources;
  readonly sessions: SessionTable;
}

interface MetadataRestoreOptions {
  /** Whether this replica encoded the metadata itself, as for a checkpoint. */
  readonly isOwn: boolean;
  /** Is called before anything is changed. It throws if the node does not support the level. */
  reachLevel(level: number): void;
  /** Is called when the slots and buckets are restored, before the state of single slots is. */
  onBucketsOpened(): void;
}

function chooseFormat({ runner, sources }: StateMetadataParts): number {
  if (!runner.restoreRuns.isEmpty) return RESTORED_METADATA_FORMAT;
  return sources.isEmpty ? UNSCRIPTED_METADATA_FORMAT : METADATA_FORMAT;
}

export function encodeStateMetadata(parts: StateMetadataParts, level: number, isCheckpoint: boolean): Buffer {
  const writer = new ByteWriter(1024);
  if (level !== FIRST_LEVEL) writer.u8(encodeLevelMarker(level));
  const format = chooseFormat(parts);
  writer.u8(format);
  writer.varint(parts.runner.version);
  parts.versions.write(writer);
  parts.slotTable.write(writer);
  parts.removed.write(writer);
  writer.varint(parts.runner.logTimeMs);
  const buckets = [...parts.buckets.descriptions.values()].sort((left, right) => left.id - right.id);
  writer.varint(buckets.length);
  for (const bucket of buckets) writeBucket(writer, bucket);
  writeReflected(writer, parts.slotTable.held);
  parts.missing.write(writer, isCheckpoint ? parts.late.encode() : Buffer.alloc(0));
  writer.u8(parts.slotArrivals.current === undefined ? 0 : 1);
  parts.slotArrivals.write(writer);
  parts.incomingSlots.write(writer, level);
  if (format >= METADATA_FORMAT) parts.sources.write(writer);
  if (format >= RESTORED_METADATA_FORMAT) parts.runner.restoreRuns.write(writer);
  parts.sessions.write(writer);
  parts.sessions.writeSnapshotOutcomes(writer);
  return writer.take();
}

function writeReflected(writer: ByteWriter, held: HeldSlots): void {
  const slots = [...held.ahead].sort((left, right) => left - right);
  writer.varint(slots.length);
  for (const slot of slots) {
    writer.u16(slot);
    writer.varint(held.getReflectedIndex(slot));
  }
}

function readFormat(reader: ByteReader, reachLevel: (level: number) => void): number {
  const first = reader.u8();
  const level = decodeLevelMarker(first);
  reachLevel(level ?? FIRST_LEVEL);
  const format = level === undefined ? first : reader.u8();
  if (format < FIRST_METADATA_FORMAT || format > RESTORED_METADATA_FORMAT)
    throw new DecodeError(`head format ${format} is not known`);
  return format;
}

/** A slot that a snapshot owns or has frozen. `move` is its latest migration, and `arrival` the one that brought it. */
export interface SnapshotSlot extends MigratingSlot {
  readonly arrival: number;
}

/** Reads the table of slots of a peer's metadata. */
export function readSnapshotRuns(bytes: Buffer, reachLevel: (level: number) => void): SlotRun[] {
  const reader = new ByteReader(bytes);
  if (readFormat(reader, reachLevel) < TIMED_METADATA_FORMAT)
    throw new DecodeError('a snapshot has a format that no peer sends');
  reader.varint();
  new LogVersions().read(reader);
  return readSlotRuns(reader);
}

/** Reads the slots of a peer's metadata, without claiming them on this node. */
export function readSnapshotSlots(bytes: Buffer, reachLevel: (level: number) => void): SnapshotSlot[] {
  const slots: SnapshotSlot[] = [];
  for (const { first, last, state, arrival, move } of readSnapshotRuns(bytes, reachLevel))
    if (state !== SLOT_STATE.absent)
      for (let slot = first; slot <= last; slot++) slots.push({ slot, arrival, move });
  return slots;
}

export function restoreStateMetadata(
  parts: StateMetadataParts,
  bytes: Buffer,
  options: MetadataRestoreOptions,
): void {
  const reader = new ByteReader(bytes);
  const format = readFormat(reader, (level) => options.reachLevel(level));
  parts.removed.clear();
  parts.runner.version = format === FIRST_METADATA_FORMAT ? 0 : reader.varint();
  if (format >= TIMED_METADATA_FORMAT) parts.versions.read(reader);
  else parts.versions.restoreCounted(format <= UNMOVED_METADATA_FORMAT ? 0 : reader.varint());
  if (format <= UNMOVED_METADATA_FORMAT) parts.slotTable.restart();
  else parts.slotTable.read(reader, options.isOwn);
  if (format !== FIRST_METADATA_FORMAT) parts.removed.read(reader);
  parts.runner.logTimeMs = reader.varint();
  parts.buckets.forgetAll();
  for (let left = reader.varint(); left > 0; left--) parts.buckets.open(readBucket(reader));
  options.onBucketsOpened();
  for (let left = reader.varint(); left > 0; left--)
    parts.slotTable.held.install(reader.u16(), reader.varint());
  parts.late.end();
  parts.slotArrivals.clear();
  const progress = format >= MISSING_METADATA_FORMAT ? parts.missing.read(reader) : undefined;
  if (progress !== undefined && options.isOwn) parts.late.restore(progress);
  const isArriving =
    format >= TIMED_METADATA_FORMAT ? reader.u8() === 1 : format === ARRIVING_METADATA_FORMAT;
  if (isArriving) parts.slotArrivals.read(reader);
  if (format >= UNSCRIPTED_METADATA_FORMAT) parts.incomingSlots.read(reader, options.isOwn);
  if (format >= METADATA_FORMAT) parts.sources.read(reader);
  else parts.sources.clear();
  if (format >= RESTORED_METADATA_FORMAT) parts.runner.restoreRuns.read(reader);
  else parts.runner.restoreRuns.clear();
  parts.sessions.read(reader);
  parts.sessions.readSnapshotOutcomes(reader);
}
