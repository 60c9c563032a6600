/** Records whose keys an earlier version truncated are readable, and real damage is still found. */

import { expect, test } from 'vitest';
import { ByteReader } from '../../src/base/encoding/bytes.js';
import { CLUSTERED_ID, getKeyMapping, toElementsBucketId } from '../../src/base/key-mapping.js';
import { computeKeyHash, computeSlot } from '../../src/base/slots.js';
import { recordChecksum } from '../../src/engine/checksum.js';
import {
  decodeKeyAndSummary,
  decodeKeyHash,
  decodeRecord,
  diskKey,
  encodeRecord,
  getMaxLeadingBytes,
} from '../../src/engine/disk/record-codec.js';
import { formatTableName } from '../../src/engine/disk/table-names.js';
import { isTruncatedKey, KEY_LENGTH_END } from '../../src/engine/legacy/truncated-keys.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import { RecordDamaged } from '../../src/engine/repair/damage.js';
import { GroupCopy } from '../../src/store/machine/record-copies.js';

const VALUE = Buffer.from('value');

/** Returns the database key and the record that a disk engine got for a key of this length. */
function store(keyBytes: number): [Buffer, Buffer] {
  const whole = Buffer.alloc(keyBytes, 'k');
  const key = whole.subarray(0, keyBytes % KEY_LENGTH_END);
  const write = { keyHash: computeKeyHash(whole), key, value: VALUE, version: 1, expiresAtMs: 0 };
  return [
    diskKey(write.keyHash, key),
    encodeRecord({ ...write, checksum: recordChecksum(whole, VALUE) }, VALUE),
  ];
}

test('a truncated key does not count as damage, unless the disk has changed it too', () => {
  const [storedKey, bytes] = store(200_000);
  expect(decodeRecord('0', storedKey, bytes).isTruncated).toBe(true);
  bytes[5000]! ^= 1;
  expect(() => decodeRecord('0', storedKey, bytes)).toThrow(RecordDamaged);
});

test('a key over the limit that was stored whole is listed whole, and damage of its value is found', () => {
  const [storedKey, bytes] = store(70_000);
  const leading = bytes.subarray(0, getMaxLeadingBytes(storedKey));
  expect(decodeKeyAndSummary('0', storedKey, leading, bytes.length).key).toHaveLength(70_000);
  bytes[bytes.length - 1]! ^= 1;
  expect(() => decodeRecord('0', storedKey, bytes)).toThrow(RecordDamaged);
});

test('a backup has a truncated key at a length over the limit, and other keys as they are', () => {
  const engine = new MemoryEngine();
  for (const key of [Buffer.alloc(140_000, '{a}'), Buffer.alloc(9000, '{a}')])
    engine.put(computeKeyHash(key), key, VALUE, 1, 0);
  const slots = [computeSlot(Buffer.from('a'))];
  const copy = new GroupCopy({
    logNumber: 1,
    slots,
    engines: new Map([[0, engine]]),
    throughVersion: 1,
    logTimeMs: 0,
    aheadMs: 0,
    follows: false,
  });
  const reader = new ByteReader(copy.take()!.bytes);
  const readKeyLength = (): number => {
    const [, key] = [
      reader.varint(),
      reader.bytes(),
      reader.bytes(),
      reader.varint(),
      reader.varint(),
    ] as const;
    return key.length;
  };
  expect(new Set([readKeyLength(), readKeyLength()])).toEqual(new Set([140_000, 9000]));
});

const ELEMENTS = toElementsBucketId(0);

test.each([
  ['a spread key', { id: 0 }, 0],
  ['a key that lives together', { id: 0, slot: 7 }, 0],
  ['an element', { id: ELEMENTS }, 0],
  ['a clustered element', { id: ELEMENTS }, CLUSTERED_ID],
])('%s is not taken for truncated, whether it is sound or damaged', (_kind, bucket, fill) => {
  for (const keyBytes of [1900, 1901, 65_536]) {
    const key = Buffer.alloc(keyBytes, fill);
    const keyHash = getKeyMapping(bucket).computeKeyHash(key);
    const bytes = encodeRecord({ keyHash, key, value: VALUE, version: 1, expiresAtMs: 0 }, VALUE);
    bytes[bytes.length - 1]! ^= 1;
    expect(() => decodeRecord(formatTableName(bucket), diskKey(keyHash, key), bytes)).toThrow(RecordDamaged);
    expect(isTruncatedKey(bucket.id, keyHash, key)).toBe(false);
    for (let at = 0; at < 6; at++) {
      const damaged = diskKey(keyHash, key);
      damaged[at]! ^= 0x55;
      expect(isTruncatedKey(bucket.id, decodeKeyHash(damaged), key)).toBe(false);
    }
  }
});

test('an element that Quoin 0.4 has restored with padding is intact, unless the disk has changed its key', () => {
  const key = Buffer.alloc(2500, 1);
  const padded = Buffer.concat([key], key.length + KEY_LENGTH_END);
  const keyHash = getKeyMapping({ id: ELEMENTS }).computeKeyHash(padded);
  const checksum = recordChecksum(padded, VALUE);
  // The engine has taken the beginning of the padding for the value.
  const bytes = encodeRecord(
    { keyHash, key, value: VALUE, version: 1, expiresAtMs: 0, checksum },
    Buffer.alloc(VALUE.length),
  );
  expect(decodeRecord(String(ELEMENTS), diskKey(keyHash, key), bytes).isTruncated).toBe(true);
  bytes[2000]! ^= 1;
  expect(() => decodeRecord(String(ELEMENTS), diskKey(keyHash, key), bytes)).toThrow(RecordDamaged);
});
