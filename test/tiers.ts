/**
 * Assigns test files to the two tiers: `npm test` runs the quick tier, `npm run test:full` the full tier.
 * A file in `test/process` belongs to the full tier and any other file to the quick tier, unless a list here names it.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('..', import.meta.url));

export function findFilesWithTools(folder = 'test'): string[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`;
    if (entry.isDirectory()) return entry.name === 'node_modules' ? [] : findFilesWithTools(path);
    return path.endsWith('.test.ts') && /^requireTools\(/m.test(readFileSync(join(ROOT, path), 'utf8'))
      ? [path]
      : [];
  });
}

/** Files with real nodes in the quick tier, in the order in which they start. */
export const QUICK_PROCESS_FILES = [
  'test/process/faults/crash.test.ts',
  'test/process/releases/install.test.ts',
  'test/process/programs/readme.test.ts',
  'test/process/operating/dashboard.test.ts',
  'test/process/operating/restart.test.ts',
  'test/process/faults/client-failover.test.ts',
];

/**
 * Files of the quick tier that let no call fail while a node is down. They run alone, because load can make gossip suspect a second
 * node, and can delay a call past the timeouts of the packages made for Redis.
 */
export const QUICK_SERIAL_FILES = [
  'test/process/data/redis-packages.test.ts',
  'test/process/releases/update.test.ts',
];

/** Feature tests of the quick tier that share one cluster (`test/support/processes/shared-cluster.ts`). They run one at a time. */
export const SHARED_CLUSTER_FILES = [
  'test/process/data/keys-together.test.ts',
  'test/process/data/channels.test.ts',
  'test/process/data/waiting.test.ts',
];

/** In-process files that are too long for the quick tier, in the order in which they start. */
export const FULL_IN_PROCESS_FILES = [
  'test/sim/mutations/raft.test.ts',
  'test/sim/mutations/wal.test.ts',
  'test/sim/without-bugs.test.ts',
  'test/sim/side-by-side.test.ts',
  'test/sim/replacements.test.ts',
  'test/sim/large-cluster.test.ts',
  'test/sim/seeds.test.ts',
  'test/sim/levels.test.ts',
  'test/sim/mutations/eventual.test.ts',
  'test/node/migration/slot-migration.test.ts',
  'test/node/membership/reconfiguration.test.ts',
  'test/protocol/swim/scale.test.ts',
  'test/node/side-by-side.test.ts',
  'test/sim/log-replicas.test.ts',
  'test/sim/large-strings.test.ts',
  'test/sim/queues.test.ts',
  'test/sim/scripts.test.ts',
  'test/node/scripts.test.ts',
  'test/node/large-collections.test.ts',
  'test/services/watch-continuity.test.ts',
  'test/sim/collections.test.ts',
  'test/sim/locks.test.ts',
  'test/sim/mutations/watch.test.ts',
  'test/sim/mutations/primary.test.ts',
  'test/sim/mutations/store.test.ts',
  'test/sim/mutations/full-disk.test.ts',
  'test/sim/keys-together.test.ts',
  'test/services/rebalancing.test.ts',
  'test/node/topologies/ring-splits.test.ts',
  'test/node/membership/reused-ids.test.ts',
  'test/node/membership/growing.test.ts',
  'test/protocol/anti-entropy/anti-entropy.test.ts',
];

/** Files of the full tier that bound the number or the length of elections. They run one at a time, because load alone can start one. So do files that keep all processors busy. */
export const SERIAL_PROCESS_FILES = [
  'test/process/data/bullmq-large.test.ts',
  'test/process/cluster/hosts.test.ts',
  'test/process/cluster/large-slot.test.ts',
  'test/process/data/large-values.test.ts',
  'test/process/operating/restart-command.test.ts',
  'test/process/data/scripts.test.ts',
  'test/process/faults/steady-leaders.test.ts',
];
