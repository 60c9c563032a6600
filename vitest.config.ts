/** One project for each tier (`test/tiers.ts`) and kind of test. The kinds run one after the other, with workers by the processors. */
import { readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { relative } from 'node:path';
import { defineConfig, type TestUserConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { COMPILED } from './test/support/compiled-sources.js';
import { IS_CAMPAIGN } from './test/support/effort.js';
import { PASSED_FILES_VARIABLE, PassedFiles } from './test/support/reports/passed-files.js';
import { RunSummary, readRecordedSeconds } from './test/support/reports/run-summary.js';
import { type ProjectName, TEST_FILES } from './test/tiers.js';

const PROCESSORS = availableParallelism();
/** Each worker with real nodes takes one of the twelve blocks of ports in `bench/support/ports.ts`, and so do some of its children. */
const MAX_PROCESS_WORKERS = 8;

/** Coverage counts only the modules that the runner has loaded from the sources. */
const MEASURES_COVERAGE = process.argv.some((argument) => argument.startsWith('--coverage'));
const COMPILED_SOURCES = { find: /^(\.\.\/)+(?=(src|sim)\/)/, replacement: `${COMPILED}/` };

/** Deadlines detect hangs, so they leave room for a machine that is many times slower than usual. */
const HANG_TIMEOUT_MS = 600_000;

const SHARED = {
  // Files share processes: loading the same modules for each again would take minutes.
  isolate: false,
  // The workers keep all processors busy, so parallel garbage collection only adds work. The young generation is that of real nodes.
  execArgv: [
    '--enable-source-maps',
    '--max-semi-space-size=64',
    '--single-threaded-gc',
    '--no-turbo-inlining',
  ],
  testTimeout: HANG_TIMEOUT_MS,
  hookTimeout: HANG_TIMEOUT_MS,
  expect: { poll: { timeout: 60_000 } },
};

const IN_PROCESS = {
  ...SHARED,
  setupFiles: [
    'test/support/processor-time.ts',
    'test/support/setup/quick-equality.ts',
    'test/support/setup/repeatable-runs.ts',
  ],
  maxWorkers: PROCESSORS,
  sequence: { groupOrder: 0 },
};

/** These tests may get hardly any processor time until the full tier has ended. Their own deadlines are in virtual time. */
const VIRTUAL = {
  ...IN_PROCESS,
  // Each full collection discards the compiled code that refers to the nodes of finished tests.
  execArgv: [...SHARED.execArgv, '--initial-old-space-size=1024', '--no-flush-bytecode'],
  setupFiles: [...IN_PROCESS.setupFiles, 'test/support/setup/low-priority.ts'],
  testTimeout: 6 * HANG_TIMEOUT_MS,
  hookTimeout: 6 * HANG_TIMEOUT_MS,
};

const PROCESS = {
  ...SHARED,
  globalSetup: ['scripts/prepare-tests.mjs', 'test/support/setup/compile-cache.ts'],
  setupFiles: ['test/support/processor-time.ts'],
  // With less than one processor, a cluster under load misses the deadlines of its own requests.
  maxWorkers: Math.min(PROCESSORS, MAX_PROCESS_WORKERS),
  sequence: { groupOrder: 1 },
};

const PROJECTS: Readonly<Record<ProjectName, TestUserConfig>> = {
  conventions: IN_PROCESS,
  'quick:in-process': IN_PROCESS,
  'quick:process': { ...PROCESS, sequence: { groupOrder: 2 } },
  'full:in-process': IN_PROCESS,
  'full:process': PROCESS,
  'full:process-heavy': {
    ...PROCESS,
    maxWorkers: Math.ceil(PROCESS.maxWorkers / 2),
    sequence: { groupOrder: 3 },
  },
  'virtual:in-process': VIRTUAL,
  'campaign:in-process': IN_PROCESS,
  'campaign:process': { ...PROCESS, sequence: { groupOrder: 4 } },
};

const RECORDED_SECONDS = readRecordedSeconds();

/** Long files start first, so that no processor idles at the end. The shared cluster starts last, so that it never runs unused. */
function rankStart({ moduleId, project }: TestSpecification): number {
  if (readFileSync(moduleId, 'utf8').includes('/shared-cluster.js')) return 1;
  return -(RECORDED_SECONDS[relative(project.config.root, moduleId)] ?? 0);
}

/** The default order, by file size, predicts durations badly. */
class LongFilesFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const ranks = new Map(files.map((file) => [file, rankStart(file)]));
    // A worker is reused only for files of one project, so projects must not interleave.
    return (await super.sort(files)).sort(
      (one, other) =>
        one.project.name.localeCompare(other.project.name) || ranks.get(one)! - ranks.get(other)!,
    );
  }
}

const passedFiles = process.env[PASSED_FILES_VARIABLE];

export default defineConfig({
  test: {
    sequence: { sequencer: LongFilesFirst },
    globalSetup: ['test/support/compiled-sources.ts'],
    // A campaign's files print measurements. Other runs show only what has failed, so that their report fits on a screen.
    reporters: [
      IS_CAMPAIGN ? 'default' : 'minimal',
      new RunSummary(),
      ...(passedFiles === undefined ? [] : [new PassedFiles(passedFiles)]),
    ],
    // A hung test must end the run with its name, not the run's own time limit without one.
    teardownTimeout: 10_000,
    coverage: { include: ['src/**/*.ts'], reporter: ['text', 'html', 'json'], reportOnFailure: true },
    projects: Object.entries(PROJECTS).map(([name, options]) => ({
      // The runner would otherwise load this file again for each project.
      extends: false,
      resolve: { alias: MEASURES_COVERAGE ? [] : [COMPILED_SOURCES] },
      test: {
        ...options,
        name,
        include: TEST_FILES.filter(({ project }) => project === name).map(({ path }) => path),
      },
    })),
  },
});
