/** Opens the store of a `Quoin`: a directory, on a node inside this process, or the cluster at a URL. */

import { existsSync, realpathSync } from 'node:fs';
import { QuoinError } from '../../base/errors.js';
import { CONNECT_OPTION_NAMES } from '../../client/client.js';
import {
  isClusterAddress,
  type OpenUrlOptions,
  openUrl,
  parseStoreLocation,
  prepareStore,
} from '../../client/open-url.js';
import type { Store } from '../../client/store.js';
import { defaultConfiguration, type NodeConfiguration } from '../../config/types.js';
import { lockDirectoryInBackground } from '../../env/real/directory-lock.js';
import { RealDisk } from '../../env/real/disk.js';
import { diskError } from '../../env/real/disk-errors.js';
import type { HeldLockFile } from '../../env/real/locking/held-lock.js';
import { readLayout } from '../cluster-files/cluster-layout.js';
import { checkStoreDirectory, parseDirectoryPath } from '../directory-path.js';
import { createDirectoryStore, type OpenedStore } from '../directory-store.js';
import type { WorkerNode } from '../embedded-node.js';
import { listOpenHandles } from '../restart/open-handles.js';
import { Restarter } from '../restart/restarter.js';
import {
  findOtherSettings,
  hasSharedNodes,
  referenceNode,
  startHoldingLock,
  startReadyNode,
} from '../shared-nodes.js';
import { ANY_PORT, type StartNodeOptions, startOnFreePorts, toNodeConfiguration } from '../start.js';
import { withEarlyWorker } from '../start-worker.js';

/**
 * A directory takes the options of `startNode`, and a URL those of `connect`. Each ignores the other's, so that an environment
 * variable can choose between the two.
 */
export interface OpenOptions extends StartNodeOptions, OpenUrlOptions {
  /**
   * Lets processes and threads of one user open a directory at the same time. One runs the node, and
   * another takes over when that one ends. `timeoutMs` limits the wait for it. Default: true, unless ports are opened.
   */
  readonly shared?: boolean | undefined;
}

export const NODE_OPTION_NAMES: Readonly<
  Record<Exclude<keyof StartNodeOptions, 'buckets'> | 'shared', true>
> = {
  shared: true,
  node: true,
  listen: true,
  advertise: true,
  cluster: true,
  storage: true,
  quorum: true,
  security: true,
  limits: true,
  log: true,
  slack: true,
  sentinel: true,
  logger: true,
};

function omitOptions(options: OpenOptions, names: object): OpenOptions {
  return Object.fromEntries(Object.entries(options).filter(([name]) => !Object.hasOwn(names, name)));
}

function configure(dataDir: string, options: StartNodeOptions): Promise<NodeConfiguration> {
  const { node, listen } = options;
  if (node?.dataDir !== undefined)
    throw new QuoinError('CONFIG_INVALID', 'open: node.dataDir: the directory is the first argument');
  if (listen !== undefined && typeof listen !== 'object')
    throw new QuoinError(
      'CONFIG_INVALID',
      "open: listen: must be an object, such as { resp: '127.0.0.1:6379' }",
    );
  const { resp = ANY_PORT, http = ANY_PORT, grpc = ANY_PORT } = listen ?? {};
  // Without settings there is nothing to check, and loading the schemas would take a tenth of the start.
  if (Object.entries(options).every(([name, value]) => name === 'logger' || value === undefined)) {
    const defaults = defaultConfiguration({ listen: { resp, http, grpc } });
    return Promise.resolve({ ...defaults, node: { ...defaults.node, dataDir } });
  }
  return toNodeConfiguration(
    { ...options, node: { ...node, dataDir }, listen: { ...listen, resp, http, grpc } },
    'open',
  );
}

/** Creates the directory, and returns the path by which all spellings of it share a node. */
function resolveDirectory(path: string): string {
  // A new node beside those of `startCluster` would look as if their data were lost.
  if (readLayout(path) !== undefined)
    throw new QuoinError('FOREIGN_DIRECTORY', `${path} holds the nodes of startCluster`, {
      remedy: 'Open it with startCluster({ dir }).',
    });
  try {
    new RealDisk().makeDirectory(path);
    return realpathSync.native(path);
  } catch (error) {
    throw diskError(error, 'create', path);
  }
}

/** A new store at the path would split the application's data, and be in the way when the directory is put back. */
function checkNotMovedAway(path: string): void {
  if (!existsSync(path) && listOpenHandles(path).some(({ identity }) => identity?.compare() === 'away'))
    throw new QuoinError('DIRECTORY_LOST', `${path} was moved away while this process had it open`, {
      remedy: 'Put the directory back, or restart the process to begin with an empty store.',
    });
}

