/**
 * Copies the readable content of a damaged store into a new one. The missing parts are listed in the engines' notes of damage:
 * they never count as absent, and other replicas restore them.
 */

import { REDO } from '../disk/redo-codec.js';
import { REDO_FILES_NOTE } from '../disk/redo-files.js';
import { isStorageNote, LOST_NOTES_NOTE, noteName } from '../engine-host.js';
import { DAMAGE_NOTE, RECOUNT_NOTE } from '../ledger/ledger-engine.js';
import type { KeyHashRange } from '../record.js';
import type { DamageVisitor, DiskBatch, DiskStore, DiskWrite } from '../types.js';
import { DamageTracker } from './damage.js';

export interface TableDamage {
  /** Called for a damaged record whose key is intact. */
  readonly onRecord: DamageVisitor;
  /** Called for a range whose keys are unknown. */
  readonly onRange: (range: KeyHashRange) => void;
}

/** A store that cannot be used as it is. */
export interface SalvagedStore {
  /** The notes that can be read, and whether these are all. */
  notes(): { readonly found: ReadonlyMap<string, Buffer>; readonly isIntact: boolean };
  /** Whether there are files with the redo of a checkpoint, valid or not. */
  readonly hasRedoFiles: boolean;
  /** Names of all tables that existed. */
  tables(): readonly string[];
  /** Yields the intact records of a table, in key hash order. */
  records(table: string, damage: TableDamage): Iterable<DiskWrite>;
}

export interface RebuildReport {
  readonly records: number;
  /** Number of damaged records, and of ranges with unknown content. */
  readonly damagedParts: number;
  readonly hasMissingNotes: boolean;
}

/** Returns the notes that the new store begins with. */
export function selectUsableNotes(old: SalvagedStore): Map<string, Buffer> {
  const { found, isIntact } = old.notes();
  if (isIntact) return new Map(found);
  // The lost notes may have named these files. The tables then lack writes of the checkpoint, so no log may resume from it.
  const mayLackWrites = old.hasRedoFiles && !found.has(REDO_FILES_NOTE);
  const usable = [...found].filter(([name]) => !mayLackWrites || isStorageNote(name));
  return new Map(usable).set(LOST_NOTES_NOTE, Buffer.from('1'));
}

/** `store` is new and empty. */
export async function copySalvaged(old: SalvagedStore, store: DiskStore): Promise<RebuildReport> {
  const notes = selectUsableNotes(old);
  let records = 0;
  let damagedParts = 0;
  for (const table of old.tables()) {
    const damage = new DamageTracker();
    const known = notes.get(noteName(table, DAMAGE_NOTE));
    if (known !== undefined && table !== REDO) damage.restore(known);
    const writes = old.records(table, {
      onRecord: ({ keyHash, key, version }) => damage.add(keyHash, key, version),
      onRange: ({ fromKeyHash, toKeyHash }) => damage.addRange(fromKeyHash, toKeyHash),
    });
    store.openTable(table);
    await commitTo(store, {
      tables: new Map([[table, counted(writes, () => records++)]]),
      notes: new Map(),
    });
    damagedParts += damage.size;
    if (damage.size > 0) notes.set(noteName(table, DAMAGE_NOTE), damage.encode());
    else notes.delete(noteName(table, DAMAGE_NOTE));
    notes.set(noteName(table, RECOUNT_NOTE), Buffer.from('1'));
  }
  await commitTo(store, { tables: new Map(), notes });
  return { records, damagedParts, hasMissingNotes: !old.notes().isIntact };
}

function* counted(writes: Iterable<DiskWrite>, count: () => void): Generator<DiskWrite> {
  for (const write of writes) {
    count();
    yield write;
  }
}

export function commitTo(store: DiskStore, batch: DiskBatch): Promise<void> {
  return new Promise((resolve, reject) => {
    store.commit(batch, (error) => (error === undefined ? resolve() : reject(error)));
  });
}
