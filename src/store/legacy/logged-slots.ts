/**
 * Applies the entries that carry the records of a migrating slot through the log: `adopt` has whole slots, and a slot that is too
 * large for one entry comes in parts (`slot-arrivals.ts`) before `importStaged` imports it. Today replicas fetch the records outside
 * the log (`store/slots/migration-applier.ts`).
 *
 * Legacy: Quoin 0.1 and 0.2 wrote these entries. A leader of today only finishes or drops a slot that they left half done. This file
 * can go when their data directories are no longer read.
 */
import { type ByteReader, DecodeError } from '../../base/encoding/bytes.js';
import type { MovedRecord } from '../../keyspace/types.js';
import type { OpenBuckets } from '../buckets/open-buckets.js';
import { SLOT_ENTRY } from '../slots/slot-entries.js';
import { readSlotRecords } from '../slots/slot-records.js';
import type { MigratingSlot, SlotTable } from '../slots/slot-table.js';
import { readStagedParts, type SlotArrivals } from './slot-arrivals.js';

function onlyOne(slots: readonly MigratingSlot[]): MigratingSlot {
  const [moved] = slots;
  if (moved === undefined || slots.length > 1)
    throw new DecodeError('a slot that comes in parts comes alone');
  return moved;
}

export interface LoggedSlotsHost {
  readonly table: SlotTable;
  readonly buckets: OpenBuckets;
  readonly arrivals: SlotArrivals;
  /** Imports the source group's state other than the content of its slots. */
  importGroupState(imported: readonly MigratingSlot[], reader: ByteReader): void;
  /** Imports the removed versions and the outcomes of commands of a slot. */
  importHistory(slot: number, history: Buffer): void;
}

export class LoggedSlots {
  readonly #host: LoggedSlotsHost;

  constructor(host: LoggedSlotsHost) {
    this.#host = host;
  }

  /** Applies the rest of an entry. Returns false if it is of another kind. */
  apply(kind: number, slots: readonly MigratingSlot[], reader: ByteReader): boolean {
    const { arrivals } = this.#host;
    if (kind === SLOT_ENTRY.importSlots) this.#importSlots(slots, reader);
    else if (kind === SLOT_ENTRY.part) arrivals.stagePart(onlyOne(slots), reader);
    else if (kind === SLOT_ENTRY.importStaged) this.#importStaged(onlyOne(slots), reader);
    else if (kind === SLOT_ENTRY.installBatch) arrivals.installBatch(onlyOne(slots), reader);
    else if (kind === SLOT_ENTRY.drop) arrivals.forget(slots);
    else return false;
    return true;
  }

  #importSlots(slots: readonly MigratingSlot[], reader: ByteReader): void {
    const { table, buckets, arrivals } = this.#host;
    const imported = slots.filter((candidate) => table.mayImport(candidate));
    if (imported.length === 0) return;
    this.#host.importGroupState(imported, reader);
    arrivals.forget(imported);
    table.importLogged(imported);
    const taken = new Set(imported);
    const contents = new Map<number, readonly MovedRecord[]>();
    for (const candidate of slots) {
      const history = reader.bytes();
      const records = readSlotRecords(reader);
      if (!taken.has(candidate)) continue;
      const { slot } = candidate;
      this.#host.importHistory(slot, history);
      if (table.isHeld(slot)) contents.set(slot, records);
    }
    reader.end();
    buckets.replaceSlots(contents);
  }

  /** Imports a slot whose records are staged. */
  #importStaged(moved: MigratingSlot, reader: ByteReader): void {
    const { arrivals } = this.#host;
    if (!arrivals.isStaged(moved, readStagedParts(reader))) return;
    this.#host.importGroupState([moved], reader);
    this.#host.importHistory(moved.slot, reader.bytes());
    reader.end();
    arrivals.importSlot(moved);
  }
}
