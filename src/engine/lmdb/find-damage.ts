/** Reads the whole of a store that is not open, and names the damage. Nothing is changed. */
import { keyHashToSlot } from '../../base/slots.js';
import type { Disk } from '../../env/env.js';
import { describeStoredKey } from '../disk/record-codec.js';
import { dataFilePath } from './data-file.js';
import { NOTE_COPIES_TABLE, NOTES } from './lmdb-disk-store.js';
import { toDatabaseName } from './lmdb-table.js';
import { SalvagedFile } from './salvage.js';

/** A note of a store that is not open; undefined also when it cannot be read. */
export function readNote(disk: Disk, directory: string, name: string): Buffer | undefined {
  if (!disk.exists(dataFilePath(directory))) return undefined;
  const file = new SalvagedFile(disk, directory);
  try {
    return file.notes(NOTES).found.get(name);
  } finally {
    file.close();
  }
}

/** Returns one description for each damaged part of the store. */
export function findDamage(disk: Disk, directory: string): string[] {
  const path = dataFilePath(directory);
  if (!disk.exists(path)) return [];
  const file = new SalvagedFile(disk, directory);
  const found: string[] = [];
  try {
    if (!file.notes(NOTES).isIntact) found.push('notes of the last checkpoint');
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
