/**
 * The owner of a data directory: the node's id and the incarnation, a random id written when the directory is created.
 * The same node with a new incarnation is one that has lost its disk, and with it its promises.
 *
 * The same file records the level of the directory, which covers all other files. So a release that cannot read them finds that out
 * from this one, before it writes anything.
 */

import { sealJson, unsealJson } from '../../base/encoding/sealed-json.js';
import { QuoinError } from '../../base/errors.js';
import {
  describeRelease,
  FIRST_LEVEL,
  type LevelSource,
  type Release,
  THIS_RELEASE,
  wrongVersionError,
} from '../../base/levels.js';
import type { Logger } from '../../base/logger.js';
import { NodeLevel } from '../../base/node-level.js';
import { SET_ASIDE_FOLDER } from '../../base/set-aside-folder.js';
import { FIRST_MAP_FILE } from '../../cluster/known-map.js';
import type { Disk, Env } from '../../env/env.js';

export interface Identity {
  readonly nodeId: string;
  readonly incarnation: string;
  readonly clusterName: string;
  /** Whether this is the first start after a version that kept neither a checksum nor a record of starts here. */
  readonly isOld?: boolean;
}

export const IDENTITY_FILE = 'node.json';
/** Format 1 has no level. Quoin 0.1 and 0.2 reject format 2. */
const IDENTITY_FORMAT = 2;

const REMEDY = 'Undo the change, or put back node.json from any copy of this directory, however old.';

type Contents = Readonly<Record<string, unknown>>;

function parseLevel(directory: string, { level, version }: Contents): LevelSource {
  return {
    name: `the data directory ${directory}`,
    level: typeof level === 'number' ? level : FIRST_LEVEL,
    version: typeof version === 'string' ? version : undefined,
    isStored: true,
  };
}

/** Returns whether the node has ever joined a cluster. If not, its directory holds no data of any level. */
function isInCluster(disk: Disk, directory: string): boolean {
  return disk.exists(`${directory}/${FIRST_MAP_FILE}`);
}

/** The contents of the file; empty when it is missing or damaged. */
function readContents(disk: Disk, directory: string): Contents {
  const path = `${directory}/${IDENTITY_FILE}`;
  if (!disk.exists(path)) return {};
  const bytes = disk.read(path);
  try {
    return unsealJson(path, bytes, REMEDY)?.value ?? {};
  } catch {
    return {};
  }
}

/** Throws `QuoinError` when this release cannot use the directory. Writes nothing. */
export function requireReadable(disk: Disk, directory: string, release: Release = THIS_RELEASE): void {
  const contents = readContents(disk, directory);
  const { format } = contents;
  if (typeof format !== 'number') return;
  const stored = parseLevel(directory, contents);
  if (stored.level > release.highestLevel && isInCluster(disk, directory))
    throw wrongVersionError(release, stored);
  if (format > IDENTITY_FORMAT)
    throw new QuoinError(
      'LOG_TOO_NEW',
      `${stored.name} has format ${format} of ${stored.version === undefined ? 'a newer version' : `Quoin ${stored.version}`}; this is ${describeRelease(release)}`,
    );
}

/** Returns the level of a directory, or the first level if its file is unreadable. */
export function readLevel(disk: Disk, directory: string): number {
  return parseLevel(directory, readContents(disk, directory)).level;
}

/** Returns the level at which a node starts in its directory. Each higher level is recorded there before anything of it is stored. */
export function openLevel(
  disk: Disk,
  directory: string,
  identity: Identity,
  release: Release,
  logger: Logger,
  files: Pick<Disk, 'replace'> = disk,
): NodeLevel {
  const nodeLevel = new NodeLevel(release, readLevel(disk, directory));
  nodeLevel.addListener({
    onLevelRaise(level) {
      files.replace(`${directory}/${IDENTITY_FILE}`, encodeIdentity(identity, level, release));
      logger.info(
        { clusterLevel: level },
        'the node uses this level from now on: a version without it cannot open its directory',
      );
    },
  });
  return nodeLevel;
}

/** Reads the identity of a directory, or creates one in an empty directory. */
export function openIdentity(
  env: Env,
  directory: string,
  nodeId: string,
  clusterName: string,
  release: Release = THIS_RELEASE,
): Identity {
  const { disk } = env;
  requireReadable(disk, directory, release);
  disk.makeDirectory(directory);
  const path = `${directory}/${IDENTITY_FILE}`;
  if (!disk.exists(path)) {
    const foreignFiles = disk
      .list(directory)
      .filter((name) => !name.startsWith('LOCK') && !name.startsWith(`${IDENTITY_FILE}.`))
      .filter((name) => name !== SET_ASIDE_FOLDER);
    if (foreignFiles.length > 0) {
      throw new QuoinError(
        'FOREIGN_DIRECTORY',
        `${directory} holds files (${foreignFiles.slice(0, 3).join(', ')}) but no ${IDENTITY_FILE}`,
      );
    }
    const identity: Identity = { nodeId, incarnation: env.random.hex(16), clusterName };
    disk.replace(path, encodeIdentity(identity, FIRST_LEVEL, release));
    return identity;
  }
  const { value, isSealed } = unsealJson(path, disk.read(path), REMEDY) ?? { value: {}, isSealed: false };
  const { format, nodeId: storedId, incarnation, clusterName: storedCluster } = value;
  if (typeof storedId !== 'string' || typeof incarnation !== 'string' || typeof storedCluster !== 'string') {
    throw new QuoinError('FOREIGN_DIRECTORY', `${path} is not a node's identity`);
  }
  if (storedId !== nodeId) {
    throw new QuoinError(
      'FOREIGN_DIRECTORY',
      `${directory} belongs to node '${storedId}', not to '${nodeId}'`,
    );
  }
  if (storedCluster !== clusterName) {
    throw new QuoinError(
      'WRONG_CLUSTER',
      `${directory} belongs to cluster '${storedCluster}', not to '${clusterName}'`,
    );
  }
  const identity: Identity = { nodeId, incarnation, clusterName };
  const stored = parseLevel(directory, value).level;
  // A level left over from an earlier attempt to join must not be carried into the cluster.
  const level = isInCluster(disk, directory) ? stored : FIRST_LEVEL;
  if (!isSealed || format !== IDENTITY_FORMAT || level !== stored)
    disk.replace(path, encodeIdentity(identity, level, release));
  return isSealed ? identity : { ...identity, isOld: true };
}

/** Returns the node to which a directory belongs, or undefined when it has no owner yet. */
export function readOwner(disk: Disk, directory: string): string | undefined {
  return readField(disk, directory, 'nodeId');
}

export function readIncarnation(disk: Disk, directory: string): string | undefined {
  return readField(disk, directory, 'incarnation');
}

function readField(disk: Disk, directory: string, field: keyof Identity): string | undefined {
  const path = `${directory}/${IDENTITY_FILE}`;
  const value = disk.exists(path) ? unsealJson(path, disk.read(path), REMEDY)?.value[field] : undefined;
  return typeof value === 'string' ? value : undefined;
}

/** The stored `version` is the release that raised the directory to its level. */
function encodeIdentity(
  { nodeId, incarnation, clusterName }: Identity,
  level: number,
  { version }: Release,
): Buffer {
  return sealJson({ format: IDENTITY_FORMAT, nodeId, incarnation, clusterName, level, version });
}
