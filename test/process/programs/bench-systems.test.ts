/** The benchmarks start and load each Redis that they compare Quoin with. */
import { expect, test } from 'vitest';
import { parseCompareOptions } from '../../../bench/compare/options.js';
import { measureThroughput } from '../../../bench/compare/throughput.js';
import { requireTools } from '../../support/tools.js';

requireTools('redis-benchmark', 'redis-cli', 'redis-server');

test.each(['redis-cluster', 'redis-replicated'] as const)('a short run measures %s', async (system) => {
  const options = parseCompareOptions(['--quick', '--only', 'set', '--systems', system])!;
  const figures = await measureThroughput({ options, say: () => {}, attempt: (_what, work) => work() });
  expect(figures.set?.[system]?.[0]?.ratePerSecond).toBeGreaterThan(0);
});
