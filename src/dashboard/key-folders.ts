/** Folds keys at the first `:` after a prefix. Keys are Latin-1 strings here (`toLatin1`), so they sort as their bytes do. */
import { parseStructureKey } from '../client/inspection/structure-keys.js';

export interface KeyRow {
  /** The whole key, or the prefix that the keys of a folder share. */
  readonly name: string;
  /** The number of keys in a folder. Absent for a key. */
  readonly count?: number;
  /** The folder may have more keys than `count`. */
  readonly isPartial?: boolean;
}

/** A colon in the values of a table's key, as in a date, begins no folder. */
const omitTuple = (key: string): string => key.slice(0, parseStructureKey(key)?.tuple?.offset);

/** Returns the folder directly below the prefix that holds the key, or undefined for a key at this level. */
export function findFolder(key: string, prefix: string): string | undefined {
  const colon = omitTuple(key).indexOf(':', prefix.length);
  return colon < 0 ? undefined : key.slice(0, colon + 1);
}

/** Returns the first key that sorts after all keys of a folder: `;` follows `:`. */
export const skipFolder = (folder: string): string => `${folder.slice(0, -1)};`;

/** Returns the deepest folder that holds both. */
function findCommonFolder(left: string, right: string): string {
  let length = 0;
  while (length < left.length && left[length] === right[length]) length++;
  return left.slice(0, left.lastIndexOf(':', length - 1) + 1);
}

const byName = (left: KeyRow, right: KeyRow): number => (left.name < right.name ? -1 : 1);

export const listFlat = (keys: Iterable<string>): KeyRow[] =>
  Array.from(keys, (name) => ({ name })).sort(byName);

/**
 * Returns folders first, then keys. Where all keys of a folder are known, a folder with a single key is shown as that key, and
 * folders that hold only one folder are joined, which saves clicks.
 */
export function foldKeys(
  keys: Iterable<string>,
  prefix: string,
  isPartial: (folder: string) => boolean,
): KeyRow[] {
  const folders = new Map<string, { common: string; count: number }>();
  const leaves: string[] = [];
  for (const key of keys) {
    const folder = findFolder(key, prefix);
    const known = folder === undefined ? undefined : folders.get(folder);
    if (folder === undefined) leaves.push(key);
    else if (known === undefined) folders.set(folder, { common: key, count: 1 });
    else
      folders.set(folder, { common: findCommonFolder(known.common, omitTuple(key)), count: known.count + 1 });
  }
  const rows: KeyRow[] = [];
  for (const [folder, { common, count }] of folders) {
    if (isPartial(folder)) rows.push({ name: folder, count, isPartial: true });
    else if (count === 1) leaves.push(common);
    else rows.push({ name: common, count });
  }
  return [...rows.sort(byName), ...listFlat(leaves)];
}
