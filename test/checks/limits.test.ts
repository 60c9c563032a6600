/** Each limit in `docs/reference/limits.md` has the value of the code, and a test. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { LIMITS, type LimitName } from '../../src/base/limits.js';
import { parseSizeBytes } from '../../src/config/units.js';
import { BEFORE_LOGIN, PROBES, SETTINGS, TESTED_ELSEWHERE } from '../process/limits/probes.js';

const read = (path: string): string => readFileSync(new URL(path, import.meta.url), 'utf8');

const STATED = [
  ...read('../../docs/reference/limits.md').matchAll(/^\| (?!what \|).* \| (.*) \| (.*) \|$/gm),
].map(([, value = '', name = '']) => ({
  name: name.replaceAll('`', ''),
  value: parseSizeBytes(value.replaceAll(',', '')),
}));

test('the manual states the values of the code', () => {
  expect(STATED).toEqual(STATED.map(({ name }) => ({ name, value: LIMITS[name as LimitName] })));
});

test('each stated limit has an entry in test/process/limits/probes.ts', () => {
  const tested = [PROBES, BEFORE_LOGIN, SETTINGS, TESTED_ELSEWHERE].flatMap((table) => Object.keys(table));
  expect(tested.sort()).toEqual(STATED.map(({ name }) => name).sort());
});

test('the tests that these entries name exist', () => {
  const absent = Object.values(TESTED_ELSEWHERE).filter(
    ([file, title]) => !read(`../${file}.test.ts`).includes(title),
  );
  expect(absent).toEqual([]);
});
