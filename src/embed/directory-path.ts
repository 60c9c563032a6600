/**
 * Decides whether the argument of `open` names a directory. A mistyped address must not, or each instance of an application would
 * get an empty store of its own.
 *
 * Invariant: no message repeats the argument, because any part of it may be a password.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { QuoinError } from '../base/errors.js';
import { warn } from '../client/known-options.js';

/** Matches `./`, `../`, a root or a drive. `//host:port` is a URL that has lost its scheme. */
const EXPLICIT_PATH = /^(?!\/\/[^/]*[:@])(\.{0,2}[/\\]|[a-z]:[/\\])/i;
/** A URL has no relative path: `file:./data` would be `/data`. */
const ABSOLUTE_FILE_URL = /^file:([a-z]:)?[/\\]/i;
/** Matches words of any script with the punctuation of file names, which leaves out `:`, `=`, `$` and enclosing quotes. */
const PLAIN_NAME = /^[\p{L}\p{N}\p{So}_.@+([-][\p{L}\p{N}\p{M}\p{So}\p{Pd}_.@+()[\] ,'\u2019&#!~%]*(?<! )$/u;
/** These have only the characters of a plain name. */
const LOOKALIKES = [
  // JavaScript writes a missing value this way.
  /^(undefined|null|false|true|NaN|\[object \w+\])([/\\]|$)/,
  // The colon after the scheme is missing.
  /^(rediss?|https?)\/\//i,
  /^[^/]*\/+[^/]*:[^/]*@|^\w+\/\/[^/]*:\d|^(rediss?|https?)\/[a-z][\w.-]*:\d+(\/|$)/i,
  // The host has neither scheme nor port.
  /^([^/]*@)?(localhost|\d+(\.\d+){3}|[\w.-]+\.(internal|svc|cluster\.local|[\w-]+\.(com|net|org|io)))([/, ]|$)/i,
];

function isClearlyDirectory(location: string): boolean {
  if (EXPLICIT_PATH.test(location) || ABSOLUTE_FILE_URL.test(location)) return true;
  const [firstName = ''] = location.split(/[/\\]/, 1);
  return PLAIN_NAME.test(firstName) && !LOOKALIKES.some((pattern) => pattern.test(location));
}

function describeMistake(location: string): string {
  if (/^\s*["'`]|["'`]\s*$/.test(location)) return 'has quotes, which an env file may have kept';
  if (location !== location.trim()) return 'begins or ends with white space';
  if (/^[$%~{<]/.test(location)) return 'begins with a variable or ~ that was not expanded';
  if (/^file:/i.test(location)) return 'is a file: URL without an absolute, local path';
  return 'is neither a valid URL nor clearly a directory';
}

function toPath(location: string): string | undefined {
  try {
    return /^file:/i.test(location) ? fileURLToPath(location) : location;
  } catch {
    return undefined;
  }
}

/** Returns the path of an argument that is not the address of a cluster. Throws WRONG_ARGUMENTS. */
export function parseDirectoryPath(location: string): string {
  const path = toPath(location);
  if (path !== undefined && isClearlyDirectory(location)) return path;
  const problem = `the argument of open ${describeMistake(location)}`;
  const remedy = 'Write a cluster as redis://host:7001, and begin a directory with ./ or /.';
  // A node can rebuild a lost `node.json` from the cluster map.
  if (path === undefined || !['node.json', 'cluster.json'].some((file) => existsSync(join(path, file))))
    throw new QuoinError('WRONG_ARGUMENTS', problem, { remedy });
  warn(`${problem}; the local store that already has this name is opened. ${remedy}`);
  return path;
}
