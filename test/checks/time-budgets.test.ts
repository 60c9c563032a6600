import { expect, test } from 'vitest';
import { formatBudgets, formatGrowth, updateRecord } from '../support/reports/time-budgets.js';

const toFile = (path: string, seconds: number, project = 'quick:process') => ({ path, seconds, project });

test('each tier that has run is shown beside its budget', () => {
  const files = [toFile('a', 300), toFile('b', 300, 'quick:in-process'), toFile('c', 90, 'full:process')];
  expect(formatBudgets(files)).toBe(
    'Processor time of the quick tier: 10.0 of 4 minutes, over budget\n' +
      'Processor time of the full tier: 1.5 of 40 minutes\n',
  );
});

test('grown and new files are named, and a slower machine alone names none', () => {
  const usual = Array.from({ length: 10 }, (_, number) => toFile(`usual-${number}`, 20));
  const recorded = { grown: 10, ...Object.fromEntries(usual.map(({ path }) => [path, 10])) };
  expect(formatGrowth(usual, recorded)).toBe('');
  expect(formatGrowth([...usual, toFile('new', 16), toFile('grown', 50)], recorded)).toBe(
    'Files that have grown most:\n     +30 s  grown\n     +10 s  new\n\n',
  );
});

test('a record keeps the files that did not run, and drops removed and quick ones', () => {
  const recorded = { kept: 5, quick: 9, removed: 7 };
  const files = [toFile('quick', 1), toFile('new', 8.2)];
  expect(updateRecord(files, recorded, ['quick', 'new', 'kept'])).toEqual({ kept: 5, new: 8 });
});
