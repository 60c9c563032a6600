import { expect, test } from 'vitest';
import type { Entry } from '../../../src/client/bucket/bucket.js';
import { NearCache } from '../../../src/client/near-cache/near-cache.js';

const UP_TO_DATE = { keys: [], position: '1', isComplete: true, isReset: false };

function entry(version: number, expiresAt?: Date): Entry {
  return { value: Buffer.from(`value ${version}`), version, expiresAt };
}

/** Starts concurrent reads that get these responses in this order. Returns the version that is cached afterwards. */
async function versionAfter(...answers: readonly (Entry | undefined)[]): Promise<number | undefined> {
  const cache = new NearCache(10_000);
  cache.take(UP_TO_DATE, performance.now());
  const waiting: ((entry: Entry | undefined) => void)[] = [];
  const reads = answers.map(() => cache.read('key', () => new Promise((resolve) => waiting.push(resolve))));
  for (const [index, answer] of answers.entries()) {
    waiting[index]!(answer);
    await reads[index];
  }
  return cache.find('key', 60_000)?.version;
}

test('of two concurrent reads, the one with the higher version is cached', async () => {
  expect(await versionAfter(entry(1), entry(2))).toBe(2);
  expect(await versionAfter(entry(2), entry(1))).toBe(2);
  expect(await versionAfter(undefined)).toBe(0);
});

test('nothing is cached if the order of concurrent reads is unknown', async () => {
  expect(await versionAfter(entry(1), undefined)).toBeUndefined();
  expect(await versionAfter(undefined, entry(1), entry(1))).toBeUndefined();
});

test('a cached key is not returned after its TTL', async () => {
  const cache = new NearCache(10_000);
  cache.take(UP_TO_DATE, performance.now());
  const now = Date.now();
  await cache.read('gone', async () => entry(1, new Date(now - 1)));
  await cache.read('there', async () => entry(1, new Date(now + 60_000)));
  expect([cache.find('gone', 60_000), cache.find('there', 60_000)?.version]).toEqual([undefined, 1]);
});
