/** The disk space of a directory after `close`. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Quoin } from '../../src/index.js';
import { createTestDirectory } from '../support/test-directory.js';

const MIB = 2 ** 20;
const KEYS = Array.from({ length: 1000 }, (_, number) => `key:${number}`);
const VALUE = 'v'.repeat(4000);

function measure(directory: string): number {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((one) =>
    one.isFile(),
  );
  return files.reduce((sum, { parentPath, name }) => sum + statSync(join(parentPath, name)).size, 0);
}

test('a closed directory has no log, and no pages of deleted keys', async () => {
  const directory = createTestDirectory();
  const first = new Quoin(directory);
  await Promise.all(KEYS.map((key) => first.bucket().set(key, VALUE)));
  await first.close();
  expect(measure(join(directory, 'log'))).toBeLessThan(MIB);
  expect(measure(directory)).toBeGreaterThan(KEYS.length * VALUE.length);

  const second = new Quoin(directory);
  await Promise.all(KEYS.slice(1).map((key) => second.bucket().delete(key)));
  await second.close();
  expect(measure(directory)).toBeLessThan(2 * MIB);

  await using third = new Quoin(directory);
  expect(String(await third.bucket().get('key:0'))).toBe(VALUE);
  expect(await third.bucket().get('key:1')).toBeUndefined();
});

test('a directory with many small keys in the engine memory frees its log within a close', async () => {
  const directory = createTestDirectory();
  const db = new Quoin(directory, { buckets: [{ name: 'sessions', engine: 'memory' }] });
  const entries = Array.from({ length: 10_000 }, (_, number) => [`${number}`, 'v'.repeat(300)] as const);
  await db.bucket('sessions').setMany(entries);
  await db.close();
  expect(measure(join(directory, 'log'))).toBeLessThan(MIB);
});
