/** Each limit in `docs/reference/limits.md` has the value of the code, and a test. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { LIMITS, type LimitName } from '../../src/base/limits.js';
import { parseSizeBytes } from '../../src/config/units.js';
import { CLUSTER_PROBES } from '../process/limits/cluster-probes.js';
import { LOAD_PROBES } from '../process/limits/load-probes.js';
import { BEFORE_LOGIN, PROBES, SETTINGS } from '../process/limits/probes.js';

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

test('each stated limit has a probe of a real node in test/process/limits', () => {
  const tested = [PROBES, BEFORE_LOGIN, SETTINGS, LOAD_PROBES, CLUSTER_PROBES].flatMap((table) =>
    Object.keys(table),
  );
  expect(tested.sort()).toEqual(STATED.map(({ name }) => name).sort());
});
