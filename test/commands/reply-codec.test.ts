import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { ByteWriter, DecodeError } from '../../src/base/encoding/bytes.js';
import {
  DoubleReply,
  ErrorReply,
  MapReply,
  NULL_ARRAY,
  OK,
  type Reply,
  SetReply,
  SimpleString,
  VerbatimReply,
} from '../../src/keyspace/reply.js';
import { decodeReply, encodeInParts, encodeReply } from '../../src/keyspace/reply-codec.js';
import { LONG_STRING_BYTES } from '../../src/keyspace/reply-parts.js';

const { reply: anyReply } = fc.letrec<{ reply: Reply; leaf: Reply }>((tie) => ({
  leaf: fc.oneof(
    fc.constant(null),
    fc.constant(OK),
    fc.constant(NULL_ARRAY),
    fc.boolean(),
    fc.maxSafeInteger().map((value) => (Object.is(value, -0) ? 0 : value)),
    fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n),
    fc.uint8Array({ maxLength: 40 }).map((bytes) => Buffer.from(bytes)),
    fc.string().map((text) => new SimpleString(`+${text}`)),
    fc.string().map((text) => ErrorReply.of('WRONG_TYPE', text)),
    fc.double({ noNaN: true }).map((value) => new DoubleReply(value)),
    fc.string().map((text) => new VerbatimReply(text)),
  ),
  reply: fc.oneof(
    { depthSize: 'small' },
    tie('leaf'),
    fc.array(tie('reply'), { maxLength: 4 }),
    fc.array(tie('reply'), { maxLength: 4 }).map((members) => new SetReply(members)),
    fc.array(fc.tuple(tie('reply'), tie('reply')), { maxLength: 3 }).map((entries) => new MapReply(entries)),
  ),
}));

describe('the reply codec', () => {
  test('round-trips every kind of reply', async () => {
    await fc.assert(
      fc.property(anyReply, (reply) => {
        expect(decodeReply(encodeReply(reply))).toEqual(reply);
      }),
      { seed: 3, numRuns: 500 },
    );
  });

  test('round-trips a reply in parts, and encodes a repeated long string once', async () => {
    const long = [1, 2, 3].map((fill) => Buffer.alloc(LONG_STRING_BYTES + fill, fill));
    const member = fc.oneof(
      anyReply,
      fc.nat(2).map((at) => long[at]!),
      // A different string at the same memory address.
      fc.nat(2).map((at) => long[at]!.subarray(0, LONG_STRING_BYTES)),
    );
    await fc.assert(
      fc.property(fc.array(member, { maxLength: 12 }), fc.boolean(), (reply, mayRepeat) => {
        const parts = encodeInParts(new ByteWriter(16), reply, Number.MAX_SAFE_INTEGER, mayRepeat)!;
        expect(decodeReply(Buffer.concat(parts))).toEqual(reply);
      }),
      { seed: 6, numRuns: 300 },
    );
    const parts = encodeInParts(new ByteWriter(16), new Array<Reply>(5000).fill(long[0]!), 20_000, true)!;
    expect(Buffer.concat(parts).length).toBeLessThan(20_000);
    expect(
      encodeInParts(new ByteWriter(16), [long[0]!, long[1]!], 2 * LONG_STRING_BYTES, true),
    ).toBeUndefined();
    expect(encodeInParts(new ByteWriter(16), new Array<Reply>(5000).fill(7), 8000, true)).toBeUndefined();
  });

  test('refuses a reference to a string that did not come', () => {
    expect(() => decodeReply(Buffer.from([16, 0]))).toThrow(DecodeError);
  });

  test('decodes OK and NULL_ARRAY to the same objects', () => {
    expect(decodeReply(encodeReply(OK))).toBe(OK);
    expect(decodeReply(encodeReply(NULL_ARRAY))).toBe(NULL_ARRAY);
  });

  test('refuses every cut of every reply', async () => {
    await fc.assert(
      fc.property(anyReply, (reply) => {
        const bytes = encodeReply(reply);
        for (let length = 0; length < bytes.length; length++)
          expect(() => decodeReply(bytes.subarray(0, length))).toThrow(DecodeError);
      }),
      { seed: 4 },
    );
  });

  test('answers mutated bytes with another reply or a decode error, never anything else', async () => {
    await fc.assert(
      fc.property(anyReply, fc.nat(), fc.integer({ min: 0, max: 255 }), (reply, position, value) => {
        const bytes = encodeReply(reply);
        bytes[position % bytes.length] = value;
        try {
          decodeReply(bytes);
        } catch (error) {
          expect(error).toBeInstanceOf(DecodeError);
        }
      }),
      { seed: 5, numRuns: 1000 },
    );
  });

  test('reads an error code of a newer version as a defect with its text', () => {
    const bytes = encodeReply(new ErrorReply('WRONG_TYPE', 'ERR something new'));
    bytes.write('WRONG_TYPO', 2, 'latin1');
    expect(decodeReply(bytes)).toEqual(new ErrorReply('INTERNAL', 'ERR something new'));
  });

  test('refuses a reply nested without end', () => {
    const deep = Buffer.from(Array.from({ length: 5000 }, (_, i) => (i % 2 === 0 ? 15 : 1)));
    expect(() => decodeReply(deep)).toThrow(DecodeError);
  });

  test('keeps its wire format', () => {
    const reply = [OK, 300, -1, null, Buffer.from('ab'), -(2n ** 63n), new ErrorReply('WRONG_TYPE', 'E')];
    expect(encodeReply(reply).toString('hex')).toBe(
      '0f0703' +
        '01ac02' +
        '0201' +
        '00' +
        '05026162' +
        '040000000000000080' +
        '090a57524f4e475f545950450145',
    );
  });
});
