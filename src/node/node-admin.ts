/** Collects the parts of a node that change its cluster. */

import { QuoinError } from '../base/errors.js';
import type { TopologyName } from '../topology/names.js';
import type { ShardAdministration } from '../topology/topology.js';
import { waitUntilHandedOver } from './cleaning.js';
import { ensureBucket } from './ensure-bucket.js';
import type { NodeDependencies, NodeLifecycle } from './lifecycle.js';
import type { AdminApi } from './types.js';

const NO_SHARDS: ShardAdministration = {
  reshard: () =>
    Promise.reject(
      new QuoinError(
        'NOT_SUPPORTED',
        'this cluster has no shards: its slots move by themselves when nodes come',
        {
          remedy: 'Add nodes with `quoin cluster add` or `quoin start --join`.',
        },
      ),
    ),
};

export function createAdminApi(
  { parts, entries }: Pick<NodeLifecycle, 'parts' | 'entries'>,
  { checkEngine }: NodeDependencies,
  topology: TopologyName,
): AdminApi {
  const { buckets, nodes, slots, users, shards = NO_SHARDS } = parts.topology;
  const { rebalancer, failovers, backups, clusterLevel } = parts;
  return {
    buckets: {
      // The topology does not know which engines are installed.
      create: async ({ acceptsAnyKeys: _, ...specification }) => {
        checkEngine?.(specification.engine);
        const isPlaced = topology === 'managed' && specification.keys === 'together';
        const groups = isPlaced ? await rebalancer.measureEmptiestGroups() : undefined;
        return await buckets.create(specification, groups);
      },
      update: buckets.update.bind(buckets),
      drop: buckets.drop.bind(buckets),
      apply: async (specification, checkUpdate) => {
        if (topology !== 'static') return await entries.applyBucket(specification, checkUpdate);
        // The files of a sharded store decide its buckets, so an entry can only agree with them.
        const data = { bucketByName: (name: string) => parts.known.bucketsByName.get(name) };
        await ensureBucket({ data, admin: { buckets } }, specification);
      },
    },
    nodes,
    slots,
    users: {
      set: async (user) => {
        // The files of a sharded store name its users, and the topology says so.
        if (topology !== 'static') await clusterLevel.checkFirstUser();
        return await users.set(user);
      },
      remove: users.remove.bind(users),
    },
    shards,
    rebalancer,
    failovers,
    backups,
    level: clusterLevel,
    compactor: parts.compactor,
    discardKeptCopy: (acceptsLoss) => parts.setAside.kept.discard(acceptsLoss),
    clean: () => waitUntilHandedOver(parts),
  };
}