function hasPorts({ listen, slack, cluster }: OpenOptions): boolean {
  return listen !== undefined || slack !== undefined || (cluster?.join?.length ?? 0) > 0;
}

function isShared(options: OpenOptions): boolean {
  return options.shared ?? !hasPorts(options);
}

function checkSharing(shared: unknown, opensPorts: boolean): void {
  if (typeof shared !== 'boolean')
    throw new QuoinError('CONFIG_INVALID', 'open: shared: must be true or false');
  if (shared && opensPorts)
    throw new QuoinError(
      'CONFIG_INVALID',
      'open: shared: cannot be combined with listen, cluster.join or slack',
      {
        remedy: 'Leave out shared, and give the other processes store.url.',
      },
    );
}

async function openDirectory(path: string, given: OpenOptions, isExplicit: boolean): Promise<OpenedStore> {
  const { shared: _, timeoutMs, ...options } = given;
  const checked = await configure(path, options);
  const { buckets, logger, ...rest } = options;
  const [shared, opensPorts] = [isShared(given), hasPorts(given)];
  checkSharing(shared, opensPorts);
  // Other programs may be using the ports. Without any, the `Quoin` keeps the process alive during its calls.
  const holdsProcess = opensPorts;
  const retiresFailed = isExplicit || !shared;
  if (!retiresFailed) checkNotMovedAway(path);
  const dataDir = resolveDirectory(path);
  const configuration = { ...checked, node: { ...checked.node, dataDir } };
  const settings = JSON.stringify(shared ? { ...rest, shared } : rest);
  const start = (sharedLock: HeldLockFile) =>
    startReadyNode(configuration, { logger, opensPorts, sharedLock });
  const startUnshared = async (): Promise<WorkerNode> => {
    if (opensPorts)
      return await startOnFreePorts(configuration, (bound) => startReadyNode(bound, { logger, opensPorts }));
    // A thread that dies ends no lease of local reads, so the lock must last until this thread has heard of that.
    return await startHoldingLock(await lockDirectoryInBackground(dataDir), (unsharedLock) =>
      startReadyNode(configuration, { logger, opensPorts, unsharedLock }),
    );
  };
  const openUnshared = async (): Promise<OpenedStore> => {
    const reference = await referenceNode(dataDir, settings, startUnshared, holdsProcess);
    // A restarted node keeps its ports, so that `url` stays valid.
    const listen = { ...configuration.listen, ...reference.node.addresses };
    const restarter = new Restarter(reference, {
      isShared: false,
      start: (unsharedLock, closing) =>
        startReadyNode({ ...configuration, listen }, { logger, opensPorts, unsharedLock }, closing),
      reopen: (startNode, signal) =>
        referenceNode(
          dataDir,
          settings,
          async () =>
            await startHoldingLock(await lockDirectoryInBackground(dataDir, undefined, signal), startNode),
          holdsProcess,
        ),
    });
    return createDirectoryStore(restarter, checked.security);
  };
  if (retiresFailed) for (const handle of listOpenHandles(dataDir)) handle.retireIfFailed();
  const sharing = shared ? await import('../sharing/shared-store.js') : undefined;
  const store =
    sharing === undefined
      ? await openUnshared()
      : await sharing.openSharedStore(configuration, { settings, start, timeoutMs, holdsProcess });
  const differing = findOtherSettings(dataDir, settings);
  if (differing.length > 0) {
    await store.close();
    throw new QuoinError(
      'CONFIG_INVALID',
      `${dataDir} is already open with other options: ${differing.join(', ')}`,
      {
        remedy:
          'Give all stores of a directory the same options. To change them, close the others first, or restart the process.',
      },
    );
  }
  // The buckets of a static store follow from its configuration alone.
  return await prepareStore(store, checked.cluster.topology === 'static' ? [] : buckets);
}

/** Opens what a `Quoin` has declared. With `isExplicit`, a directory's store takes the place of this thread's failed ones. */
export async function openLocation(
  urlOrDirectory: string | URL,
  options: OpenOptions,
  workingDirectory: string,
  isExplicit: boolean,
): Promise<Store> {
  const location = parseStoreLocation(urlOrDirectory);
  if (isClusterAddress(location)) return await openUrl(location, omitOptions(options, NODE_OPTION_NAMES));
  const path = checkStoreDirectory(parseDirectoryPath(location, workingDirectory), workingDirectory);
  const { nodes: _, timeoutMs: __, ...clientOptions } = CONNECT_OPTION_NAMES;
  const start = (): Promise<OpenedStore> =>
    openDirectory(path, omitOptions(options, clientOptions), isExplicit);
  // After a hot reload the directory has its node already, and so may a shared one.
  return await (hasSharedNodes() || isShared(options) ? start() : withEarlyWorker(options, start));
}
