/** Codecs built from field tables: values round-trip, and malformed input is rejected. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { ByteReader, DecodeError } from '../../src/base/encoding/bytes.js';
import {
  always,
  buffer,
  type Codec,
  checked,
  decode,
  encode,
  f64,
  flag,
  listOf,
  mapped,
  optional,
  pair,
  record,
  restOf,
  text,
  u8,
  u16,
  u32,
  variants,
  varint,
} from '../../src/base/encoding/codec.js';

/** A table, and a value that it describes. */
interface Described {
  readonly codec: Codec<unknown>;
  readonly value: unknown;
}

function described<Value>(codec: Codec<Value>, values: fc.Arbitrary<Value>): fc.Arbitrary<Described> {
  return values.map((value) => ({ codec: codec as Codec<unknown>, value }));
}

const anySimple = fc.oneof(
  described(u8, fc.nat(0xff)),
  described(u16, fc.nat(0xffff)),
  described(u32, fc.integer({ min: 0, max: 0xffffffff })),
  described(f64, fc.double()),
  described(varint, fc.maxSafeNat()),
  described(text, fc.string({ unit: 'grapheme', maxLength: 20 })),
  described(
    buffer,
    fc.uint8Array({ maxLength: 40 }).map((bytes) => Buffer.from(bytes)),
  ),
  described(flag, fc.boolean()),
);

const { any: anyDescribed } = fc.letrec<{ any: Described }>((tie) => ({
  any: fc.oneof(
    { maxDepth: 3, withCrossShrink: true },
    anySimple,
    fc.tuple(tie('any'), fc.boolean()).map(([{ codec, value }, isThere]) => ({
      codec: optional(codec),
      value: isThere ? value : undefined,
    })),
    fc.tuple(tie('any'), fc.nat(4)).map(([{ codec, value }, count]) => ({
      codec: listOf(codec) as Codec<unknown>,
      value: new Array<unknown>(count).fill(value),
    })),
    fc.array(tie('any'), { minLength: 1, maxLength: 6 }).map((fields) => ({
      codec: record<Record<string, unknown>>(
        Object.fromEntries(fields.map(({ codec }, index) => [`field${index}`, codec])),
      ) as Codec<unknown>,
      value: Object.fromEntries(fields.map(({ value }, index) => [`field${index}`, value])),
    })),
  ),
}));

interface Circle {
  readonly kind: 'circle';
  readonly radius: number;
}
interface Polygon {
  readonly kind: 'polygon';
  readonly corners: readonly { readonly x: number; readonly y: number }[];
  readonly name?: string | undefined;
}
type Shape = Circle | Polygon;

const shape: Codec<Shape> = variants('kind', {
  circle: [1, { radius: varint }],
  polygon: [4, { corners: listOf(record({ x: u8, y: u8 })), name: optional(text) }],
});

describe('a table of fields', () => {
  test('reads every message as it was written', async () => {
    await fc.assert(
      fc.property(anyDescribed, ({ codec, value }) => {
        const bytes = encode(codec, value);
        expect(decode(codec, bytes)).toEqual(value);
        expect(bytes.length).toBeGreaterThanOrEqual(codec.minBytes);
      }),
      { seed: 1, numRuns: 1000 },
    );
  });

  test('refuses a message that is cut short, wherever it is cut, and one with bytes left over', async () => {
    await fc.assert(
      fc.property(anyDescribed, ({ codec, value }) => {
        const bytes = encode(codec, value);
        for (let length = 0; length < bytes.length; length++)
          expect(() => decode(codec, bytes.subarray(0, length))).toThrow(DecodeError);
        expect(() => decode(codec, Buffer.concat([bytes, Buffer.of(0)]))).toThrow(DecodeError);
      }),
      { seed: 2, numRuns: 300 },
    );
  });

  test('takes changed bytes as another message of the same table, or refuses them', async () => {
    await fc.assert(
      fc.property(anyDescribed, fc.nat(), fc.nat(255), ({ codec, value }, position, byte) => {
        const bytes = encode(codec, value);
        bytes[position % bytes.length] = byte;
        let changed: unknown;
        try {
          changed = decode(codec, bytes);
        } catch (error) {
          expect(error).toBeInstanceOf(DecodeError);
          return;
        }
        expect(decode(codec, encode(codec, changed))).toEqual(changed);
      }),
      { seed: 3, numRuns: 2000 },
    );
  });

  test('refuses a forged count before it reads a single item', () => {
    let reads = 0;
    const item: Codec<number> = {
      ...u16,
      read(reader) {
        reads++;
        return u16.read(reader);
      },
    };
    const five = Buffer.of(5, 0, 0, 0, 0, 0, 0, 0, 0, 0);
    expect(() => decode(listOf(item), five)).toThrow(DecodeError);
    expect(() => decode(listOf(item), encode(varint, Number.MAX_SAFE_INTEGER))).toThrow(DecodeError);
    expect(reads).toBe(0);
    expect(decode(listOf(item), Buffer.concat([five, Buffer.of(0)]))).toEqual([0, 0, 0, 0, 0]);
  });

  test('refuses to describe a list whose items take no bytes', () => {
    for (const list of [listOf, restOf])
      expect(() => list(always(1))).toThrow('the items of a list take no bytes');
  });
});

