/** Reads the whole of a store that is not open, and names the damage. Nothing is changed. */

import { QuoinError } from '../../base/errors.js';
import { keyHashToSlot } from '../../base/slots.js';
import type { Disk } from '../../env/env.js';
import { describeStoredKey } from '../disk/record-codec.js';
import { dataFilePath } from './data-file.js';
import { NOTE_COPIES_TABLE, NOTES } from './lmdb-disk-store.js';
import { toDatabaseName } from './lmdb-table.js';
import { SalvagedFile } from './salvage.js';

interface ClosedNotes {
  /** Returns undefined also for a note that cannot be read. */
  readonly note: (name: string) => Buffer | undefined;
  readonly names: readonly string[];
  /** Whether an open store would find all notes of its last checkpoint. */
  readonly isIntact: boolean;
}

/** Reads the notes of a store that is not open. */
export function readNotes(disk: Disk, directory: string): ClosedNotes {
  if (!disk.exists(dataFilePath(directory))) return { note: () => undefined, names: [], isIntact: true };
  const file = new SalvagedFile(disk, directory);
  try {
    const { found } = file.mergeNotes();
    return { note: (name) => found.get(name), names: [...found.keys()], isIntact: !file.hasDamagedNotes };
  } finally {
    file.close();
  }
}

/** Throws `CHECKPOINT_DAMAGED` if a note is damaged. An open store would take a note with a damaged name for absent. */
export function requireIntactNotes(disk: Disk, directory: string): void {
  if (!readNotes(disk, directory).isIntact)
    throw new QuoinError('CHECKPOINT_DAMAGED', `the metadata in ${dataFilePath(directory)} is damaged`);
}

/** Returns one description for each damaged part of the store. */
export function findDamage(disk: Disk, directory: string): string[] {
  const path = dataFilePath(directory);
  if (!disk.exists(path)) return [];
  const file = new SalvagedFile(disk, directory);
  const found: string[] = [];
  try {
    if (file.hasDamagedNotes || file.notes(NOTES).lost.length > 0) found.push('notes of the last checkpoint');
    for (const table of file.tables()) {
      if (table === NOTE_COPIES_TABLE) continue;
      const records = file.records(table, toDatabaseName(table), {
        onRecord: ({ key }) => found.push(`table ${table}: the record of ${describeStoredKey(table, key)}`),
        onRange: ({ fromKeyHash, toKeyHash }) =>
          found.push(
            `table ${table}: records of slots ${keyHashToSlot(fromKeyHash)} to ${keyHashToSlot(toKeyHash - 1)}`,
          ),
      });
      while (records.next().done !== true);
    }
  } finally {
    file.close();
  }
  return found;
}
