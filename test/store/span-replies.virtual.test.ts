/** A reply that refers to stored bytes equals a plain one, for clients, peers and scripts. */
import { describe, expect, test, vi } from 'vitest';
import { formatReply } from '../../src/api/http/reply-text.js';
import { ReplyWriter } from '../../src/api/resp/wire/writer.js';
import { ByteSpan } from '../../src/base/encoding/byte-span.js';
import { SpanCopier } from '../../src/base/encoding/span-copier.js';
import { detachReply, SpanReply, unpackReply } from '../../src/keyspace/packed-replies.js';
import {
  DoubleReply,
  hasPairs,
  PackedReply,
  type Reply,
  type ReplyMember,
  type ReplyShape,
} from '../../src/keyspace/reply.js';
import {
  MAX_SPAN_VALUES,
  MIN_SPAN_VALUES,
  ReplyBuilder,
  type ReplyDestination,
} from '../../src/keyspace/reply-builder.js';
import { encodeReply } from '../../src/keyspace/reply-codec.js';
import { estimateReplyBytes } from '../../src/keyspace/reply-size.js';
import { LuaTable } from '../../src/lua/table.js';
import type { LuaValue } from '../../src/lua/values.js';
import { ReplyConverter } from '../../src/store/scripts/script-replies.js';
import { MAX_SHARED_BYTES, SpanDecoder } from '../../src/store/scripts/span-decoder.js';

const BLOCKS = [3, 5, 7].map((step) => Buffer.from(Array.from({ length: 2000 }, (_, n) => (n * step) % 256)));
const CLIENT = { repliesToClient: true };
const PROTOCOLS = [2, 3] as const;

const createSpan = (n: number): ByteSpan => new ByteSpan(BLOCKS[(n >> 2) % 3]!, n, n + (n % 140));

function build(destination: ReplyDestination, shape: ReplyShape, count: number): Reply {
  const toMember = (n: number): ReplyMember =>
    hasPairs(shape) ? [createSpan(n), [createSpan(n + 9), new DoubleReply(n / 2), null]] : createSpan(n);
  return new ReplyBuilder(destination, shape).build(Array.from({ length: count }).keys(), toMember);
}

function listEntries(value: LuaValue): unknown {
  if (!(value instanceof LuaTable)) return value;
  const entries = [];
  for (let pair = value.next(undefined); pair; pair = value.next(pair[0]))
    entries.push(pair.map(listEntries));
  return entries;
}

test('only a reply of medium length keeps its spans', () => {
  const valueCounts = [MIN_SPAN_VALUES - 1, MIN_SPAN_VALUES, MAX_SPAN_VALUES, MAX_SPAN_VALUES + 1];
  const forms = valueCounts.map((count) => build(CLIENT, 'array', count - 1)?.constructor);
  expect(forms).toEqual([Array, SpanReply, SpanReply, PackedReply]);
});

test('a remembered reply does not keep its blocks alive', () => {
  expect(detachReply(build(CLIENT, 'array', 100))?.constructor).toBe(PackedReply);
});

describe.each(['array', 'set', 'map', 'nestedMap', 'pairs'] as const)('a %s', (shape) => {
  test.each([0, 5, 40, 150, 1000, 1100])('of %i members is the same in every form', (count) => {
    const [plain, reply] = [build({}, shape, count), build(CLIENT, shape, count)];
    const writer = new ReplyWriter();
    for (const protocol of PROTOCOLS) {
      writer.write(plain, protocol);
      const expected = writer.take();
      writer.write(reply, protocol);
      expect(writer.take().equals(expected)).toBe(true);
    }
    expect(estimateReplyBytes(reply)).toBe(estimateReplyBytes(plain));
    expect(formatReply(reply)).toBe(formatReply(plain));
    for (const form of [reply, unpackReply(reply), detachReply(reply)])
      expect(encodeReply(form).equals(encodeReply(plain))).toBe(true);
  });

  test.each(PROTOCOLS)('gives a script of RESP%i the same values at the same cost', (protocol) => {
    const [plain, spans] = [{}, { repliesToScript: true }].map((destination) => {
      const costs: number[] = [];
      const converter = new ReplyConverter(1, (bytes) => costs.push(bytes));
      return [listEntries(converter.toLuaValue(build(destination, shape, 1100), protocol)), costs];
    });
    expect(spans).toEqual(plain);
  });
});

test('a copy of any size and alignment changes only its own bytes', () => {
  const target = Buffer.alloc(200).subarray(3);
  const copier = new SpanCopier(target);
  for (let n = 0; n < 600; n++) {
    const { bytes, start, end } = createSpan(n);
    const expected = Buffer.from(target);
    bytes.copy(expected, n % 7, start, end);
    copier.copy(bytes, start, end, n % 7);
    expect(target.equals(expected)).toBe(true);
  }
});

test('a script decodes a block once, until its strings could keep too much alive', () => {
  const decoder = new SpanDecoder();
  const callCounts = ['a', 'b', 'c'].map((letter) => {
    const block = Buffer.alloc(MAX_SHARED_BYTES / 2, letter);
    const decode = vi.spyOn(block, 'toString');
    for (let n = 0; n < 10; n++) expect(decoder.decode(new ByteSpan(block, n, 2 * n))).toBe(letter.repeat(n));
    return decode.mock.calls.length;
  });
  expect(callCounts).toEqual([1, 1, 10]);
});
