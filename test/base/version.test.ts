import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { oldestVersion } from '../../src/api/status/update.js';
import { THIS_RELEASE } from '../../src/base/levels.js';
import { VERSION } from '../../src/base/version.js';
import { isEarlierRelease } from '../../src/services/levels/earlier-releases.js';
import { hasFeature } from '../support/stored/recording.js';

test('nodes report the version of the package', () => {
  const manifest: unknown = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'));
  expect(manifest).toMatchObject({ version: VERSION });
});

test.each(['0.10.0', '0.10.12', '0.80.0', '1.0.0', '10.0.0'])('%s counts as later than 0.9.0', (version) => {
  expect(oldestVersion([version, '0.9.0'].map((each) => ({ version: each, levels: null })))).toBe('0.9.0');
  expect(isEarlierRelease({ ...THIS_RELEASE, version })).toBe(false);
  expect(hasFeature(version, 'table versions')).toBe(true);
});
