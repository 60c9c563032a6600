/** Encoding of calls and responses: they round-trip, and bad packets are rejected. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { DecodeError } from '../../src/base/encoding/bytes.js';
import {
  CALL_COMMANDS,
  type CallResult,
  CallWriter,
  type EmbeddedCall,
  listTransferables,
  type Packet,
  ResponseWriter,
  readCalls,
  readResponses,
  type WorkerFailure,
} from '../../src/embed/packet.js';

/** Returns the packet as another thread receives it. */
const transferred = (packet: Packet): Packet =>
  structuredClone(packet, { transfer: listTransferables(packet) });

function packetOf(calls: readonly EmbeddedCall[]): Packet {
  const writer = new CallWriter();
  for (const call of calls) writer.add(call);
  return transferred(writer.take());
}

function callsOf(packet: Packet): EmbeddedCall[] {
  const calls: EmbeddedCall[] = [];
  readCalls(packet, (call) => calls.push(call));
  return calls;
}

type Outcome = readonly [id: number, CallResult | WorkerFailure];

function outcomesOf(packet: Packet): Outcome[] {
  const outcomes: Outcome[] = [];
  readResponses(packet, {
    value: (id, value) => outcomes.push([id, value]),
    error: (id, failure) => outcomes.push([id, failure]),
  });
  return outcomes;
}

/** Bytes as text, which is compared a thousand times faster. */
function legible(value: unknown): unknown {
  if (Buffer.isBuffer(value)) return `bytes ${value.toString('latin1')}`;
  return Array.isArray(value) ? value.map(legible) : value;
}

const legibleCalls = (calls: readonly EmbeddedCall[]): unknown[] =>
  calls.map((call) => ({ ...call, args: legible(call.args) }));

// Some values exceed the size at which bytes are transferred in a buffer of their own.
const bytes = fc.oneof(
  { weight: 9, arbitrary: fc.uint8Array({ maxLength: 50 }).map((array) => Buffer.from(array)) },
  { weight: 1, arbitrary: fc.integer({ min: 32_767, max: 32_769 }).map((size) => Buffer.alloc(size, 'ab')) },
);
const call: fc.Arbitrary<EmbeddedCall> = fc.record({
  id: fc.nat(),
  bucket: fc.string(),
  command: fc.constantFrom(...CALL_COMMANDS),
  args: fc.array(bytes, { maxLength: 4 }),
  quorum: fc.option(
    fc
      .tuple(fc.integer({ min: 1, max: 300 }), fc.constantFrom('r', 'w', 'both'))
      .map(([replicas, which]) => ({
        r: which === 'w' ? undefined : replicas,
        w: which === 'r' ? undefined : replicas + 1,
      })),
    { nil: undefined },
  ),
});
const answered = fc.letrec<{ value: CallResult }>((tie) => ({
  value: fc.oneof(
    { depthSize: 'small' },
    fc.constant(null),
    fc.maxSafeInteger(),
    bytes,
    fc.array(tie('value'), { maxLength: 4 }),
  ),
})).value;

describe('packets of calls', () => {
  test('round-trip unchanged', async () => {
    await fc.assert(
      fc.property(fc.array(call, { maxLength: 8 }), (calls) => {
        expect(legibleCalls(callsOf(packetOf(calls)))).toEqual(legibleCalls(calls));
      }),
      { seed: 3 },
    );
  });

  test('copy the arguments at the time of the call', () => {
    const key = Buffer.from('key');
    const value = Buffer.alloc(100_000, 1);
    const writer = new CallWriter();
    writer.add({ id: 1, bucket: 'b', command: 'quoin.put', args: [key, value] });
    key.fill(0);
    value.fill(0);
    const [arrived] = callsOf(transferred(writer.take()));
    expect(arrived?.args[0]?.toString()).toBe('key');
    expect(arrived?.args[1]?.equals(Buffer.alloc(100_000, 1))).toBe(true);
  });

  test('do not detach the buffers of the caller, and copy only the bytes of a subarray', () => {
    const segment = Buffer.alloc(1_000_000, 7);
    const writer = new CallWriter();
    writer.add({ id: 1, bucket: 'b', command: 'quoin.put', args: [segment.subarray(0, 10)] });
    writer.add({ id: 2, bucket: 'b', command: 'quoin.put', args: [segment.subarray(0, 50_000)] });
    const packet = writer.take();
    const held = listTransferables(packet).reduce((sum, buffer) => sum + buffer.byteLength, 0);
    expect(held).toBeLessThan(51_000);
    transferred(packet);
    expect(segment.length).toBe(1_000_000);
    expect(writer.empty).toBe(true);
  });
});

describe('packets of responses', () => {
  test('round-trip unchanged', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(fc.nat(), answered), { maxLength: 8 }), (values) => {
        const writer = new ResponseWriter();
        for (const [id, value] of values) writer.value(id, value);
        expect(legible(outcomesOf(transferred(writer.take())))).toEqual(legible(values));
      }),
      { seed: 5 },
    );
  });

  test('carry errors with their code', () => {
    const writer = new ResponseWriter();
    writer.value(1, null);
    writer.error(2, { code: 'CROSS_SLOT', message: 'zwei Sch\u00f6ße' });
    expect(outcomesOf(transferred(writer.take()))).toEqual([
      [1, null],
      [2, { code: 'CROSS_SLOT', message: 'zwei Sch\u00f6ße' }],
    ]);
  });

  test('yield small values that do not retain the buffer of the packet', () => {
    const writer = new ResponseWriter();
    for (let id = 0; id < 1000; id++) writer.value(id, Buffer.alloc(1000, id));
    const packet = transferred(writer.take());
    const [[, value] = []] = outcomesOf(packet);
    expect(Buffer.isBuffer(value) && value.buffer).not.toBe(packet.frame.buffer);
  });
});

describe('a corrupt packet', () => {
  const calls: EmbeddedCall[] = [
    { id: 300, bucket: 'default', command: 'quoin.get', args: [Buffer.from('key')] },
    { id: 301, bucket: 'default', command: 'quoin.put', args: [Buffer.from('k'), Buffer.alloc(40_000)] },
  ];

  test('is rejected if it is truncated anywhere within a call', () => {
    const { frame, attachments } = packetOf(calls);
    const whole = new Set([0, frame.length]);
    let refused = 0;
    for (let length = 0; length <= frame.length; length++) {
      try {
        const found = callsOf({ frame: frame.slice(0, length), attachments });
        expect(found.length).toBeLessThan(whole.has(length) ? 3 : 2);
      } catch (error) {
        expect(error).toBeInstanceOf(DecodeError);
        refused++;
      }
    }
    expect(refused).toBe(frame.length - 2);
  });

  test('is rejected if an attachment is missing or has the wrong size', () => {
    const { frame, attachments } = packetOf(calls);
    expect(() => callsOf({ frame, attachments: [] })).toThrow(DecodeError);
    expect(() => callsOf({ frame, attachments: [new Uint8Array(7)] })).toThrow(DecodeError);
    expect(callsOf({ frame, attachments })).toHaveLength(2);
  });

  test('throws nothing but DecodeError after any byte is changed', async () => {
    await fc.assert(
      fc.property(fc.array(call, { minLength: 1, maxLength: 3 }), fc.nat(), fc.nat(255), (some, at, byte) => {
        const packet = packetOf(some);
        packet.frame[at % packet.frame.length] = byte;
        for (const read of [callsOf, outcomesOf]) {
          try {
            read(packet);
          } catch (error) {
            expect(error).toBeInstanceOf(DecodeError);
          }
        }
      }),
      { seed: 9, numRuns: 500 },
    );
  });
});
