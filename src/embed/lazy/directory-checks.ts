/** Rejects the locations at which a new store would be deleted by a build, or would hide the application's data. */
import { existsSync, statSync } from 'node:fs';
import { dirname, isAbsolute, join, resolve, sep } from 'node:path';
import { QuoinError } from '../../base/errors.js';
import { warn } from '../../client/known-options.js';
import { tryReading } from '../restart/own-store.js';

/** Next.js and Nitro run a built server inside these folders, and clear them at the next build. */
const BUILD_FOLDERS = ['.next', '.output'];
const STORE_FILES = ['node.json', 'cluster.json'];

function countStoreFiles(directory: string): number {
  return STORE_FILES.filter((file) => existsSync(join(directory, file))).length;
}

function findEnclosingStore(directory: string): string | undefined {
  const parent = dirname(directory);
  if (parent === directory) return undefined;
  // One of the files alone may be the project's own.
  return countStoreFiles(parent) === STORE_FILES.length ? parent : findEnclosingStore(parent);
}

/** A `Quoin` opens again for a call after `beforeExit`, and must then neither create a store nor adopt another one. */
export class ReopeningGuard {
  #inode: bigint | undefined;

  async open<Store>(directory: string, open: () => Promise<Store>): Promise<Store> {
    const readInode = () => tryReading(() => statSync(join(directory, 'log'), { bigint: true }).ino);
    if (this.#inode !== undefined && this.#inode !== readInode())
      throw new QuoinError('DIRECTORY_LOST', `${directory} was removed or replaced while it was open`);
    const store = await open();
    this.#inode = readInode();
    return store;
  }
}

/** Returns the absolute path. Throws WRONG_ARGUMENTS or FOREIGN_DIRECTORY, but never for a store that exists. */
export function checkStoreDirectory(path: string, workingDirectory: string): string {
  const directory = resolve(workingDirectory, path);
  const isNew = countStoreFiles(directory) === 0;
  const buildFolder = directory.split(sep).find((name) => BUILD_FOLDERS.includes(name));
  if (buildFolder !== undefined && !isAbsolute(path)) {
    const problem = `${directory} is inside ${buildFolder}, which the next build clears`;
    const remedy = 'Name a directory outside the build by its absolute path, as in QUOIN_URL=/var/lib/shop.';
    if (isNew) throw new QuoinError('WRONG_ARGUMENTS', problem, { remedy });
    warn(`${problem}. ${remedy}`);
  }
  const enclosing = isNew ? findEnclosingStore(directory) : undefined;
  if (enclosing === undefined) return directory;
  throw new QuoinError(
    'FOREIGN_DIRECTORY',
    `${directory} would be a new, empty store inside the store ${enclosing}`,
    {
      remedy: `Pass ${enclosing} to keep its data, or move its files to ${directory} while nothing runs.`,
    },
  );
}
