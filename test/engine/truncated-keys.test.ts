/** Records whose keys an earlier version truncated are readable, and real damage is still found. */
import { expect, test } from 'vitest';
import { ByteReader } from '../../src/base/encoding/bytes.js';
import { computeKeyHash, computeSlot } from '../../src/base/slots.js';
import { recordChecksum } from '../../src/engine/checksum.js';
import {
  decodeKeyAndSummary,
  decodeRecord,
  diskKey,
  encodeRecord,
  getMaxLeadingBytes,
} from '../../src/engine/disk/record-codec.js';
import { KEY_LENGTH_END } from '../../src/engine/legacy/truncated-keys.js';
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

test('a truncated key is no damage, unless the disk has changed it too', () => {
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
