/** Applications that use a key which `once`, `getOrSet` or `lock` derives. */
import { beforeEach, describe, expect, test, vi } from 'vitest';
import type { Bucket } from '../../src/client/index.js';
import { openWay, type Way } from '../support/bucket-ways.js';

const POLL = { timeout: 120_000 };
let bucket: Bucket;
let warnings: unknown[];

function useBucket(way: Way): void {
  beforeEach(async () => {
    const open = await openWay(way);
    bucket = open.bucket();
    warnings = [];
    const spy = vi.spyOn(process, 'emitWarning').mockImplementation((warning) => void warnings.push(warning));
    return () => {
      spy.mockRestore();
      return open.close();
    };
  });
}

describe('a job', () => {
  useBucket('an embedded node');

  test.each([
    ['at-least-once', '{"rows":5}'],
    ['at-least-once', '2001-01-01T00:00:00.000Z'],
    ['at-most-once', '42'],
  ] as const)(
    'that runs %s and overwrites NAME:last with %s logs a warning, and keeps running',
    async (runs, value) => {
      const times: number[] = [];
      const jobs = [1, 2].map(() =>
        bucket.once(
          'report',
          '* * * * * *',
          async ({ time }) => {
            await bucket.set('report:last', value);
            times.push(time.getTime());
          },
          { runs },
        ),
      );
      await expect.poll(() => times.length, POLL).toBeGreaterThan(2);
      await Promise.all(jobs.map((job) => job.stop()));
      expect(times).toEqual([...new Set(times)]);
      expect([await bucket.getText('report:last'), warnings]).toMatchObject([
        value,
        [{ key: 'report:last' }],
      ]);
    },
  );

  test('keeps its key and records its run when the record of an earlier run arrives late', async () => {
    const newYear = (yearsAgo: number): string =>
      new Date(Date.UTC(new Date().getUTCFullYear() - yearsAgo, 0, 1)).toISOString();
    await bucket.set('report:last', newYear(2));
    const run = vi.fn(() => bucket.set('report:last', newYear(1)));
    const job = bucket.once('report', '0 0 1 1 *', run);
    await expect.poll(() => run, POLL).toHaveBeenCalled();
    await expect.poll(() => bucket.has('{lock:report:last}'), POLL).toBe(false);
    await job.stop();
    expect([await bucket.getText('report:last'), warnings]).toEqual([newYear(0), []]);
    expect(run).toHaveBeenCalledOnce();
  });

  test('runs although NAME:last holds a collection', async () => {
    await bucket.list('report:last').push('a');
    const run = vi.fn();
    await using _job = bucket.once('report', '* * * * * *', run);
    await expect.poll(() => run, POLL).toHaveBeenCalled();
  });
});

describe.each(['HTTP', 'the Redis protocol', 'an embedded node'] as const)('over %s', (way) => {
  useBucket(way);

  test('getOrSet neither waits for a value at KEY:computing nor removes it', async () => {
    await bucket.getOrSet(way, async () => String(await bucket.set(`${way}:computing`, 'mine')));
    await bucket.delete(way);
    expect(String(await bucket.getOrSet(way, () => 'computed'))).toBe('computed');
    expect(await bucket.getEntry(`${way}:computing`)).toMatchObject({
      value: Buffer.from('mine'),
      expiresAt: undefined,
    });
    expect(warnings).toEqual([]);
  });

  test('a lock does not overwrite a value at its key', async () => {
    await bucket.set('{lock:stock}', '1');
    await expect(bucket.lock('stock', () => 1)).rejects.toThrow("'{lock:stock}'");
    expect(await bucket.getText('{lock:stock}')).toBe('1');
  });
});
