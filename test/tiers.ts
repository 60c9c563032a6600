/**
 * Assigns test files to the two tiers: `npm test` runs the quick tier, `npm run test:full` the full tier.
 * A file in `test/process` belongs to the full tier and any other file to the quick tier, unless a list here names it.
 */

/** Files with real nodes in the quick tier, longest first. */
export const QUICK_PROCESS_FILES = [
  'test/process/redis-packages.test.ts',
  'test/process/update.test.ts',
  'test/process/crash.test.ts',
  'test/process/install.test.ts',
  'test/process/readme.test.ts',
  'test/process/dashboard.test.ts',
  'test/process/restart.test.ts',
  'test/process/client-failover.test.ts',
  'test/process/grpc.test.ts',
  'test/process/quick-commands.test.ts',
];

/** In-process files that are too long for the quick tier, longest first. */
export const FULL_IN_PROCESS_FILES = [
  'test/sim/without-bugs.test.ts',
  'test/sim/log-mutations.test.ts',
  'test/sim/replacements.test.ts',
  'test/sim/side-by-side.test.ts',
];

/** Files of the full tier that assert that no leader changes. They run one at a time, because load alone can start an election. */
export const SERIAL_PROCESS_FILES = [
  'test/process/large-values.test.ts',
  'test/process/steady-leaders.test.ts',
];
