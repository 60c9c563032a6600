/** An election whose lock is lost without its work having been told. The bucket has a real state machine, which fences writes. */
import { expect, test } from 'vitest';
import type { Bucket } from '../../../src/client/index.js';
import { beforeEachWithBucket } from '../transactions/setup.js';

let bucket: Bucket;
beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh;
});

test.each<[string, number, (options: { token: number }) => Promise<unknown>]>([
  ['no write', 1, async () => {}],
  ['a fenced write', 2, (options) => bucket.set('fenced', 'x', options)],
  ['a fenced transaction', 2, (options) => bucket.transaction((tx) => tx.set('fenced', 'x'), options)],
  ['a fenced write of a collection', 2, (options) => bucket.hash('fenced').set('a', 'x', options)],
])(
  'elect runs work that returns after %s, unaware of its lost lock, %i times',
  async (_, expected, write) => {
    let runs = 0;
    const work = async ({ token }: { token: number }): Promise<number> => {
      if (++runs === 1)
        await bucket.delete('{lock:gate}').then(() => write({ token }).catch(() => undefined));
      return runs;
    };
    expect(await bucket.elect('gate', work, { ttlMs: 600_000 })).toBe(expected);
  },
);
