import { expect, test } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { identifyCorruptedRecord } from '../../src/wal/changed-byte.js';
import { checksum, ENTRY_OVERHEAD_BYTES, RecordKind, writeU64 } from '../../src/wal/format.js';

const LEAD = 5;

function recordOf(group: number, index: number, payload: Buffer): Buffer {
  const bytes = Buffer.alloc(LEAD + ENTRY_OVERHEAD_BYTES + payload.length + 3);
  const end = bytes.length - 3;
  bytes.writeUInt32LE(end - LEAD - 8, LEAD);
  bytes.writeUInt32LE(group, LEAD + 8);
  bytes[LEAD + 12] = RecordKind.entry;
  writeU64(bytes, LEAD + 13, index);
  writeU64(bytes, LEAD + 21, 7);
  payload.copy(bytes, LEAD + ENTRY_OVERHEAD_BYTES);
  bytes.writeUInt32LE(checksum(bytes, LEAD + 8, end), LEAD + 4);
  return bytes;
}

test('a record is known whichever of its bytes has changed, and however', () => {
  const random = new SeededRandom('changed byte');
  for (const payloadBytes of [0, 1, 40, 300]) {
    const payload = Buffer.from(Array.from({ length: payloadBytes }, () => random.integer(256)));
    const whole = recordOf(65538, 36, payload);
    const end = whole.length - 3;
    for (let at = LEAD + 4; at < end; at++) {
      const bytes = Buffer.from(whole);
      bytes[at] = bytes[at]! ^ (1 + random.integer(255));
      expect(identifyCorruptedRecord(bytes, LEAD, bytes.length)).toEqual({
        end,
        group: 65538,
        entry: { index: 36, term: 7, isUnconfirmed: false },
      });
    }
  }
});

test('a long record is known only if the changed byte is in its header', () => {
  const whole = recordOf(2, 36, Buffer.alloc(100_000, 'value'));
  for (let at = 4; at < 2 * ENTRY_OVERHEAD_BYTES; at++) {
    const bytes = Buffer.from(whole);
    bytes[LEAD + at] = bytes[LEAD + at]! ^ 0x41;
    const expected = { end: whole.length - 3, group: 2, entry: { index: 36, term: 7, isUnconfirmed: false } };
    expect(identifyCorruptedRecord(bytes, LEAD, bytes.length)).toEqual(
      at < ENTRY_OVERHEAD_BYTES ? expected : undefined,
    );
  }
});

test('a changed byte in a long payload is not taken for one in the header with the same effect', () => {
  const bytes = recordOf(2, 36, Buffer.alloc(200_000, 'value'));
  const [inHeader, inPayload] = [Buffer.from(bytes), Buffer.from(bytes)];
  const at = LEAD + 8;
  inHeader[at] = bytes[at]! ^ 248;
  inPayload[at + 145_212] = bytes[at + 145_212]! ^ 169;
  expect(checksum(inPayload, at, bytes.length)).toBe(checksum(inHeader, at, bytes.length));
  expect(identifyCorruptedRecord(inPayload, LEAD, bytes.length)).toBeUndefined();
});

test('a record with more than one changed byte is not reconstructed', () => {
  const random = new SeededRandom('changed bytes');
  const whole = recordOf(2, 36, Buffer.from('a value'));
  for (let round = 0; round < 1000; round++) {
    const bytes = Buffer.from(whole);
    const at = LEAD + 8 + random.integer(20);
    bytes[at] = bytes[at]! ^ (1 + random.integer(255));
    bytes[at + 5] = bytes[at + 5]! ^ (1 + random.integer(255));
    expect(identifyCorruptedRecord(bytes, LEAD, bytes.length)).toBeUndefined();
  }
});
