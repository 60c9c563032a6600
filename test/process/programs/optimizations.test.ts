/** The benchmark `optimizations` on real nodes. */
import { expect, test } from 'vitest';
import { parseCompareOptions } from '../../../bench/compare/options.js';
import { measureExperiment } from '../../../bench/optimizations/experiment.js';
import { EXPERIMENTS } from '../../../bench/optimizations/optimizations.js';

test('a short run measures lease reads off and on, with proxies between the nodes', async () => {
  const experiment = EXPERIMENTS.find(({ roundTripMs }) => roundTripMs !== undefined)!;
  const comparisons = experiment.comparisons.filter(({ name }) => name === 'lease reads');
  const figures = await measureExperiment(
    { options: parseCompareOptions(['--quick'])!, say: () => {}, attempt: (_what, work) => work() },
    { ...experiment, comparisons },
  );
  expect(figures).toHaveLength(1);
  expect(figures.flatMap(({ off, on }) => [...off, ...on]).map(Number.isFinite)).toEqual([true, true]);
});
