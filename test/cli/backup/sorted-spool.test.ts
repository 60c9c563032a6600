import { expect, test } from 'vitest';
import { SeededRandom } from '../../../sim/env/random.js';
import { SortedSpool } from '../../../src/cli/backup/sorted-spool.js';

test('the last record of each name comes back in order, through many runs of several blocks', async () => {
  const random = new SeededRandom('spool');
  const spool = new SortedSpool(300_000);
  const expected = new Map<string, number>();
  for (let number = 1; number <= 5000; number++) {
    const key = Buffer.from(random.hex(1 + random.integer(2)), 'hex');
    const isRemoved = random.chance(0.1);
    spool.put(key, { bucketId: 2 ** 31, key, value: Buffer.alloc(300), expiresAtMs: number, isRemoved });
    if (isRemoved) expected.delete(key.toString('hex'));
    else expected.set(key.toString('hex'), number);
  }
  const drained = Array.from(spool.drain(), ({ key, expiresAtMs }) => [key.toString('hex'), expiresAtMs]);
  await spool.close();
  expect(drained).toEqual([...expected].sort(([left], [right]) => (left < right ? -1 : 1)));
  expect(spool.pendingBytes).toBe(0);
});
