/** Buckets whose keys live together, in one group's state machine. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { ByteReader } from '../../src/base/encoding/bytes.js';
import { computeSlot } from '../../src/base/slots.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import { NullArray } from '../../src/keyspace/reply.js';
import {
  bucketOf,
  bytes,
  command,
  copySlot,
  plain,
  TestMachine,
  type Word,
} from '../support/nodes/test-machine.js';

const SLOT = 4321;
const TOGETHER = { ...bucketOf(0), slot: SLOT };

function machineOf(): TestMachine {
  return new TestMachine({ engine: () => new MemoryEngine(), buckets: [TOGETHER, bucketOf(1)] });
}

/** The same group on a node that has got its state from this one. */
function copyOf(machine: TestMachine): TestMachine {
  const copy = new TestMachine({ engine: () => new MemoryEngine(), buckets: [] });
  copy.machine.reset();
  copy.machine.restoreMetadata(machine.machine.encodeMetadata());
  copySlot(machine.machine, copy.machine, SLOT);
  copy.machine.transfers.installSlotHistory(SLOT, machine.machine.transfers.slotHistoryEncoder()(SLOT));
  copy.index = machine.index;
  copy.nowMs = machine.nowMs;
  copy.sequence = machine.sequence;
  return copy;
}

/** Returns whether a transaction passes that requires this key to have been absent since `absentSince`. */
function passes(machine: TestMachine, key: Buffer, absentSince: number): boolean {
  const watched = [{ bucketId: 0, key, version: 0, absentSince }];
  return !(machine.run('quoin.exec', ...encodeTransaction(key, watched, [])) instanceof NullArray);
}

describe('keys that live together', () => {
  test('are read and written by one command or transaction, whatever their names', () => {
    const machine = machineOf();
    expect(machine.run('MSETNX', 'a', '1', 'b', '2', 'c', '3')).toBe(1);
    const commands = (
      [
        ['incr', 'a'],
        ['rename', 'b', 'd'],
        ['mget', 'a', 'b', 'c', 'd'],
      ] as const
    ).map(([name, ...words]) => ({ bucketId: 0, definition: command(name), args: words.map(bytes) }));
    const reply = machine.run('quoin.exec', ...encodeTransaction(bytes('a'), [], commands));
    expect(plain(reply)).toEqual([2, '+OK', ['2', null, '3', '2']]);
    expect(machine.machine.buckets.get(0)?.slot).toBe(SLOT);
    expect(Object.keys(machine.digests())).toEqual([String(SLOT)]);
  });

  test('share nothing with a bucket whose keys are spread, not even in their slot', () => {
    const machine = machineOf();
    const name = Array.from({ length: 100_000 }, (_, i) => `k${i}`).find(
      (key) => computeSlot(bytes(key)) === SLOT,
    )!;
    machine.run('SET', name, 'together');
    machine.bucketId = 1;
    machine.run('SET', name, 'spread');
    expect(machine.run('DBSIZE')).toBe(1);
    expect(machine.run('FLUSHDB')).toMatchObject({ text: 'OK' });
    machine.bucketId = 0;
    expect(plain(machine.run('GET', name))).toBe('together');
  });

  test('are found again by a replica that gets the state, and by a scan there', () => {
    const machine = machineOf();
    const keys = Array.from({ length: 300 }, (_, i) => `key:${i}`);
    for (const key of keys) machine.run('SET', key, 'v');
    const copy = copyOf(machine);
    expect(copy.digests()).toEqual(machine.digests());
    const found: unknown[] = [];
    let cursor: Word = 0;
    do {
      const [next, page] = plain(copy.run('SCAN', cursor, 'COUNT', 50)) as [string, string[]];
      found.push(...page);
      cursor = next;
    } while (cursor !== '0');
    expect(found.sort()).toEqual(keys.sort());
  });
});

describe('a transaction over a key that was absent', () => {
  test('passes when other keys of the bucket have come and gone, and fails when this one has', () => {
    const machine = machineOf();
    const keys = Array.from({ length: 40 }, (_, i) => bytes(`key:${i}`));
    const position = -(machine.run('quoin.watch', keys[0]!) as number);
    for (const key of keys.slice(1)) {
      machine.run('SET', key, 'v');
      machine.run('DEL', key);
    }
    for (const one of [machine, copyOf(machine)]) {
      expect(passes(one, keys[0]!, position)).toBe(true);
      expect(passes(one, keys[1]!, position)).toBe(false);
    }
    machine.run('SET', keys[0]!, 'v');
    machine.run('FLUSHDB');
    for (const one of [machine, copyOf(machine)]) expect(passes(one, keys[0]!, position)).toBe(false);
  });
});

/** The records of a copy's blocks, by key. */
function valuesIn(blocks: readonly Buffer[]): Map<string, string> {
  const values = new Map<string, string>();
  for (const block of blocks) {
    const reader = new ByteReader(block);
    while (reader.remainingBytes > 0) {
      reader.varint();
      const [key, value] = [reader.bytes().toString(), reader.bytes().toString().trimEnd()];
      reader.varint();
      reader.varint();
      expect(values.has(key), `${key} is there once`).toBe(false);
      values.set(key, value);
    }
  }
  return values;
}

test('a large slot is copied in parts as of one moment, while it is written to', async () => {
  await fc.assert(
    fc.property(fc.string({ minLength: 4 }), (seed) => {
      const machine = machineOf();
      const random = new SeededRandom(seed);
      const write = (name: string, value: string): void => {
        machine.run('SET', name, value.padEnd(8000));
      };
      const expected = new Map(Array.from({ length: 300 }, (_, i) => [`key:${i}`, String(i)]));
      for (const [name, value] of expected) write(name, value);
      const copy = machine.machine.beginCopy(new Set([0, 1]), 0, false);
      const blocks: Buffer[] = [];
      for (let block = copy.take(); block !== undefined; block = copy.take()) {
        blocks.push(block.bytes);
        // One block is ready at a time, besides what the writes have replaced.
        for (let i = 0; i < 10; i++) {
          const name = `key:${random.integer(400)}`;
          if (random.chance(0.5)) write(name, 'later');
          else machine.run('DEL', name);
        }
      }
      expect(copy.failure).toBe(undefined);
      expect(blocks.length).toBeGreaterThan(5);
      expect(valuesIn(blocks)).toEqual(expected);
    }),
    { numRuns: 3 },
  );
});
