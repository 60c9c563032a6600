/** A field of a hash that a transaction reads, changes and writes back keeps its expiry, or the transaction rejects. */
import { describe, expect, test } from 'vitest';
import type { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import type { Bucket, TransactionHash } from '../../../src/client/index.js';
import { beforeEachWithBucket } from './setup.js';

const HOUR_MS = 3_600_000;
const LOST = { code: 'WRONG_ARGUMENTS', remedy: expect.stringContaining('keepTtl: true') };

describe.each(['an embedded node', 'the Redis protocol', 'HTTP'] as const)('over %s', (way) => {
  let bucket: Bucket;
  beforeEachWithBucket(way, (opened) => {
    bucket = opened;
  });

  /** Resolves to the value of the expiring field, and its hours to live. */
  async function change(write: (hash: TransactionHash) => void, isRead = true): Promise<unknown> {
    await bucket.hash('sessions').setMany({ ada: '1', bob: '1' });
    await bucket.hash('sessions').touch('ada', HOUR_MS);
    await bucket.transaction(async (tx) => {
      if (isRead) await tx.hash('sessions').get('ada');
      write(tx.hash('sessions'));
    });
    const args = ['sessions', 'FIELDS', '1', 'ada'].map((arg) => Buffer.from(arg));
    const command = { name: 'HPTTL', key: args[0]!, args, isWrite: false };
    const [ttlMs] = (await (bucket as BucketHandle).runCommand(command, undefined)) as [number];
    return [await bucket.hash('sessions').get('ada'), ttlMs === -1 ? 'never' : Math.round(ttlMs / HOUR_MS)];
  }

  test.each<[string, (hash: TransactionHash) => void]>([
    ['set', (hash) => hash.set('ada', '2')],
    ['setMany', (hash) => hash.setMany({ bob: '2', ada: '2' })],
    ['set of JSON', (hash) => hash.json().set('ada', 2)],
    [
      'set after one with a TTL',
      (hash) => {
        hash.set('bob', '2', { ttlMs: HOUR_MS });
        hash.set('bob', '3');
      },
    ],
    [
      'set before one with keepTtl',
      (hash) => {
        hash.set('ada', '2');
        hash.set('ada', '3', { keepTtl: true });
      },
    ],
  ])('%s of an expiring field rejects, and writes nothing', async (_name, write) => {
    await expect(change(write)).rejects.toMatchObject(LOST);
    expect(await bucket.hash('sessions').toObject()).toEqual({ ada: '1', bob: '1' });
  });

  test.each([
    [{ keepTtl: true }, 1],
    [{ ttlMs: 2 * HOUR_MS }, 2],
    [{ ttlMs: Number.POSITIVE_INFINITY }, 'never'],
  ])('a write with %j gets that expiry', async (options, hours) => {
    expect(await change((hash) => hash.set('ada', '2', options))).toEqual(['2', hours]);
    expect(await change((hash) => hash.setMany({ ada: '2', eve: '2' }, options))).toEqual(['2', hours]);
  });

  test('a write of another field, of a deleted one, or without a read is no change of an expiry', async () => {
    expect(await change((hash) => hash.set('bob', '2'))).toEqual(['1', 1]);
    expect(await change((hash) => hash.set('ada', '2'), false)).toEqual(['2', 'never']);
    const replace = (hash: TransactionHash): void => {
      hash.delete('ada');
      hash.set('ada', '2');
    };
    expect(await change(replace)).toEqual(['2', 'never']);
  });
});
