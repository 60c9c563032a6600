/**
 * Builds a new LMDB store from the readable content of a damaged one (`salvaged-store.ts`), and replaces the old one with it.
 *
 * Invariant: until the new data file is whole and durable the old one stays in place. Then it is kept beside the new one.
 */

import { KEY_HASH_END } from '../../base/slots.js';
import type { Clock, Disk } from '../../env/env.js';
import { TABLES_NOTE } from '../repair/note-loss.js';
import {
  copySalvaged,
  type RebuildReport,
  type SalvagedStore,
  selectUsableNotes,
} from '../repair/salvaged-store.js';
import { dataFilePath } from './data-file.js';
import { LmdbDiskStore, NOTE_COPIES_TABLE } from './lmdb-disk-store.js';
import { toDatabaseName } from './lmdb-table.js';
import { SalvagedFile } from './salvage.js';

export interface LmdbRebuildOptions {
  readonly directory: string;
  readonly clock: Clock;
  readonly disk: Disk;
}

export async function rebuildLmdb(options: LmdbRebuildOptions): Promise<RebuildReport> {
  const { directory, disk, clock } = options;
  const fresh = `${directory}/rebuilt`;
  // A symbolic link stays, and its target is replaced by a file on the same file system.
  const target = disk.resolveLink?.(dataFilePath(directory));
  const path = target ?? dataFilePath(directory);
  const draft = target === undefined ? dataFilePath(fresh) : `${target}.rebuilt`;
  const aside = `${path}.damaged`;
  // Completes a rebuild that a crash has interrupted between the two moves at its end.
  if (!disk.exists(path) && disk.exists(aside)) disk.move(aside, path);
  // The whole store is missing. The log shows what it must have had.
  if (!disk.exists(path)) return { records: 0, damagedParts: 0, hasMissingNotes: true };
  disk.removeDirectory(fresh);
  disk.makeDirectory(fresh);
  if (target !== undefined) {
    disk.remove(draft);
    disk.createLinkedDraft?.(dataFilePath(fresh), draft, target);
  }
  const old = new SalvagedFile(disk, directory);
  let report: RebuildReport;
  try {
    const store = new LmdbDiskStore({ directory: fresh, clock, disk });
    try {
      report = await copySalvaged(salvagedStore(old, options), store);
    } finally {
      await store.close();
    }
  } finally {
    old.close();
  }
  // The damaged file may have data that no other node has. An intact one has been copied whole, and must not replace it.
  const isIntact = old.isLatest && report.damagedParts === 0 && !report.hasMissingNotes;
  if (!isIntact || !disk.exists(aside)) disk.move(path, aside);
  disk.move(draft, path);
  disk.remove(`${directory}/lock.mdb`);
  disk.removeDirectory(fresh);
  return report;
}

/** Returns the notes that a rebuild would keep. Nothing is changed. */
export function readSalvagedNotes(options: LmdbRebuildOptions): ReadonlyMap<string, Buffer> {
  const { disk, directory } = options;
  if (!disk.exists(dataFilePath(directory))) return new Map();
  const old = new SalvagedFile(disk, directory);
  try {
    return selectUsableNotes(salvagedStore(old, options));
  } finally {
    old.close();
  }
}

function salvagedStore(old: SalvagedFile, files: LmdbRebuildOptions): SalvagedStore {
  const { found, lost } = old.mergeNotes();
  const notes = new Map(found);
  const existing = old.tables().filter((table) => table !== NOTE_COPIES_TABLE);
  const listed = notes.get(TABLES_NOTE);
  // The new store creates its own list.
  notes.delete(TABLES_NOTE);
  return {
    files,
    notes: { found: notes, lost },
    // Stores of earlier versions have no list.
    tables: () => (listed === undefined ? existing : (JSON.parse(listed.toString()) as string[])),
    records: (table, damage) => {
      if (!existing.includes(table)) damage.onRange({ fromKeyHash: 0, toKeyHash: KEY_HASH_END });
      return old.records(table, toDatabaseName(table), damage);
    },
  };
}