describe('variants', () => {
  test('are told apart by their numbers', () => {
    const polygon: Shape = { kind: 'polygon', corners: [{ x: 1, y: 2 }], name: undefined };
    expect([...encode(shape, { kind: 'circle', radius: 7 })]).toEqual([1, 7]);
    expect([...encode(shape, polygon)]).toEqual([4, 1, 1, 2, 0]);
    expect(decode(shape, Buffer.of(1, 7))).toEqual({ kind: 'circle', radius: 7 });
    expect(decode(shape, Buffer.of(4, 1, 1, 2, 0))).toEqual(polygon);
  });

  test('of unknown numbers are refused', () => {
    for (const number of [0, 2, 3, 5, 255])
      expect(() => decode(shape, Buffer.of(number, 7))).toThrow(DecodeError);
  });

  test('cannot share a number', () => {
    expect(() =>
      variants<Shape, 'kind'>('kind', {
        circle: [1, { radius: varint }],
        polygon: [1, { corners: listOf(record({ x: u8, y: u8 })), name: optional(text) }],
      }),
    ).toThrow('number 1 stands for two variants');
  });
});

describe('fields at the end of a message', () => {
  const message: Codec<{ readonly id: number; readonly spans: readonly (readonly [number, number])[] }> =
    record({ id: varint, spans: restOf(pair(varint, u16)) });

  test('go on to its last byte', () => {
    const value = { id: 7, spans: [[1, 2] as const, [300, 4] as const] };
    const bytes = encode(message, value);
    expect([...bytes]).toEqual([7, 1, 2, 0, 0xac, 2, 4, 0]);
    expect(decode(message, bytes)).toEqual(value);
    expect(decode(message, Buffer.of(7))).toEqual({ id: 7, spans: [] });
  });

  test('are refused when the last item is cut short', () => {
    for (const length of [2, 3, 5, 6, 7])
      expect(() => decode(message, Buffer.of(7, 1, 2, 0, 0xac, 2, 4, 0).subarray(0, length))).toThrow(
        DecodeError,
      );
  });
});

describe('fields with rules of their own', () => {
  test('refuse values that no writer gives', () => {
    const even = checked(varint, (value) => value % 2 === 0, 'the number is odd');
    expect(decode(even, Buffer.of(4))).toBe(4);
    expect(() => decode(even, Buffer.of(5))).toThrow('the number is odd');
    expect(() => decode(flag, Buffer.of(2))).toThrow(DecodeError);
  });

  test('are converted by `mapped`, and take no bytes with `always`', () => {
    const seconds: Codec<{ readonly timeMs: number; readonly unit: string }> = record({
      timeMs: mapped(
        varint,
        (ms: number) => ms / 1000,
        (sent) => sent * 1000,
      ),
      unit: always('ms'),
    });
    expect([...encode(seconds, { timeMs: 3000, unit: 'ms' })]).toEqual([3]);
    expect(decode(seconds, Buffer.of(3))).toEqual({ timeMs: 3000, unit: 'ms' });
  });

  test('can be read from the middle of other bytes', () => {
    const reader = new ByteReader(Buffer.of(9, 1, 7, 9));
    reader.skip(1);
    expect(shape.read(reader)).toEqual({ kind: 'circle', radius: 7 });
    expect(reader.remainingBytes).toBe(1);
  });
});
