import { expect, test } from 'vitest';
import { computeKeyHash } from '../../src/base/slots.js';
import {
  decodeKeyAndSummary,
  decodeRecord,
  diskKey,
  encodeRecord,
} from '../../src/engine/disk/record-codec.js';

const VALUE = Buffer.from('value');

test.each([
  ['a short record', 'k', 7, 0, '02'],
  ['one that expires', 'k', 7, 1_234_567_890_123, '22'],
  ['one of an eventual bucket', 'k', 2 ** 52, 5, '32'],
  ['one with a long key', 'k'.repeat(2000), 2 ** 52, 5, '72'],
])('%s is read as it was written', (_name, text, version, expiresAtMs, flags) => {
  const key = Buffer.from(text);
  const keyHash = computeKeyHash(key);
  const bytes = encodeRecord({ keyHash, key, value: VALUE, version, expiresAtMs }, VALUE);
  expect(bytes.toString('hex', 0, 1)).toBe(flags);
  const stored = decodeRecord('t', diskKey(keyHash, key), bytes);
  expect(stored).toEqual({ key, record: { value: VALUE, version, expiresAtMs } });
  const { summary } = decodeKeyAndSummary('t', diskKey(keyHash, key), bytes);
  expect(summary).toMatchObject({ version, expiresAtMs, dataBytes: key.length + VALUE.length });
  // The record can still be identified after any single-byte change.
  for (let at = 0; at < 50; at++) {
    const changed = Buffer.from(bytes);
    changed[at % bytes.length]! ^= 1 + ((at * 37) % 255);
    expect(() => decodeRecord('t', diskKey(keyHash, key), changed)).toThrow(
      expect.objectContaining({ code: 'VALUE_DAMAGED', key, version }),
    );
  }
});

test('records keep the format that is described, and those of earlier versions can be read', () => {
  const key = Buffer.from('colour');
  const storedKey = diskKey(computeKeyHash(key), key);
  const value = Buffer.from('blue');
  const record = { value, version: 4097, expiresAtMs: 0 };
  const now = encodeRecord({ keyHash: computeKeyHash(key), key, ...record }, value);
  expect(now.toString('hex')).toBe('02fd2ab5c77dd4b34f011000000000626c7565');
  const earlier = Buffer.from('01fd2ab5c77dd4b34f01100000000000000000000000000000000000626c7565', 'hex');
  expect(decodeRecord('t', storedKey, earlier)).toEqual({ key, record });
});

test('a scan of summaries never yields a long key that damage has changed', () => {
  const key = Buffer.alloc(3000, 'k');
  const decodeWithDamage = (offset: number): Buffer => {
    const bytes = encodeRecord({ keyHash: 4, key, value: VALUE, version: 1, expiresAtMs: 0 }, VALUE);
    bytes[bytes.length - VALUE.length - key.length + offset]! ^= 1;
    return decodeKeyAndSummary('t', diskKey(4, key), bytes).key;
  };
  expect(decodeWithDamage(5)).toEqual(key);
  expect(() => decodeWithDamage(2999)).toThrow('checksum of its key');
});
