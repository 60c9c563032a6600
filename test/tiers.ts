/**
 * Assigns test files to the two tiers: `npm test` runs the quick tier, `npm run test:full` the full tier.
 * A file in `test/process` belongs to the full tier and any other file to the quick tier, unless a list here names it.
 */

/** Files with real nodes in the quick tier, in the order in which they start. */
export const QUICK_PROCESS_FILES = [
  'test/process/crash.test.ts',
  'test/process/install.test.ts',
  'test/process/readme.test.ts',
  'test/process/dashboard.test.ts',
  'test/process/restart.test.ts',
  'test/process/client-failover.test.ts',
];

/**
 * Files of the quick tier that let no call fail while a node is down. They run alone, because load can make gossip suspect a second
 * node, and can delay a call past the timeouts of the packages made for Redis.
 */
export const QUICK_SERIAL_FILES = ['test/process/redis-packages.test.ts', 'test/process/update.test.ts'];

/** Feature tests of the quick tier that share one cluster (`test/support/shared-cluster.ts`). They run one at a time. */
export const SHARED_CLUSTER_FILES = [
  'test/process/keys-together.test.ts',
  'test/process/channels.test.ts',
  'test/process/waiting.test.ts',
];

/** In-process files that are too long for the quick tier, in the order in which they start. */
export const FULL_IN_PROCESS_FILES = [
  'test/sim/raft-mutations.test.ts',
  'test/sim/log-mutations.test.ts',
  'test/sim/without-bugs.test.ts',
  'test/sim/side-by-side.test.ts',
  'test/sim/replacements.test.ts',
  'test/sim/seeds.test.ts',
  'test/sim/levels.test.ts',
  'test/sim/eventual-mutations.test.ts',
  'test/server/slot-moves.test.ts',
  'test/server/configured-anew.test.ts',
  'test/protocol/swim/scale.test.ts',
  'test/server/side-by-side.test.ts',
  'test/sim/log-replicas.test.ts',
  'test/sim/pieces.test.ts',
  'test/sim/queues.test.ts',
  'test/sim/scripts.test.ts',
  'test/server/scripts.test.ts',
  'test/server/large-collections.test.ts',
  'test/server/watch-continuity.test.ts',
  'test/sim/collections.test.ts',
  'test/sim/locks.test.ts',
  'test/sim/watch-mutations.test.ts',
  'test/sim/primary-mutations.test.ts',
  'test/sim/store-mutations.test.ts',
  'test/sim/full-disk-mutations.test.ts',
  'test/sim/keys-together.test.ts',
  'test/server/rebalancing.test.ts',
  'test/server/ring-splits.test.ts',
  'test/server/reused-ids.test.ts',
  'test/server/growing.test.ts',
  'test/protocol/anti-entropy/anti-entropy.test.ts',
];

/** Files of the full tier that bound the number or the length of elections. They run one at a time, because load alone can start one. So do files that keep all processors busy. */
export const SERIAL_PROCESS_FILES = [
  'test/process/bullmq-large.test.ts',
  'test/process/hosts.test.ts',
  'test/process/large-values.test.ts',
  'test/process/restart-command.test.ts',
  'test/process/scripts.test.ts',
  'test/process/steady-leaders.test.ts',
];
