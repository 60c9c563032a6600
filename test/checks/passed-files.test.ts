import { join } from 'node:path';
import { expect, test } from 'vitest';
import { PassedFiles, readPassedFiles } from '../support/reports/passed-files.js';
import { createTestDirectory } from '../support/test-directory.js';

function runFiles(record: string, states: Readonly<Record<string, string>>): PassedFiles {
  const reporter = new PassedFiles(record);
  for (const [relativeModuleId, state] of Object.entries(states))
    reporter.onTestModuleEnd({ relativeModuleId, state: () => state });
  return reporter;
}

test('interrupted runs keep the files that have passed, and not those that have failed or were skipped', () => {
  const record = join(createTestDirectory(), 'passed');
  runFiles(record, { a: 'passed', b: 'failed', c: 'skipped' });
  runFiles(record, { d: 'passed' });
  expect(readPassedFiles(record)).toEqual(['a', 'd']);
});

test('an unhandled error discards the files of its own run only', () => {
  const record = join(createTestDirectory(), 'passed');
  runFiles(record, { a: 'passed' }).onTestRunEnd([], []);
  runFiles(record, { b: 'passed' }).onTestRunEnd([], [new Error('unhandled')]);
  expect(readPassedFiles(record)).toEqual(['a']);
});
