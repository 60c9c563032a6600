/**
 * Copies the readable content of a damaged store into a new one. The missing parts are listed in the engines' notes of damage:
 * they never count as absent, and other replicas restore them.
 */

import type { Clock, Disk } from '../../env/env.js';
import { copyFiles } from '../disk/copy-files.js';
import { REDO } from '../disk/redo-codec.js';
import { REDO_FILES_NOTE } from '../disk/redo-files.js';
import { getTableRange, parseBucketId } from '../disk/table-names.js';
import { WriteSlices } from '../disk/write-slices.js';
import { isStorageNote, noteName } from '../engine-host.js';
import { RECOUNT_NOTE } from '../ledger/ledger-engine.js';
import type { KeyHashRange } from '../record.js';
import { FILES_NOTE, tableOfFile } from '../sequential/files-note.js';
import { salvageFiles } from '../sequential/salvage-files.js';
import type { DamageVisitor, DiskBatch, DiskStore, DiskWrite } from '../types.js';
import { DAMAGE_NOTE, DamageTracker } from './damage.js';
import {
  decodeNoteLoss,
  encodeNoteLoss,
  includesName,
  LOST_NOTES_NOTE,
  type NameRange,
} from './note-loss.js';

export interface TableDamage {
  /** Called for a damaged record whose key is intact. */
  readonly onRecord: DamageVisitor;
  /** Called for a range whose keys are unknown. */
  readonly onRange: (range: KeyHashRange) => void;
}

export interface SalvagedNotes {
  readonly found: ReadonlyMap<string, Buffer>;
  /** The names that unreadable notes may have had. */
  readonly lost: readonly NameRange[];
}

/** A store that cannot be used as it is. */
export interface SalvagedStore {
  readonly notes: SalvagedNotes;
  /** The directory that has `memory/` and `redo/`. */
  readonly files: { readonly directory: string; readonly disk: Disk; readonly clock: Clock };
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

function isLost({ found, lost }: SalvagedNotes, name: string): boolean {
  return !found.has(name) && includesName(lost, name);
}

/** Returns the names of the redo files whose note may have been lost. */
function listOrphanedRedo({ notes, files }: SalvagedStore): string[] {
  return isLost(notes, REDO_FILES_NOTE) ? files.disk.list(`${files.directory}/redo`) : [];
}

/** Returns the notes that the new store begins with. */
export function selectUsableNotes(old: SalvagedStore): Map<string, Buffer> {
  const { found, lost } = old.notes;
  if (lost.length === 0) return new Map(found);
  // The tables may lack the writes in such files, so no log may resume from the checkpoint.
  const mayLackWrites = listOrphanedRedo(old).length > 0;
  const usable = [...found].filter(([name]) => !mayLackWrites || isStorageNote(name));
  const names = [...decodeNoteLoss(found.get(LOST_NOTES_NOTE)).names, ...lost];
  return new Map(usable).set(LOST_NOTES_NOTE, encodeNoteLoss({ names, logEnds: {} }));
}

/** Keeps the files whose notes are lost, and marks their tables as damaged. Returns the number of these tables. */
async function keepOrphanedFiles(old: SalvagedStore, notes: Map<string, Buffer>): Promise<number> {
  const { directory, disk, clock } = old.files;
  const redo = listOrphanedRedo(old);
  const tables = redo.flatMap((name) => tableOfFile(name)?.table ?? []);
  // The originals stay until the new store is opened, because an interrupted rebuild must find them again.
  const paths = redo.map((name) => `${directory}/redo/${name}`);
  await copyFiles(disk, paths, `${directory}/redo.damaged`, new WriteSlices(clock));
  if (isLost(old.notes, FILES_NOTE)) {
    const salvaged = salvageFiles(disk, `${directory}/memory`);
    await copyFiles(disk, salvaged.omitted, `${directory}/memory.damaged`, new WriteSlices(clock));
    notes.set(FILES_NOTE, salvaged.note);
    tables.push(...salvaged.tables);
  }
  const damaged = new Set(tables.filter((table) => parseBucketId(table) !== undefined));
  for (const table of damaged) {
    const damage = new DamageTracker();
    damage.distrust(getTableRange(table));
    notes.set(noteName(table, DAMAGE_NOTE), damage.encode());
    // The statistics may include writes that never reached the table.
    notes.set(noteName(table, RECOUNT_NOTE), Buffer.from('1'));
  }
  return damaged.size;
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
  damagedParts += await keepOrphanedFiles(old, notes);
  await commitTo(store, { tables: new Map(), notes });
  return { records, damagedParts, hasMissingNotes: old.notes.lost.length > 0 };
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
