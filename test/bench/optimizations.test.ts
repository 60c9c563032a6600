/** The verdicts of the benchmark `optimizations`, and its sections of the page. */
import { expect, test } from 'vitest';
import { storeResults } from '../../bench/compare/results.js';
import { type ComparisonFigures, tabulateComparisons } from '../../bench/optimizations/figures.js';
import { renderBenchmarks } from '../../scripts/benchmark-docs.js';
import { createTestDirectory } from '../support/test-directory.js';

function renderSections(optimizations: readonly ComparisonFigures[]): string[] {
  const directory = createTestDirectory();
  storeResults(
    { version: '1.2.3', machine: 'a machine', command: 'bench', figures: { optimizations }, missing: [] },
    directory,
  );
  return renderBenchmarks(directory)['docs/designs/experiments.md'].split('\n## ').slice(1);
}

test.each([
  ['rate', [100, 110, 90], [130, 150, 140], 'better: 40 % more'],
  ['rate', [100, 110, 90], [300, 310, 290], 'better: 3.0 times as much'],
  ['rate', [100, 110, 90], [70, 80, 75], 'worse: 25 % less'],
  ['latency', [100, 110, 90], [1, 2, 3], 'better: down to 2.00'],
  ['processor', [100, 110, 90], [130, 150, 140], 'worse: 40 % more'],
  ['rate', [100, 135, 90], [130, 150, 140], 'unclear'],
  ['rate', [100, 115, 90], [110, 105, 120], 'within noise'],
  ['rate', [100, 101, 99], [103, 104, 102], 'within noise'],
  ['rate', [100, 110], [300, 310], 'too few rounds'],
] as const)('a %s of %j without and %j with an optimization is "%s"', (quantity, off, on, verdict) => {
  const figures = { subject: 'optimization', name: 'batching', load: 'writes', quantity, off, on } as const;
  expect(tabulateComparisons([figures], 'optimization')[0]?.rows[1]?.at(-1)).toBe(verdict);
});

test('optimizations and safeguards have a section each', () => {
  const row = { load: 'writes', quantity: 'rate', off: [100, 110, 90] } as const;
  const [optimizations, safeguards] = renderSections([
    { ...row, subject: 'optimization', name: 'batching', on: [130, 150, 140] },
    { ...row, subject: 'safeguard', name: 'a mirror', on: [70, 80, 75] },
    { ...row, subject: 'safeguard', name: 'checksums', on: [95, 105, 100] },
  ]);
  expect(optimizations).toContain('| 100 (90 to 110) | 140 (130 to 150) | better: 40 % more |');
  expect(optimizations).not.toContain('a mirror');
  expect(safeguards).toContain('| 75 (70 to 80) | worse: 25 % less |');
  expect(safeguards).toContain('| 100 (95 to 105) | within noise |');
});
