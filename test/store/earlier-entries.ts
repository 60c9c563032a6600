/** The slot import entries of logs of version 0.2 and earlier, which contained the slots' records. */
import { ByteWriter } from '../../src/base/encoding/bytes.js';
import { SOURCES } from '../../src/commands/internal/scripts/sources.js';
import { readBucket } from '../../src/keyspace/bucket-codec.js';
import { type StagedParts, writeStagedParts } from '../../src/store/legacy/slot-arrivals.js';
import type { GroupStateMachine } from '../../src/store/machine/group-state-machine.js';
import { beginSlotEntry, FREEZE, readSlotEntry, SLOT_ENTRY } from '../../src/store/slots/slot-entries.js';
import { writeSlotRecords } from '../../src/store/slots/slot-records.js';
import type { MigratingSlot } from '../../src/store/slots/slot-table.js';
import { recordsOf } from '../support/nodes/test-machine.js';

/** Returns the metadata besides the records: that of the group, and that of each slot. */
function knownBy(
  machine: GroupStateMachine,
  slots: readonly MigratingSlot[],
): { group: Buffer; slots: Buffer[] } {
  const entry = machine.migrationApplier.encodeImportFetched(slots, { from: 0, index: 0, term: 0 });
  const { reader } = readSlotEntry(entry);
  FREEZE.read(reader);
  SOURCES.read(reader);
  const start = reader.position;
  reader.varint();
  reader.varint();
  for (let left = reader.varint(); left > 0; left--) readBucket(reader);
  reader.bytes();
  return { group: entry.subarray(start, reader.position), slots: slots.map(() => reader.bytes()) };
}

/** The slots must be frozen. */
export function encodeAdopt(machine: GroupStateMachine, slots: readonly MigratingSlot[]): Buffer {
  const writer = new ByteWriter(4096);
  beginSlotEntry(writer, SLOT_ENTRY.importSlots, slots);
  const known = knownBy(machine, slots);
  writer.raw(known.group);
  for (const [index, { slot }] of slots.entries()) {
    writer.bytes(known.slots[index]!);
    writeSlotRecords(writer, (visit) => {
      for (const { bucketId, key, value, version, expiresAtMs } of recordsOf(machine, slot))
        visit(bucketId, key, value, version, expiresAtMs);
    });
  }
  return writer.take();
}

/** For a slot that came in parts, which the other group has staged. */
export function encodeAdoptStaged(
  machine: GroupStateMachine,
  moved: MigratingSlot,
  staged: StagedParts,
): Buffer {
  const writer = new ByteWriter(4096);
  beginSlotEntry(writer, SLOT_ENTRY.importStaged, [moved]);
  writeStagedParts(writer, staged);
  const known = knownBy(machine, [moved]);
  writer.raw(known.group);
  writer.bytes(known.slots[0]!);
  return writer.take();
}
