/**
 * One project for each tier (`test/tiers.ts`) and kind of test. In-process files run first, one for each processor. Files with real
 * nodes follow, three at a time, because they mostly wait. The files that share a cluster or need the machine alone run last.
 */
import { availableParallelism } from 'node:os';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { COMPILED } from './test/support/compiled-sources.js';
import { RunSummary } from './test/support/run-summary.js';
import {
  FULL_IN_PROCESS_FILES,
  findFilesWithTools,
  QUICK_PROCESS_FILES,
  QUICK_SERIAL_FILES,
  SERIAL_PROCESS_FILES,
  SHARED_CLUSTER_FILES,
} from './test/tiers.js';

/** Tests use the sources as `compiled-sources.ts` has compiled them. */
const resolve = { alias: [{ find: /^(\.\.\/)+(?=(src|sim)\/)/, replacement: `${COMPILED}/` }] };

/** Deadlines detect hangs, so they leave room for a machine that is many times slower than usual. */
const HANG_TIMEOUT_MS = 600_000;

const SHARED = {
  // Files share processes: loading the same modules for each again would take minutes.
  isolate: false,
  execArgv: ['--enable-source-maps'],
  testTimeout: HANG_TIMEOUT_MS,
  hookTimeout: HANG_TIMEOUT_MS,
  expect: { poll: { timeout: 60_000 } },
};

const IN_PROCESS = {
  ...SHARED,
  setupFiles: ['test/support/processor-time.ts', 'test/support/quick-equality.ts'],
  maxWorkers: availableParallelism(),
  sequence: { groupOrder: 0 },
};

const PROCESS = {
  ...SHARED,
  globalSetup: ['scripts/prepare-tests.mjs'],
  setupFiles: ['test/support/processor-time.ts'],
  maxWorkers: 3,
  sequence: { groupOrder: 1 },
};

const ONE_AT_A_TIME = { ...PROCESS, maxWorkers: 1 };

const QUICK_FILES = [...QUICK_PROCESS_FILES, ...QUICK_SERIAL_FILES, ...SHARED_CLUSTER_FILES];

const IN_PROCESS_WITH_TOOLS = findFilesWithTools().filter((path) => !path.startsWith('test/process/'));

const PROJECTS = [
  {
    ...SHARED,
    name: 'conventions',
    include: ['test/checks/*.test.ts'],
    maxWorkers: 1,
    sequence: { groupOrder: 4 },
  },
  {
    ...IN_PROCESS,
    name: 'quick:in-process',
    include: ['test/**/*.test.ts'],
    exclude: [
      'test/process/**',
      'test/checks/**',
      '**/node_modules/**',
      ...FULL_IN_PROCESS_FILES,
      ...IN_PROCESS_WITH_TOOLS,
    ],
  },
  { ...PROCESS, name: 'quick:process', include: QUICK_PROCESS_FILES },
  {
    ...ONE_AT_A_TIME,
    name: 'quick:process-serial',
    include: [...QUICK_SERIAL_FILES, ...SHARED_CLUSTER_FILES],
    sequence: { groupOrder: 2 },
  },
  { ...IN_PROCESS, name: 'full:in-process', include: [...FULL_IN_PROCESS_FILES, ...IN_PROCESS_WITH_TOOLS] },
  {
    ...PROCESS,
    name: 'full:process',
    include: ['test/process/**/*.test.ts'],
    exclude: [...QUICK_FILES, ...SERIAL_PROCESS_FILES],
  },
  {
    ...ONE_AT_A_TIME,
    name: 'full:process-serial',
    include: SERIAL_PROCESS_FILES,
    sequence: { groupOrder: 3 },
  },
];

const LONG =
  /\/test\/(sim|process\/\w+\/(churn|damage|documented-examples|growing|log-nodes|released-data|stop))/;
const LISTED = [...QUICK_FILES, ...FULL_IN_PROCESS_FILES];

function rank({ moduleId }: TestSpecification): number {
  const position = LISTED.findIndex((path) => moduleId.endsWith(`/${path}`));
  if (position >= 0) return position;
  return LISTED.length + (LONG.test(moduleId) ? 0 : 1);
}

/** Starts long files first, so that no processor idles at the end. The default order, by file size, predicts durations badly. */
class LongFilesFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    // A worker is reused only for files of one project, so projects must not interleave.
    return (await super.sort(files)).sort(
      (one, other) => one.project.name.localeCompare(other.project.name) || rank(one) - rank(other),
    );
  }
}

export default defineConfig({
  test: {
    sequence: { sequencer: LongFilesFirst },
    globalSetup: ['test/support/compiled-sources.ts'],
    reporters: ['default', new RunSummary()],
    // A hung test must end the run with its name, not the run's own time limit without one.
    teardownTimeout: 10_000,
    projects: PROJECTS.map((test) => ({ resolve, test })),
  },
});
