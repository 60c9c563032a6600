/**
 * Assigns each test file to one project of the test runner. `npm test` runs the projects of the quick tier, `npm run test:full` those
 * of the full tier, and `npm run check` the conventions.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('..', import.meta.url));

/** These folders belong to the full tier, except for `QUICK_FILES`. */
const FULL_FOLDERS = ['test/process/', 'test/sim/'];

/** So do files that simulate whole nodes, or search for failures. */
const FULL_IMPORTS = /\/support\/(nodes\/nodes|effort)\.js/;

const QUICK_FILES = [
  'test/node/node.test.ts',
  'test/process/faults/client-failover.test.ts',
  'test/process/operating/restart.test.ts',
  'test/process/data/keys-together.test.ts',
  'test/process/data/watch.test.ts',
];

/** In-process files that take too much processor time for the quick tier. */
const LONG_FILES = [
  'test/replication/log/retention.test.ts',
  'test/replication/log/transfer/snapshot.test.ts',
  'test/api/resp/connection.test.ts',
  'test/api/revoked-rights.test.ts',
  'test/replication/quorum/eventual-retention.test.ts',
  'test/engine/lmdb.test.ts',
  'test/api/eventual-servers.test.ts',
  'test/engine/engine-host.test.ts',
  'test/engine/sequential-store.test.ts',
  'test/bench/compare.test.ts',
  'test/api/resp/access.test.ts',
  'test/node/migration/slot-migration.test.ts',
  'test/node/membership/reconfiguration.test.ts',
  'test/protocol/swim/scale.test.ts',
  'test/node/side-by-side.test.ts',
  'test/node/scripts.test.ts',
  'test/node/large-collections.test.ts',
  'test/services/watch-continuity.test.ts',
  'test/services/rebalancing.test.ts',
  'test/node/topologies/ring-splits.test.ts',
  'test/node/membership/reused-ids.test.ts',
  'test/node/membership/growing.test.ts',
  'test/protocol/anti-entropy/anti-entropy.test.ts',
];

/** Files that keep two processors busy and let no call fail or wait long while a node is down. Each gets the processors of three files. */
const HEAVY_FILES = [
  'test/process/cluster/hosts.test.ts',
  'test/process/data/large-values.test.ts',
  'test/process/data/redis-packages.test.ts',
  'test/process/faults/application-failover.test.ts',
  'test/process/operating/restart-command.test.ts',
  'test/process/releases/update.test.ts',
];

export const LISTED_FILES = [...QUICK_FILES, ...LONG_FILES, ...HEAVY_FILES];

/** Matches further files that start early because they take long. */
const STARTS_EARLY =
  /^test\/sim|\/(bullmq-large|churn|crash|damage|documented-examples|growing|large-slot|log-nodes|released-data|stop)\./;

export type ProjectName =
  | 'conventions'
  | `${'quick' | 'full'}:${'in-process' | 'process'}`
  | 'full:process-heavy';

function listFiles(folder: string): string[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`;
    if (entry.isDirectory()) return entry.name === 'node_modules' ? [] : listFiles(path);
    return path.endsWith('.test.ts') ? [path] : [];
  });
}

export function chooseProject(path: string, source: string): ProjectName {
  if (path.startsWith('test/checks/')) return 'conventions';
  if (HEAVY_FILES.includes(path)) return 'full:process-heavy';
  const isLong =
    FULL_FOLDERS.some((folder) => path.startsWith(folder)) ||
    FULL_IMPORTS.test(source) ||
    LONG_FILES.includes(path);
  const tier = (isLong && !QUICK_FILES.includes(path)) || source.includes('requireTools(') ? 'full' : 'quick';
  return `${tier}:${path.startsWith('test/process/') ? 'process' : 'in-process'}`;
}

/** Long files start first, so that no processor idles at the end. The shared cluster starts last, so that it never runs unused. */
function rankStart(path: string, source: string): number {
  if (source.includes('/shared-cluster.js')) return 3;
  if (STARTS_EARLY.test(path)) return 0;
  return LISTED_FILES.includes(path) ? 1 : 2;
}

export const TEST_FILES = listFiles('test').map((path) => {
  const source = readFileSync(join(ROOT, path), 'utf8');
  return { path, project: chooseProject(path, source), rank: rankStart(path, source) };
});
