import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { ByteReader, ByteWriter, DecodeError } from '../../src/base/encoding/bytes.js';
import { SLOT_COUNT } from '../../src/base/slots.js';
import { STORED_ENGINES } from '../../src/engine/engines.js';
import { encodeBucket, readBucket, tryDecodeBucket } from '../../src/keyspace/bucket-codec.js';
import { REPLICATIONS } from '../../src/keyspace/replication-kinds/index.js';
import { ErrorReply } from '../../src/keyspace/reply.js';
import type { BucketDescription } from '../../src/keyspace/types.js';

const counts = fc.nat({ max: 7 });
const sizes = fc.maxSafeNat();
const buckets: fc.Arbitrary<BucketDescription> = fc.record(
  {
    id: fc.nat(),
    name: fc.string({ maxLength: 20 }),
    replication: fc.constantFrom(...REPLICATIONS.map(({ name }) => name)),
    engine: fc.constantFrom(...STORED_ENGINES),
    ttlMs: sizes,
    slot: fc.nat({ max: SLOT_COUNT - 1 }),
    historyBytes: sizes,
    retention: fc.record({
      maxIdleMs: sizes,
      maxMemoryBytes: sizes,
      eviction: fc.constantFrom('noeviction', 'lru', 'lfu'),
    }),
    quorum: fc.record({
      n: counts,
      r: counts,
      w: counts,
      readRepair: fc.boolean(),
      hintedHandoff: fc.boolean(),
      antiEntropy: fc.boolean(),
      flushedThrough: sizes,
    }),
  },
  { requiredKeys: ['id', 'name', 'replication', 'engine', 'ttlMs'] },
);

const FULL: BucketDescription = {
  id: 300,
  name: 'sessions',
  replication: 'quorum',
  engine: 'memory',
  ttlMs: 1_800_000,
  retention: { maxIdleMs: 3_600_000, maxMemoryBytes: 2 ** 30, eviction: 'lfu' },
  quorum: {
    n: 3,
    r: 2,
    w: 2,
    readRepair: true,
    hintedHandoff: false,
    antiEntropy: true,
    flushedThrough: 2 ** 52 + 1,
  },
};

describe('the bytes of a bucket', () => {
  test('bring back what was written', async () => {
    await fc.assert(
      fc.property(buckets, (bucket) => {
        expect(tryDecodeBucket(encodeBucket(bucket))).toEqual(bucket);
      }),
    );
  });

  test('keep their format', () => {
    expect(encodeBucket(FULL).toString('hex')).toMatchInlineSnapshot(
      `"02ac020873657373696f6e730671756f72756d066d656d6f7279c0ee6d0380dddb018080808004036c6675030202058180808080808008"`,
    );
  });

  test('of format 1 are read as a bucket without policies', () => {
    const writer = new ByteWriter(64);
    writer.u8(1);
    writer.varint(7);
    for (const word of ['old', 'raft', 'lmdb']) writer.string(word);
    writer.varint(9000);
    expect(tryDecodeBucket(writer.take())).toEqual({
      id: 7,
      name: 'old',
      replication: 'raft',
      engine: 'lmdb',
      ttlMs: 9000,
    });
  });

  test('cut short are refused, wherever they are cut', () => {
    const bytes = encodeBucket(FULL);
    for (let end = 0; end < bytes.length; end++)
      expect(tryDecodeBucket(bytes.subarray(0, end)), `cut at ${end}`).toBeInstanceOf(ErrorReply);
    expect(tryDecodeBucket(Buffer.concat([bytes, Buffer.alloc(1)]))).toBeInstanceOf(ErrorReply);
  });

  test('that are changed give another bucket or a decoding error, nothing else', async () => {
    const bytes = encodeBucket(FULL);
    await fc.assert(
      fc.property(fc.nat({ max: bytes.length - 1 }), fc.integer({ min: 1, max: 255 }), (at, change) => {
        const changed = Buffer.from(bytes);
        changed[at]! ^= change;
        try {
          expect(readBucket(new ByteReader(changed))).not.toEqual(FULL);
        } catch (error) {
          expect(error).toBeInstanceOf(DecodeError);
        }
      }),
    );
  });

  test('with unknown values are rejected', () => {
    for (const word of ['quorum', 'memory', 'lfu']) {
      const bytes = encodeBucket(FULL);
      const at = bytes.indexOf(word);
      bytes[at + 1] = 0x78;
      expect(tryDecodeBucket(bytes), word).toBeInstanceOf(ErrorReply);
    }
  });
});
