import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { DecodeError } from '../../src/base/encoding/bytes.js';
import { getKeyMapping, SPREAD } from '../../src/base/key-mapping.js';
import { computeKeyHash, keyHashToSlot } from '../../src/base/slots.js';
import { commandByName } from '../../src/commands/registry.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import { BatchBuilder } from '../../src/store/machine/batch.js';
import { KeyPrefetcher, NO_KEY_HASH } from '../../src/store/machine/key-prefetcher.js';

/** An engine that records prefetches. */
class NotingEngine extends MemoryEngine {
  readonly fetched: number[][] = [];

  override prefetch(tokens: Float64Array, from: number, to: number): void {
    this.fetched.push([...tokens.subarray(from, to)]);
  }
}

interface Written {
  readonly session: string;
  readonly bucketId: number;
  readonly args: readonly Buffer[];
}

function payloadOf(commands: readonly Written[]): Buffer {
  const builder = new BatchBuilder();
  const mset = commandByName('mset')!;
  commands.forEach(({ session, bucketId, args }, sequence) => {
    builder.add({ session, sequence, acknowledgedBelow: 0 }, bucketId, mset, args);
  });
  return builder.take(1);
}

const written = fc.record({
  session: fc.constantFrom('0123456789abcdef', 'ffffffffffffffff'),
  bucketId: fc.nat(2),
  args: fc.array(
    fc.uint8Array({ maxLength: 30 }).map((bytes) => Buffer.from(bytes)),
    { maxLength: 4 },
  ),
});

describe('the keys of an entry, read ahead', () => {
  test('yield the key hash of each command in order', async () => {
    const engine = new MemoryEngine();
    await fc.assert(
      fc.property(fc.array(written, { maxLength: 300, size: 'max' }), (commands) => {
        const ahead = new KeyPrefetcher(() => ({ engine, keyMapping: SPREAD }));
        ahead.begin(payloadOf(commands));
        for (const { args } of commands)
          expect(ahead.next()).toBe(args[0] === undefined ? NO_KEY_HASH : computeKeyHash(args[0]));
      }),
      { numRuns: 50 },
    );
  });

  test('are where the bucket says, and unknown before the bucket is open', () => {
    const engine = new MemoryEngine();
    const together = { engine, keyMapping: getKeyMapping({ slot: 77 }) };
    const ahead = new KeyPrefetcher((bucketId) => (bucketId === 1 ? together : undefined));
    const args = [Buffer.from('key')];
    ahead.begin(payloadOf([1, 2].map((bucketId) => ({ session: 'ffffffffffffffff', bucketId, args }))));
    expect(keyHashToSlot(ahead.next())).toBe(77);
    expect(ahead.next()).toBe(NO_KEY_HASH);
  });

  test('are fetched together, those of each bucket by its engine', () => {
    const engines = [new NotingEngine(), new NotingEngine()];
    const keys = Array.from({ length: 40 }, (_, i) => Buffer.from(`k${i}`));
    const commands = keys.map((key, i) => ({
      session: 'ffffffffffffffff',
      bucketId: i < 30 ? 0 : 1,
      args: [key],
    }));
    const ahead = new KeyPrefetcher((bucketId) => ({ engine: engines[bucketId]!, keyMapping: SPREAD }));
    ahead.begin(payloadOf(commands));
    expect(ahead.next()).toBe(computeKeyHash(keys[0]!));
    const tokens = keys.map((key) => computeKeyHash(key));
    expect(engines.map(({ fetched }) => fetched)).toEqual([[tokens.slice(0, 30)], [tokens.slice(30)]]);
  });

  test('throw when more are requested than the entry has commands', () => {
    const ahead = new KeyPrefetcher(() => undefined);
    ahead.begin(payloadOf([{ session: 'ffffffffffffffff', bucketId: 0, args: [] }]));
    expect(ahead.next()).toBe(NO_KEY_HASH);
    expect(() => ahead.next()).toThrow('a command has no key hash');
  });

  test('of malformed bytes are a DecodeError', () => {
    const whole = payloadOf([{ session: 'ffffffffffffffff', bucketId: 0, args: [Buffer.from('key')] }]);
    const ahead = new KeyPrefetcher(() => undefined);
    ahead.begin(whole.subarray(0, whole.length - 1));
    expect(() => ahead.next()).toThrow(DecodeError);
  });
});
