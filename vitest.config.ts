/**
 * Four projects in one run. First `fast` and `simulated`: everything in the test's own process, as many files at once as there are processors.
 * Then `process`: real nodes, killed and paused, some more files at a time, since they wait much. Last `process-alone`: the same for files that
 * promise that a leader stays, and so have the machine to themselves.
 */
import { availableParallelism } from 'node:os';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { COMPILED } from './test/support/compiled-sources.js';
import { IS_CAMPAIGN } from './test/support/effort.js';
import { SlowestFiles } from './test/support/slowest-files.js';

/** Tests use the sources as `compiled-sources.ts` has compiled them. */
const resolve = { alias: [{ find: /^(\.\.\/)+(?=(src|sim)\/)/, replacement: `${COMPILED}/` }] };

const SHARED = {
  // Files share processes: loading the same modules for each again would take minutes.
  isolate: false,
  execArgv: ['--enable-source-maps'],
};

const FAST = {
  ...SHARED,
  testTimeout: 60_000,
  setupFiles: ['test/support/quick-equality.ts'],
  maxWorkers: availableParallelism(),
  sequence: { groupOrder: 0 },
};

const PROCESS = {
  ...SHARED,
  globalSetup: ['scripts/prepare-tests.mjs'],
  // A process may be slow to start where much else is going on.
  testTimeout: 120_000,
  hookTimeout: 120_000,
};

const processTests = (...names: readonly string[]): string[] =>
  names.map((name) => `test/process/${name}.test.ts`);

const ALONE = processTests('large-values', 'steady-leaders');

/**
 * Long runs for `npm run campaign`, which sets `QUOIN_EFFORT`. What they promise has quicker tests too: in the simulator, in
 * `test/server`, `test/deploy` and `test/store/slot-stream.test.ts`, and in the process tests `install`, `large-values`, `proxy` and `update`.
 */
const CAMPAIGN = IS_CAMPAIGN
  ? []
  : [
      ...processTests(
        'addresses',
        'churn',
        'clocks',
        'configured-anew',
        'damage',
        'full-disk',
        'growing',
        'hanging-disk',
        'hosts',
        'install-from-git',
        'large-reads',
        'large-slot',
        'log-nodes',
        'lost-promises',
        'manifests',
        'memory-system',
        'next-release',
        'pause',
        'reused-id',
        'secure-shards',
      ),
      ...['log-mutations', 'replacements', 'side-by-side', 'without-bugs'].map(
        (name) => `test/sim/${name}.test.ts`,
      ),
    ];

const LONG = /\/test\/(sim|process\/(crash|documented-examples|install|released-data|stop))/;

/** What takes longest begins first: begun last, it would keep a processor waiting. The size of a file, which counts else, says little of that. */
class LongFilesFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isShort = ({ moduleId }: TestSpecification): number => (LONG.test(moduleId) ? 0 : 1);
    return (await super.sort(files)).sort((one, other) => isShort(one) - isShort(other));
  }
}

export default defineConfig({
  test: {
    sequence: { sequencer: LongFilesFirst },
    globalSetup: ['test/support/compiled-sources.ts'],
    reporters: ['default', new SlowestFiles()],
    // A hung test must end the run with its name, not the run's own time limit without one.
    teardownTimeout: 10_000,
    projects: [
      {
        resolve,
        test: {
          ...FAST,
          name: 'fast',
          include: ['test/**/*.test.ts'],
          exclude: ['test/process/**', 'test/sim/**', '**/node_modules/**'],
        },
      },
      {
        resolve,
        test: {
          ...FAST,
          name: 'simulated',
          include: ['test/sim/**/*.test.ts'],
          exclude: CAMPAIGN,
        },
      },
      {
        resolve,
        test: {
          ...PROCESS,
          name: 'process',
          include: ['test/process/**/*.test.ts'],
          exclude: [...ALONE, ...CAMPAIGN],
          maxWorkers: 3,
          sequence: { groupOrder: 1 },
        },
      },
      {
        resolve,
        test: {
          ...PROCESS,
          name: 'process-alone',
          include: ALONE,
          fileParallelism: false,
          sequence: { groupOrder: 2 },
        },
      },
    ],
  },
});
