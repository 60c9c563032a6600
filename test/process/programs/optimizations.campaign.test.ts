/** The benchmark `optimizations` on real nodes. `test/bench/optimizations.test.ts` checks its report. */
import { expect, test } from 'vitest';
import { parseCompareOptions } from '../../../bench/compare/options.js';
import { measureExperiment } from '../../../bench/optimizations/experiment.js';
import { EXPERIMENTS } from '../../../bench/optimizations/optimizations.js';
import { variants } from '../../support/effort.js';
import { requireTools } from '../../support/tools.js';

requireTools('linux', 'redis-benchmark', 'redis-cli');

test.each(
  variants([
    ['lease reads', 'with proxies between the nodes'],
    ['reads from replicas', 'on slow nodes'],
  ]),
)('a short run measures %s off and on, %s', async (wanted) => {
  const isWanted = ({ name }: { readonly name: string }): boolean => name === wanted;
  const experiment = EXPERIMENTS.find(({ comparisons }) => comparisons.some(isWanted))!;
  const comparisons = experiment.comparisons.filter(isWanted);
  const figures = await measureExperiment(
    { options: parseCompareOptions(['--quick'])!, say: () => {}, attempt: (_what, work) => work() },
    { ...experiment, comparisons },
  );
  expect(figures).toHaveLength(1);
  const values = figures.flatMap(({ off, on }) => [...off, ...on]);
  expect(values.map((value) => Number.isFinite(value) && value > 0)).toEqual([true, true]);
});
