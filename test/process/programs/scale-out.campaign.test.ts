/** The benchmark `scale-out` on real slow nodes. `test/bench/scale-out.test.ts` checks its report. */
import { expect, test } from 'vitest';
import { parseCompareOptions } from '../../../bench/compare/options.js';
import { scaleOut } from '../../../bench/scale-out/scale-out.js';
import { requireTools } from '../../support/tools.js';

requireTools('redis-benchmark', 'redis-cli');

test('a short run measures every load on three and four slow nodes', async () => {
  const options = parseCompareOptions(['--quick'])!;
  const figures = await scaleOut.measure({ options, say: () => {}, attempt: (_what, work) => work() });
  expect(
    figures.filter(({ baseline }) => baseline?.nodes === 3).map(({ command, name }) => `${command} ${name}`),
  ).toEqual([
    'SET raft',
    'SET raft, through any node',
    'SET mencius',
    'SET quorum',
    'GET raft',
    'GET mencius',
    'GET quorum',
  ]);
  const samples = figures.flatMap((load) => load.samples);
  expect(samples).toHaveLength(figures.length);
  expect(samples.some(({ ratePerSecond }) => ratePerSecond > 0)).toBe(true);
});
