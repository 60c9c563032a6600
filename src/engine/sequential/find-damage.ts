/** Reads all files of memory engines that are not open, and names the damage. Nothing is changed. */
import { KEY_HASH_END, keyHashToSlot } from '../../base/slots.js';
import type { Disk } from '../../env/env.js';
import { describeStoredKey } from '../disk/record-codec.js';
import { decodeFilesNote } from './files-note.js';
import { SequentialTable } from './sequential-table.js';

/** `note` is the home store's note that lists the files (`FILES_NOTE`). */
export function findFileDamage(
  disk: Disk,
  directory: string,
  note: Buffer,
): { readonly path: string; readonly concerns: string }[] {
  const found: { readonly path: string; readonly concerns: string }[] = [];
  for (const [name, parts] of decodeFilesNote(note, disk, directory).tables)
    for (const part of parts) {
      const table = new SequentialTable(name);
      table.parts = [part];
      for (const { damage } of table.collect(0, KEY_HASH_END))
        for (const { fromKeyHash, toKeyHash, key } of damage.listParts(0, KEY_HASH_END)) {
          const slots = `records of slots ${keyHashToSlot(fromKeyHash)} to ${keyHashToSlot(toKeyHash - 1)}`;
          const what = key === undefined ? slots : `the record of ${describeStoredKey(name, key)}`;
          found.push({ path: part.path, concerns: `table ${name}: ${what}` });
        }
    }
  return found;
}
