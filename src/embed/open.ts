/** `open`: a store in a directory, on a node inside this process, or the cluster at a URL. */

import { realpath } from 'node:fs/promises';
import { QuoinError } from '../base/errors.js';
import { CONNECT_OPTION_NAMES } from '../client/client.js';
import { warn } from '../client/known-options.js';
import {
  isClusterAddress,
  type OpenUrlOptions,
  openUrl,
  parseStoreLocation,
  prepareStore,
} from '../client/open-url.js';
import { withKeysTogether } from '../client/store.js';
import type { NodeConfiguration } from '../config/types.js';
import { RealDisk } from '../env/real/disk.js';
import { diskError } from '../env/real/disk-errors.js';
import { readLayout } from './cluster-layout.js';
import { parseDirectoryPath } from './directory-path.js';
import { createDirectoryStore, type OpenedStore } from './directory-store.js';
import { EmbeddedNode, type EmbeddedNodeOptions } from './embedded-node.js';
import { hasSharedNodes, referenceNode } from './shared-nodes.js';
import { ANY_PORT, type StartNodeOptions, toNodeConfiguration, withPorts } from './start.js';
import { withEarlyWorker } from './start-worker.js';

/**
 * A directory takes the options of `startNode`, and a URL those of `connect`. Each ignores the other's, so that an environment
 * variable can choose between the two.
 */
export interface OpenOptions extends StartNodeOptions, OpenUrlOptions {}

const NODE_OPTION_NAMES: Readonly<Record<Exclude<keyof StartNodeOptions, 'buckets'>, true>> = {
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
  const { node, listen, cluster, buckets } = options;
  if (node?.dataDir !== undefined)
    throw new QuoinError('CONFIG_INVALID', 'open: node.dataDir: the directory is the first argument');
  if (listen !== undefined && typeof listen !== 'object')
    throw new QuoinError(
      'CONFIG_INVALID',
      "open: listen: must be an object, such as { resp: '127.0.0.1:6379' }",
    );
  const { resp = ANY_PORT, http = ANY_PORT, grpc = ANY_PORT } = listen ?? {};
  const canKeepTogether = (cluster?.topology ?? 'managed') === 'managed' && Array.isArray(buckets);
  return toNodeConfiguration(
    {
      ...options,
      node: { ...node, dataDir },
      listen: { ...listen, resp, http, grpc },
      buckets: canKeepTogether ? buckets.map(withKeysTogether) : buckets,
    },
    'open',
  );
}

/** Creates the directory, and returns the path by which all spellings of it share a node. */
async function resolveDirectory(path: string): Promise<string> {
  // A new node beside those of `startCluster` would look as if their data were lost.
  if ((await readLayout(path)) !== undefined)
    throw new QuoinError('FOREIGN_DIRECTORY', `${path} holds the nodes of startCluster`, {
      remedy: 'Open it with startCluster({ dir }).',
    });
  try {
    new RealDisk().makeDirectory(path);
    return await realpath(path);
  } catch (error) {
    throw diskError(error, 'create', path);
  }
}

async function startReadyNode(
  configuration: NodeConfiguration,
  options: EmbeddedNodeOptions,
): Promise<EmbeddedNode> {
  const node = new EmbeddedNode(
    options.opensPorts === true ? await withPorts(configuration) : configuration,
    options,
  );
  try {
    await node.ready();
  } catch (error) {
    await node.stop();
    throw error;
  }
  void node.ended.then((error) => {
    if (error !== undefined) warn(`the node in ${node.dataDir} has ended: ${error.message}`);
  });
  return node;
}

async function openDirectory(path: string, options: StartNodeOptions): Promise<OpenedStore> {
  const checked = await configure(path, options);
  const dataDir = await resolveDirectory(path);
  const configuration = { ...checked, node: { ...checked.node, dataDir } };
  const { buckets, logger, ...settings } = options;
  const opensPorts =
    settings.listen !== undefined || settings.slack !== undefined || checked.cluster.join.length > 0;
  const reference = await referenceNode(dataDir, JSON.stringify(settings), () =>
    startReadyNode(configuration, { logger, opensPorts }),
  );
  // The buckets of a static store follow from its configuration alone.
  return await prepareStore(
    createDirectoryStore(reference, checked.security),
    checked.cluster.topology === 'static' ? [] : buckets,
  );
}

async function rejectBackup(): Promise<never> {
  throw new QuoinError('NOT_SUPPORTED', 'backup is for a store in a directory, and this one is at a URL', {
    remedy: 'Run `quoin backup FILE --url URL`.',
  });
}

/**
 * Opens the store in a directory, which is created if it is missing, or the cluster at a URL. A directory gets no port unless
 * `listen` or `cluster.join` is given. New buckets keep their keys together, so that a transaction may use any of them.
 */
export async function open(urlOrDirectory: string | URL, options: OpenOptions = {}): Promise<OpenedStore> {
  const location = parseStoreLocation(urlOrDirectory);
  if (isClusterAddress(location))
    return { ...(await openUrl(location, omitOptions(options, NODE_OPTION_NAMES))), backup: rejectBackup };
  const { nodes: _, ...clientOptions } = CONNECT_OPTION_NAMES;
  const path = parseDirectoryPath(location);
  const start = (): Promise<OpenedStore> => openDirectory(path, omitOptions(options, clientOptions));
  // After a hot reload the directory has its node already.
  return await (hasSharedNodes() ? start() : withEarlyWorker(options, start));
}
