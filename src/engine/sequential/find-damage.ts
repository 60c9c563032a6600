/** Reads all files of memory engines that are not open, and names the damage. Nothing is changed. */
import { slotOfToken, TOKEN_END } from '../../base/slots.js';
import type { Disk } from '../../env/env.js';
import { shownKey } from '../damage.js';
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
      for (const { damage } of table.gather(0, TOKEN_END))
        for (const { fromToken, toToken, key } of damage.partsIn(0, TOKEN_END)) {
          const slots = `records of slots ${slotOfToken(fromToken)} to ${slotOfToken(toToken - 1)}`;
          const what = key === undefined ? slots : `the record of key ${shownKey(key)}`;
          found.push({ path: part.path, concerns: `table ${name}: ${what}` });
        }
    }
  return found;
}
