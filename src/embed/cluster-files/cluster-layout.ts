/**
 * The settings that an embedded cluster with its own directory needs again at its next start: its name, and the addresses by
 * which its nodes know each other. They are in `cluster-layout.json` beside the nodes' directories.
 */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { NodeAddresses } from '../../api/serve.js';
import { QuoinError } from '../../base/errors.js';
import type { DirectoryLock } from '../../env/env.js';
import { lockDirectoryInBackground } from '../../env/real/directory-lock.js';
import { RealDisk } from '../../env/real/disk.js';
import { diskError } from '../../env/real/disk-errors.js';
import { makeIgnoredDirectory } from '../../env/real/git-ignore.js';
import { replaceWithDraft } from '../../env/real/permissions.js';
import { readWholeFile } from '../../env/real/platform/busy-files.js';

export interface ClusterLayout {
  readonly name: string;
  readonly nodes: readonly NodeAddresses[];
  readonly preset?: 'redis';
}

const FILE = 'cluster-layout.json';
const FORMAT = 1;

/** A unique cluster name, so that another program's node on a port that was just free is not mistaken for a member. */
export function newClusterName(): string {
  return `embedded-${randomBytes(6).toString('hex')}`;
}

/** True once a node in this directory knows its cluster: from then on the layout may not change. */
export function hasFormed(directory: string, nodes: number): boolean {
  return Array.from({ length: nodes }, (_, index) =>
    join(nodeDirectory(directory, index), 'cluster.json'),
  ).some((path) => existsSync(path));
}

export function nodeDirectory(directory: string, index: number): string {
  return join(directory, `n${index + 1}`);
}

function isAddresses(value: unknown): value is NodeAddresses {
  if (typeof value !== 'object' || value === null) return false;
  const { resp, http, grpc } = value as Partial<Record<keyof NodeAddresses, unknown>>;
  return typeof resp === 'string' && typeof http === 'string' && typeof grpc === 'string';
}

/** The layout of a directory; undefined when it has none. Throws FOREIGN_DIRECTORY when the file is not a layout. */
export function readLayout(directory: string): ClusterLayout | undefined {
  const path = join(directory, FILE);
  let text: string;
  try {
    text = readWholeFile(path).toString();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw diskError(error, 'read', path);
  }
  try {
    const { format, name, nodes, preset } = JSON.parse(text) as Readonly<Record<string, unknown>>;
    if (format === FORMAT && typeof name === 'string' && Array.isArray(nodes) && nodes.every(isAddresses))
      return { name, nodes, ...(preset === 'redis' ? { preset } : {}) };
  } catch {
    // The error below covers this.
  }
  throw new QuoinError('FOREIGN_DIRECTORY', `${path} is not the layout of an embedded cluster`);
}

/** Creates and locks the directory. Otherwise a second start could replace the layout of a cluster that is still forming. */
export async function lockLayout(directory: string): Promise<DirectoryLock> {
  makeIgnoredDirectory(directory);
  return await lockDirectoryInBackground(directory, 'tool');
}

/** Writes the layout so that the file is complete or missing, never partial. */
export async function writeLayout(directory: string, layout: ClusterLayout): Promise<void> {
  const path = join(directory, FILE);
  new RealDisk().makeDirectory(directory);
  try {
    await writeFile(`${path}.new`, `${JSON.stringify({ format: FORMAT, ...layout }, undefined, 2)}\n`, {
      flush: true,
    });
    replaceWithDraft(path, `${path}.new`);
  } catch (error) {
    throw diskError(error, 'write', path);
  }
}
