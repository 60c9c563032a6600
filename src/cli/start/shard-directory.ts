/**
 * The id of a shard's node follows its position in the file, and its default data directory follows the id. So an edit that swaps
 * `Address` with a replica would start both nodes empty, each beside its data. Such a start is refused.
 */
import { existsSync, readdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { QuoinError } from '../../base/errors.js';
import { FIRST_MAP_FILE, KnownMap } from '../../cluster/known-map.js';
import type { NodeConfiguration } from '../../config/index.js';
import type { Disk } from '../../env/env.js';
import { RealDisk } from '../../env/real/disk.js';
import { readOwner } from '../../node/directory/identity.js';
import { listShardNodes } from '../../topology/static/shards.js';

/** Returns the HTTP address of the node that this default directory belongs to, if that is a node of a sharded store. */
function readShardAddress(disk: Disk, directory: string): string | undefined {
  try {
    const owner = readOwner(disk, directory);
    // A directory under another name has been moved aside on purpose.
    if (owner !== basename(directory)) return undefined;
    const map = new KnownMap(disk, directory).stored()?.newest;
    return map?.groups[0]?.name === undefined ? undefined : map.nodes.find(({ id }) => id === owner)?.http;
  } catch {
    // An unreadable neighbour must not keep this node from starting.
    return undefined;
  }
}

/** Throws FOREIGN_DIRECTORY instead of creating a default directory beside one whose node had the same address. */
export function checkShardDirectory({ node, cluster }: NodeConfiguration, workingDirectory = '.'): void {
  const own = listShardNodes(cluster.shards ?? []).find(({ id }) => id === node.id);
  if (own === undefined || node.dataDir !== `.quoin/${node.id}`) return;
  const directory = join(workingDirectory, node.dataDir);
  const parent = dirname(directory);
  if (!existsSync(parent) || existsSync(join(directory, FIRST_MAP_FILE))) return;
  const disk = new RealDisk();
  const former = readdirSync(parent).find((name) => readShardAddress(disk, join(parent, name)) === own.http);
  if (former === undefined) return;
  throw new QuoinError(
    'FOREIGN_DIRECTORY',
    `${node.id} would start empty in ${directory}, but ${join(parent, former)} has the data of the node at ${own.http}`,
    {
      remedy: `Put the addresses in ${cluster.shardsFile ?? 'the configuration'} back in their former order: a node's id follows its position, and a failover needs no edit. To start empty all the same, rename that directory.`,
    },
  );
}
