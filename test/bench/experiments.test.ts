/** The page of the papers' experiments: its command, its computed verdicts, and the samples behind them. */
import { expect, test } from 'vitest';
import { parseCompareOptions } from '../../bench/compare/options.js';
import type { Run } from '../../bench/compare/part.js';
import { storedResult, storeResults } from '../../bench/compare/results.js';
import { measurePoints } from '../../bench/evaluation/lines.js';
import { attemptTwice } from '../../bench/evaluation/repeat.js';
import type { LoadResult } from '../../bench/load/generator.js';
import { plot } from '../../bench/support/plot.js';
import { renderBenchmarks } from '../../scripts/benchmark-docs.js';
import { EXPERIMENT_SECTIONS } from '../../scripts/benchmark-experiments.js';
import { createTestDirectory } from '../support/test-directory.js';

const SHOWN = EXPERIMENT_SECTIONS.flatMap(({ results }) => results);

function renderPage(figures: Readonly<Record<string, unknown>>): string {
  const directory = createTestDirectory();
  storeResults({ version: '1.2.3', machine: 'a machine', command: 'bench', figures, missing: [] }, directory);
  return renderBenchmarks(directory)['docs/designs/experiments.md'];
}

const createRun = (failures: string[]): Run => ({
  options: parseCompareOptions(['--rounds', '2'])!,
  say: () => {},
  attempt: (what, work) => work().catch(() => void failures.push(what)),
});

test('`--only experiments` measures all that the page shows', () => {
  expect(parseCompareOptions(['--only', 'experiments'])?.only).toEqual(new Set(SHOWN));
});

test('the page has at most 1,900 words, and names its run once', () => {
  expect(renderBenchmarks()['docs/designs/experiments.md'].split(/\s+/).length).toBeLessThanOrEqual(1900);
  const page = renderPage(Object.fromEntries(SHOWN.map((name) => [name, storedResult(name)?.figures ?? []])));
  expect(page.match(/a machine|1\.2\.3|NaN|undefined/g)).toEqual(['a machine', '1.2.3']);
});

test.each([
  [[350, 360, 370], 'Quoin agrees: 4 groups serve 3.6 times'],
  [[390, 410, 430], 'includes the ideal ratio'],
  [[530, 540, 550], 'a fault of the method'],
  [[90, 110, 130], 'Quoin does not confirm it'],
  [[50, 51, 52], 'Quoin disagrees'],
])('four groups with the rates %j beside 100 read "%s"', (rates, sentence) => {
  const samples = rates.map((ratePerSecond) => ({ ratePerSecond, baselinePerSecond: 100, utilization: 1 }));
  expect(renderPage({ groups: [{ groups: 4, samples }] })).toContain(sentence);
});

test('lines alternate, and failed requests cost only their own sample', async () => {
  let loads = 0;
  const load = (): Promise<LoadResult> => {
    loads++;
    return Promise.resolve({
      ratePerSecond: loads,
      errors: loads % 5 === 1 ? 1 : 0,
      latencyMs: { mean: 1 },
    } as LoadResult);
  };
  const line = { cluster: { nodes: [], load }, clients: 1, options: {} };
  const failures: string[] = [];
  const [point] = await measurePoints(createRun(failures), { x: { synced: line, unsynced: line } });
  expect(point?.lines).toMatchObject({
    synced: [{ ratePerSecond: 5 }, { ratePerSecond: 7 }],
    unsynced: [{ ratePerSecond: 8 }],
  });
  expect(failures).toEqual(['unsynced, x, round 1']);
});

test.each([
  [1, []],
  [2, ['writes']],
])('a measurement that fails %i times leaves %j missing', async (times, missing) => {
  const failures: string[] = [];
  let calls = 0;
  await attemptTwice(createRun(failures), 'writes', () =>
    ++calls > times ? Promise.resolve() : Promise.reject(new Error('no leader')),
  );
  expect(failures).toEqual(missing);
});

test('the labels of a plot stay text', () => {
  const label = '<b>&';
  const svg = plot({ title: label, x: label, ticks: [label], lines: [{ name: label, points: [[0, 1]] }] });
  expect(svg.match(/&lt;b&gt;&amp;/g)).toHaveLength(5);
});
