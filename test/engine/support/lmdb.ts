/** Directories for LMDB stores in tests. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readMetaPage } from '../../../src/engine/lmdb/data-file.js';
import { LmdbDiskStore } from '../../../src/engine/lmdb/lmdb-disk-store.js';
import { databaseTrees } from '../../../src/engine/lmdb/page-check.js';
import { checkPage, type DataFile, readPage, type Tree, TreePage } from '../../../src/engine/lmdb/pages.js';
import { RealClock } from '../../../src/env/real/clock.js';
import { RealDisk } from '../../../src/env/real/disk.js';

export function temporaryDirectory(): string {
  return mkdtempSync(join(tmpdir(), 'quoin-lmdb-'));
}

export function removeDirectory(path: string): void {
  rmSync(path, { recursive: true, force: true });
}

export function openLmdb(directory: string): LmdbDiskStore {
  return new LmdbDiskStore({ directory, clock: new RealClock(), disk: new RealDisk() });
}

/** Zeroes a leaf in the middle of a database; returns the first key that it held. */
export function zeroLeaf(directory: string, database: string): Buffer {
  const disk = new RealDisk();
  const file = disk.open(join(directory, 'data.mdb'), { create: false });
  const head = readMetaPage(file)!;
  const tree = databaseTrees(head, head.trees).get(database)!;
  let number = tree.root;
  for (let level = 1; level < tree.depth; level++) {
    const branch = new TreePage(readPage(head, number));
    number = branch.child(branch.nodeCount >> 1);
  }
  const key = Buffer.from(new TreePage(readPage(head, number)).key(0));
  file.writeAt(number * head.pageBytes, Buffer.alloc(head.pageBytes));
  file.close();
  return key;
}

/** Cuts the last node off the list in each leaf of a database, while the store is open: LMDB does not find these keys any more. */
export function hideLastKeys(directory: string, database: string): Buffer[] {
  const file = new RealDisk().open(join(directory, 'data.mdb'), { create: false });
  const head = readMetaPage(file)!;
  const tree = databaseTrees(head, head.trees).get(database)!;
  const root = new TreePage(readPage(head, tree.root));
  const hidden: Buffer[] = [];
  for (let index = 0; index < root.nodeCount; index++) {
    const number = root.child(index);
    const leaf = new TreePage(readPage(head, number));
    hidden.push(Buffer.from(leaf.key(leaf.nodeCount - 1).subarray(6)));
    const lower = Buffer.alloc(2);
    lower.writeUInt16LE(2 * (leaf.nodeCount - 1));
    file.writeAt(number * head.pageBytes + 20, lower);
  }
  file.close();
  return hidden;
}

/** Changes a byte in the header of each leaf of a database, while the store is open. */
export function spoilHeaders(directory: string, database: string, at: number): void {
  const file = new RealDisk().open(join(directory, 'data.mdb'), { create: false });
  const head = readMetaPage(file)!;
  const root = new TreePage(readPage(head, databaseTrees(head, head.trees).get(database)!.root));
  for (let index = 0; index < root.nodeCount; index++) {
    const number = root.child(index);
    const place = number * head.pageBytes + at;
    file.writeAt(place, Buffer.from([file.readAt(place, 1)[0]! ^ 1]));
  }
  file.close();
}

/** The databases of the buckets that a store has by now. */
export function storedTables(directory: string): string[] {
  const file = new RealDisk().open(join(directory, 'data.mdb'), { create: false });
  const head = readMetaPage(file)!;
  const names = [...databaseTrees(head, head.trees).keys()];
  file.close();
  return names.filter((name) => /^table\/\d+$/.test(name));
}

function isWholePage(from: DataFile, tree: Tree, number: number, leaf: Buffer): boolean {
  try {
    checkPage(from, tree, number, leaf, true);
    return true;
  } catch {
    return false;
  }
}

/** Changes random bytes in leaves of a database whose first keys `isChosen`; returns how many. The store may be in use. */
export function scribble(
  directory: string,
  database: string,
  isChosen: (token: number) => boolean,
  random: { integer(bound: number): number },
  count: number,
): number {
  const disk = new RealDisk();
  const file = disk.open(join(directory, 'data.mdb'), { create: false });
  const head = readMetaPage(file)!;
  const tree = databaseTrees(head, head.trees).get(database);
  if (tree === undefined) return 0;
  let numbers = [tree.root];
  for (let level = 1; level < tree.depth; level++)
    numbers = numbers.flatMap((number) => {
      const branch = new TreePage(readPage(head, number));
      return Array.from({ length: branch.nodeCount }, (_, index) => branch.child(index));
    });
  const leaves = numbers.filter((number) => {
    const bytes = readPage(head, number);
    // Skips pages with earlier damage that has not been detected yet.
    if (!isWholePage(head, tree, number, bytes)) return false;
    const page = new TreePage(bytes);
    return isChosen(page.key(0).readUIntBE(0, 6)) && isChosen(page.key(page.nodeCount - 1).readUIntBE(0, 6));
  });
  for (let i = 0; i < count && leaves.length > 0; i++) {
    const at = leaves[random.integer(leaves.length)]! * head.pageBytes + random.integer(head.pageBytes);
    file.writeAt(at, Buffer.from([file.readAt(at, 1)[0]! ^ (1 + random.integer(255))]));
  }
  file.close();
  return leaves.length === 0 ? 0 : count;
}
