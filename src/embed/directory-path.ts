/**
 * Decides where a store may be created. A slip in its location must not create one, or each instance of an application would get
 * an empty store of its own.
 *
 * Invariants:
 * - a store that exists opens under any name;
 * - no message repeats a location that may be a URL, because any part of it may be a password.
 */
import { existsSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, resolve, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { QuoinError } from '../base/errors.js';
import { warn } from '../client/known-options.js';

/** Matches a dot, a root or a drive, with which no host name begins. `//host:port` is a URL that has lost its scheme. */
const EXPLICIT_PATH = /^(?!\/\/[^/]*[:@])(\.|[/\\]|[a-z]:[/\\])/i;
/** A URL has no relative path: `file:./data` would be `/data`. */
const ABSOLUTE_FILE_URL = /^file:([a-z]:)?[/\\]/i;
/** What env files, shells and templates leave in the name of a folder. */
const SLIPS: readonly (readonly [pattern: RegExp, description: string])[] = [
  [/^\s*["'`\u201c]|["'`\u201d]\s*$/, 'has quotes, which an env file may have kept'],
  [/\p{Cc}|^\p{Cf}|\p{Cf}$/u, 'has an invisible character, such as the line ending of an env file'],
  [/^\s|\s$/, 'begins or ends with white space'],
  [/\s#(\s|\p{L})|[;,]$/u, 'ends with a comment or a separator, which an env file may have kept'],
  [/\$[{(A-Z]|^\$[a-z]|%[A-Z_]{3,}%|\{\{|^~([/\\]|$)/, 'has a variable or ~ that was not expanded'],
  [/^(undefined|null|\[object \w+\])$/, 'has the value of a variable that is not set, or is no text'],
  [/^(rediss?|https?):$/i, 'is the scheme of a URL, which must not be resolved or joined like a path'],
];
/** Next.js and Nitro run a built server inside these folders, and clear them at the next build. */
const BUILD_FOLDERS = ['.next', '.output'];
/** A node can rebuild a lost `node.json` from the cluster map. */
const STORE_FILES = ['node.json', 'cluster.json'];

export function holdsStore(directory: string): boolean {
  return STORE_FILES.some((file) => existsSync(join(directory, file)));
}

function describeSlip(name: string): string | undefined {
  return SLIPS.find(([pattern]) => pattern.test(name))?.[1];
}

/** Returns undefined for a `file:` URL that has no local path. */
export function toPath(location: string): string | undefined {
  try {
    return /^file:/i.test(location) ? fileURLToPath(location) : location;
  } catch {
    return undefined;
  }
}

/** Returns the path of a location that is not the address of a cluster. Throws WRONG_ARGUMENTS. */
export function parseDirectoryPath(location: string, workingDirectory = process.cwd()): string {
  const path = toPath(location);
  if (path !== undefined && (EXPLICIT_PATH.test(location) || ABSOLUTE_FILE_URL.test(location))) return path;
  const slip = /^file:/i.test(location)
    ? 'is a file: URL without an absolute, local path'
    : describeSlip(location);
  const problem = `the location of the store ${slip ?? 'is neither a valid URL nor clearly a directory'}`;
  const remedy = 'Write a cluster as redis://host:7001, and begin a directory with ./ or /.';
  if (path === undefined || !holdsStore(resolve(workingDirectory, path)))
    throw new QuoinError('WRONG_ARGUMENTS', problem, { remedy });
  if (slip !== undefined || /[:=]/.test(location))
    warn(`${problem}; the local store that already has this name is opened. ${remedy}`);
  return path;
}

/** Only the folders that would be created are checked, so any name can be had by creating its folder first. */
function findSlipInNewFolders(directory: string): string | undefined {
  const parent = dirname(directory);
  if (parent === directory || existsSync(directory)) return undefined;
  return describeSlip(basename(directory)) ?? findSlipInNewFolders(parent);
}

/** One of the files alone may be the project's own. */
export function holdsWholeStore(directory: string): boolean {
  return STORE_FILES.every((file) => existsSync(join(directory, file)));
}

function findEnclosingStore(directory: string): string | undefined {
  const parent = dirname(directory);
  if (parent === directory) return undefined;
  return holdsWholeStore(parent) ? parent : findEnclosingStore(parent);
}

/** Returns the absolute path. Throws WRONG_ARGUMENTS or FOREIGN_DIRECTORY, but never for a store that exists. */
export function checkStoreDirectory(path: string, workingDirectory = process.cwd()): string {
  const directory = resolve(workingDirectory, path);
  const isNew = !holdsStore(directory);
  const slip = findSlipInNewFolders(directory);
  if (slip !== undefined)
    throw new QuoinError('WRONG_ARGUMENTS', `a folder in the path of the new store ${slip}`, {
      remedy: 'Correct the path. If the name is meant, create its folder first.',
    });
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
