/**
 * Assigns each test file to one project of the test runner. `npm test` runs the projects of the quick tier, `npm run test:full` those
 * of the full and the virtual tier, and `npm run check` the conventions. Files named `*.campaign.test.ts` run only in the campaign, or
 * by their paths.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('..', import.meta.url));

/** The files of these folders are too long for the quick tier, except for `QUICK_FILES`. */
const LONG_FOLDERS = ['test/process/', 'test/sim/'];

/** So are files that simulate whole nodes, or search for failures. */
const LONG_IMPORTS = /\/support\/(nodes\/nodes|effort)\.js/;

/** The long files of these folders form the virtual tier. Its tests get a processor last, so they must not depend on real time. */
const VIRTUAL_FOLDERS = /^test\/(levels|node|protocol|recovery|replication|services|sim|store|types|wal)\//;

/** Matches files in those folders that use real sockets or timers all the same. */
const REAL_TIME =
  /node:(net|http|timers)|\/env\/real\/|\/(resp-socket|simulated-cluster|test-server)\.js|expect\.poll/;

const QUICK_FILES = [
  'test/process/operating/restart.test.ts',
  'test/process/data/keys-together.test.ts',
  'test/process/data/watch.test.ts',
];

/** In-process files that take more than about five seconds of processor time. */
const LONG_FILES = [
  'test/api/auth/configured-users.test.ts',
  'test/api/eventual-servers.test.ts',
  'test/api/grpc/services.test.ts',
  'test/api/http/data-routes.test.ts',
  'test/api/resp/access.test.ts',
  'test/api/resp/connection.test.ts',
  'test/api/revoked-rights.test.ts',
  'test/base/linear-work.test.ts',
  'test/bench/compare.test.ts',
  'test/cli/structures/commands.test.ts',
  'test/cli/users.test.ts',
  'test/client/api-page.test.ts',
  'test/client/bucket-methods.test.ts',
  'test/client/collections.test.ts',
  'test/client/transactions/tables.test.ts',
  'test/engine/engine-host.test.ts',
  'test/engine/killed-writer.test.ts',
  'test/engine/persistent-memory-engine.test.ts',
  'test/engine/rebuild-stores.test.ts',
  'test/levels/records.test.ts',
  'test/levels/replay.test.ts',
  'test/lua/hostile.test.ts',
  'test/lua/level-1.test.ts',
  'test/lua/timed-runs.test.ts',
  'test/protocol/anti-entropy/anti-entropy.test.ts',
  'test/protocol/anti-entropy/removals.test.ts',
  'test/protocol/mencius/core.test.ts',
  'test/protocol/mencius/mutations.test.ts',
  'test/protocol/swim/network.test.ts',
  'test/protocol/swim/scale.test.ts',
  'test/replication/log/lost-states.test.ts',
  'test/replication/log/mencius.test.ts',
  'test/replication/log/retention.test.ts',
  'test/replication/log/transfer/contradicted-snapshot.test.ts',
  'test/replication/log/transfer/spooled-snapshot.test.ts',
  'test/replication/quorum/eventual-retention.test.ts',
  'test/store/retention.test.ts',
  'test/store/slot-migration.test.ts',
  'test/store/slot-stream.test.ts',
  'test/store/state-machine.test.ts',
  'test/types/large-collections.test.ts',
];

/** Files that keep two processors busy, and let no call fail or wait long. Each gets the processors of two files. */
const HEAVY_FILES = ['test/process/data/redis-packages.test.ts', 'test/process/releases/update.test.ts'];

export const LISTED_FILES = [...QUICK_FILES, ...LONG_FILES, ...HEAVY_FILES];

/** Matches further files that start early because they take long. */
const STARTS_EARLY =
  /^test\/(sim|process\/drills)|\/(bullmq-large|damage|documented-examples|limits|released-data)\./;

export type ProjectName =
  | 'conventions'
  | `${'quick' | 'full' | 'campaign'}:${'in-process' | 'process'}`
  | 'full:process-heavy'
  | 'virtual:in-process';

function listFiles(folder: string): string[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`;
    if (entry.isDirectory()) return entry.name === 'node_modules' ? [] : listFiles(path);
    return path.endsWith('.test.ts') ? [path] : [];
  });
}

export function chooseProject(path: string, source: string): ProjectName {
  if (path.startsWith('test/checks/')) return 'conventions';
  const kind = path.startsWith('test/process/') ? 'process' : 'in-process';
  if (path.endsWith('.campaign.test.ts')) return `campaign:${kind}`;
  if (HEAVY_FILES.includes(path)) return 'full:process-heavy';
  const isLong =
    LONG_FOLDERS.some((folder) => path.startsWith(folder)) ||
    LONG_IMPORTS.test(source) ||
    LONG_FILES.includes(path);
  if (source.includes('requireTools(')) return `full:${kind}`;
  if (!isLong || QUICK_FILES.includes(path)) return `quick:${kind}`;
  return VIRTUAL_FOLDERS.test(path) && !REAL_TIME.test(source) ? 'virtual:in-process' : `full:${kind}`;
}

/** Long files start first, so that no processor idles at the end. The shared cluster starts last, so that it never runs unused. */
function rankStart(path: string, source: string): number {
  if (source.includes('/shared-cluster.js')) return 3;
  if (STARTS_EARLY.test(path)) return 0;
  return LONG_IMPORTS.test(source) || LISTED_FILES.includes(path) ? 1 : 2;
}

export const TEST_FILES = listFiles('test').map((path) => {
  const source = readFileSync(join(ROOT, path), 'utf8');
  return { path, project: chooseProject(path, source), rank: rankStart(path, source) };
});
