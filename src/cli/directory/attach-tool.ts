/**
 * Attaches a command to a data directory. On an idle directory the command runs the node itself, and shares it meanwhile.
 *
 * Invariant: that node creates a store only for `quoin restore`, never raises its level by itself, and keeps the arrangement in the
 * stored map. So it refuses a directory below the lowest level, which any node would raise.
 */
import { existsSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { QuoinError } from '../../base/errors.js';
import { LOWEST_LEVEL } from '../../base/levels.js';
import { getArrangement } from '../../cluster/arrangement.js';
import { FIRST_MAP_FILE, KnownMap } from '../../cluster/known-map.js';
import { defaultConfiguration, type NodeConfiguration } from '../../config/types.js';
import { parseDirectoryPath } from '../../embed/directory-path.js';
import { startReadyNode } from '../../embed/shared-nodes.js';
import { Attachment } from '../../embed/sharing/attachment.js';
import { RealDisk } from '../../env/real/disk.js';
import type { HeldLockFile } from '../../env/real/locking/held-lock.js';
import { checkPathAccess } from '../../env/real/permissions.js';
import { readLevel, requireReadable } from '../../node/directory/identity.js';

const NO_PORT = '127.0.0.1:0';
const NO_PORTS = { resp: NO_PORT, http: NO_PORT, grpc: NO_PORT };

function createNoStoreError(path: string): QuoinError {
  return new QuoinError('FOREIGN_DIRECTORY', `${path} holds no store`, {
    remedy:
      'Name the directory that has node.json. A store is created by open(directory), or by quoin restore.',
  });
}

function readConfiguration(dataDir: string): NodeConfiguration {
  const disk = new RealDisk();
  requireReadable(disk, dataDir);
  const map = new KnownMap(disk, dataDir).stored()?.newest;
  const [self, ...others] = map?.nodes ?? [];
  if (map === undefined || self === undefined) throw createNoStoreError(dataDir);
  // Only a sharded store lacks Raft, and only a ring has a history.
  const isManaged = map.withoutRaft !== true && map.history === undefined;
  if (others.length > 0 || !isManaged)
    throw new QuoinError('NOT_SUPPORTED', `${dataDir} belongs to a member of a cluster`, {
      remedy: 'Start the cluster, and give the address of a node with --url.',
    });
  const level = readLevel(disk, dataDir);
  if (level < LOWEST_LEVEL)
    throw new QuoinError(
      'WRONG_VERSION',
      `${dataDir} is at level ${level}; this command would raise it to ${LOWEST_LEVEL}, which locks out the version that wrote it`,
      { remedy: 'Open the store once with this version, from its application or with `quoin start`.' },
    );
  const { id, roles, zone, weight, virtualNodes, positions } = self;
  const { replicas, placement } = getArrangement(map);
  return defaultConfiguration({
    node: {
      id,
      dataDir,
      roles,
      zone,
      weight,
      ...(virtualNodes === undefined ? {} : { virtualNodes }),
      ...(positions === undefined ? {} : { positions }),
    },
    listen: NO_PORTS,
    cluster: {
      ...defaultConfiguration().cluster,
      name: map.clusterName,
      replicas,
      placement,
      raiseLevelAfterMs: Number.POSITIVE_INFINITY,
    },
  });
}

/** Returns the configuration that `open` uses without options, so that the application finds a store of its own. */
function configureNewStore(dataDir: string): NodeConfiguration {
  const defaults = defaultConfiguration({ listen: NO_PORTS });
  const cluster = { ...defaults.cluster, raiseLevelAfterMs: Number.POSITIVE_INFINITY };
  return { ...defaults, cluster, node: { ...defaults.node, dataDir } };
}

const hasStore = (path: string): boolean =>
  ['node.json', FIRST_MAP_FILE].every((file) => existsSync(join(path, file)));

/** `backupFile` is given if the command restores it. A missing store is then created, unless that file is missing too. */
export async function attachTool(
  location: string,
  timeoutMs: number,
  backupFile: string | undefined,
): Promise<Attachment> {
  const path = /^file:/i.test(location) ? parseDirectoryPath(location) : location;
  checkPathAccess(join(path, 'node.json'));
  if (!hasStore(path)) {
    if (backupFile === undefined) throw createNoStoreError(path);
    if (backupFile !== '-' && !existsSync(backupFile))
      throw new QuoinError('NOT_FOUND', `there is no file ${backupFile}`);
    new RealDisk().makeDirectory(path);
  }
  const directory = realpathSync(path);
  const start = (sharedLock: HeldLockFile) => {
    const isNew = backupFile !== undefined && !hasStore(directory);
    const configuration = isNew ? configureNewStore(directory) : readConfiguration(directory);
    return startReadyNode(configuration, { opensPorts: false, sharedLock });
  };
  return await Attachment.open({ directory, settings: '{}', timeoutMs, isTool: true, start });
}
