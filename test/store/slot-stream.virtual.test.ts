import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { ByteReader } from '../../src/base/encoding/bytes.js';
import { PartsWriter } from '../../src/base/encoding/parts-writer.js';
import { computeKeyHash, computeSlot } from '../../src/base/slots.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import { encodeBucket } from '../../src/keyspace/bucket-codec.js';
import { computeRangeFingerprint } from '../../src/store/slots/fingerprints.js';
import { encodeFreeze } from '../../src/store/slots/slot-entries.js';
import { computeSectionBounds, type SlotStream } from '../../src/store/slots/slot-stream.js';
import { effort } from '../support/effort.js';
import { bucketOf, bytes, recordsOf, TestMachine, type Word } from '../support/nodes/test-machine.js';

const SLOT = computeSlot(bytes('t'));
const KEYS = 12;

const anyKey = fc.nat(KEYS - 1).map((number) => `{t}${number}`);
const anyStep: fc.Arbitrary<readonly Word[]> = fc.oneof(
  { weight: 8, arbitrary: fc.tuple(fc.constant('SET'), anyKey, fc.string({ maxLength: 40 })) },
  { weight: 2, arbitrary: fc.tuple(fc.constant('APPEND'), anyKey, fc.constant('x')) },
  { weight: 3, arbitrary: fc.tuple(fc.constant('DEL'), anyKey) },
  { weight: 1, arbitrary: fc.constant(['FLUSHDB']) },
  { weight: 8, arbitrary: fc.constant(['part']) },
);

function machine(): TestMachine {
  // Only the engines on disk are sent in sorted runs.
  const engine = () => Object.defineProperty(new MemoryEngine(), 'kind', { value: 'lmdb' });
  return new TestMachine({ engine, buckets: [bucketOf(0), bucketOf(1)] });
}

/** What a replica holds in each of some sections of the slot. */
function heldSections({ engines }: TestMachine, count: number): number[] {
  const bounds = computeSectionBounds(SLOT, count);
  return bounds.slice(1).map((to, section) => computeRangeFingerprint(engines.engines, bounds[section]!, to));
}

/**
 * Runs write steps while the slot is copied. Returns the copy's content, and the slot's content when the stream was fixed. With
 * `sections`, the target already has nearly the same content, and reports it.
 */
function copyDuring(
  steps: readonly (readonly Word[])[],
  { partBytes = 1, sections = 0 } = {},
): { copy: unknown; fixed: unknown; parts: number } {
  const source = machine();
  const target = machine();
  for (let number = 0; number < KEYS; number++)
    for (const replica of sections === 0 ? [source] : [source, target])
      replica.run('SET', `{t}${number}`, `before ${number}`);
  target.run('SET', '{t}old', 'of another time');
  const stream = source.machine.transfers.streamSlot(SLOT, heldSections(target, sections));
  let fixed: unknown;
  let parts = 0;
  const takePart = (): void => {
    if (stream.isDone) return;
    const writer = new PartsWriter();
    stream.write(writer, partBytes);
    target.machine.transfers.installSlotPart(SLOT, new ByteReader(Buffer.concat(writer.takeParts())));
    parts++;
    if (stream.isFixed) fixed ??= recordsOf(source.machine, SLOT);
  };
  for (const [number, words] of steps.entries()) {
    source.bucketId = number % 5 === 0 ? 1 : 0;
    if (words[0] === 'part') takePart();
    else source.run(String(words[0]), ...words.slice(1));
  }
  while (!stream.isDone) takePart();
  return { copy: recordsOf(target.machine, SLOT), fixed, parts };
}

describe('a slot that is copied in parts while commands change it', () => {
  test.each([0, 1, 5])(
    'is in the end what it was at one moment, with %i known sections',
    async (sections) => {
      await fc.assert(
        fc.property(fc.array(anyStep, { minLength: 10, maxLength: 60 }), (steps) => {
          const { copy, fixed } = copyDuring(steps, { sections });
          expect(copy).toEqual(fixed);
        }),
        { seed: 3, numRuns: effort(60, 15) },
      );
    },
  );

  test.each([500, 1e6])(
    'ends as a consistent copy when it is sent in sorted runs, with %i bytes for tracked keys',
    async (maxTrackedChangeBytes) => {
      onTestFinished(changeLimits({ maxUnsortedKeys: KEYS / 2, maxTrackedChangeBytes }));
      await fc.assert(
        fc.property(
          fc.array(anyStep, { minLength: 20, maxLength: 60 }),
          fc.constantFrom(1, 1e6),
          (steps, sortedRunBytes) => {
            const restoreSize = changeLimits({ sortedRunBytes });
            try {
              const { copy, fixed } = copyDuring(steps, { partBytes: 50 });
              expect(copy).toEqual(fixed);
            } finally {
              restoreSize();
            }
          },
        ),
        { seed: 3, numRuns: effort(60, 10) },
      );
    },
  );

  test('is sent where it differs, and nowhere else', () => {
    const [source, target] = [machine(), machine()];
    for (let number = 0; number < 200; number++)
      for (const replica of [source, target]) replica.run('SET', `{t}${number}`, 'v'.repeat(100));
    target.run('SET', '{t}7', 'wrong');
    const stream = source.machine.transfers.streamSlot(SLOT, heldSections(target, 20));
    let sentBytes = 0;
    while (!stream.isDone) {
      const writer = new PartsWriter();
      stream.write(writer, 1000);
      sentBytes += writer.totalBytes;
      target.machine.transfers.installSlotPart(SLOT, new ByteReader(Buffer.concat(writer.takeParts())));
    }
    expect(recordsOf(target.machine, SLOT)).toEqual(recordsOf(source.machine, SLOT));
    expect(sentBytes).toBeLessThan(4000);
  });

  test('is compared one section at a time when the sender has no time', () => {
    const source = machine();
    for (let number = 0; number < 200; number++) source.run('SET', `{t}${number}`, 'v');
    const stream = source.machine.transfers.streamSlot(SLOT, heldSections(source, 8));
    let parts = 0;
    for (; !stream.isDone; parts++) stream.write(new PartsWriter(), 1000, true, () => false);
    expect(parts).toBe(8);
  });

  /** Steps with `commands` commands between two parts. */
  const stepsWith = (commands: number): Word[][] =>
    Array.from({ length: 40 * commands }, (_, number) => {
      const set = ['SET', `{t}${number % KEYS}`, `during ${number}`];
      return number % commands === 0 ? [['part'], set] : [set];
    }).flat();

  test('starts again when more keys have changed than are noted', () => {
    onTestFinished(changeLimits({ maxTrackedChangeBytes: 500 }));
    const { copy, fixed, parts } = copyDuring(stepsWith(6));
    expect(copy).toEqual(fixed);
    expect(parts).toBeGreaterThan(2 * KEYS);
  });

  test('does not start again while its parts have space for what changes', () => {
    onTestFinished(changeLimits({ maxTrackedChangeBytes: 500 }));
    const { copy, fixed, parts } = copyDuring(stepsWith(1), { partBytes: 60 });
    expect(copy).toEqual(fixed);
    expect(parts).toBeLessThan(2 * KEYS);
  });

  /** Gives the next part to another replica, with the buckets that there are. */
  function take(stream: SlotStream, source: TestMachine, target: TestMachine): void {
    const writer = new PartsWriter();
    stream.write(writer, 1);
    for (const bucket of source.machine.buckets.values()) target.machine.transfers.installBucket(bucket);
    target.machine.transfers.installSlotPart(SLOT, new ByteReader(Buffer.concat(writer.takeParts())));
  }

  /** Advances the other replica's log to the entry that opens this bucket. */
  function openBehind(target: TestMachine, source: TestMachine, bucketId: number): void {
    target.machine.transfers.setSlotReflects(SLOT, source.index);
    target.bucketId = bucketId;
    target.control('quoin.open-bucket', encodeBucket(bucketOf(bucketId)));
  }

  test.each([0, 1])(
    'has the keys of a bucket that is opened when %i parts were read, and none of one that is dropped then',
    (parts) => {
      const source = machine();
      const target = machine();
      source.run('SET', 't', 'v');
      source.run('SET', '{t}2', 'v');
      const stream = source.machine.transfers.streamSlot(SLOT);
      for (let part = 0; part < parts; part++) take(stream, source, target);
      source.bucketId = 2;
      source.control('quoin.open-bucket', encodeBucket(bucketOf(2)));
      source.run('SET', 't', 'new');
      source.bucketId = 0;
      source.control('quoin.drop-bucket', encodeBucket(bucketOf(0)));
      while (!stream.isDone) take(stream, source, target);
      openBehind(target, source, 2);
      expect(recordsOf(target.machine, SLOT).map(({ bucketId }) => bucketId)).toEqual([2]);
      expect(target.engines.engines.get(0)?.keyCountInSlot(SLOT)).toBe(0);
    },
  );

  test('is sent to its end when it is frozen, and a bucket is dropped during a sorted run', () => {
    onTestFinished(changeLimits({ maxUnsortedKeys: 1 }));
    const [source, target] = [machine(), machine()];
    for (const bucketId of [1, 0]) {
      source.bucketId = bucketId;
      source.run('MSET', '{t}1', 'v', '{t}2', 'v');
    }
    source.apply(encodeFreeze([{ slot: SLOT, move: 300 }]));
    const stream = source.machine.transfers.streamSlot(SLOT);
    take(stream, source, target);
    source.control('quoin.drop-bucket', encodeBucket(bucketOf(0)));
    while (!stream.isDone) take(stream, source, target);
    const kept = recordsOf(target.machine, SLOT).filter(({ bucketId }) => bucketId === 1);
    expect(kept).toHaveLength(2);
  });

  test('that starts again leaves nothing in a bucket which the other replica has not opened yet', () => {
    onTestFinished(changeLimits({ maxTrackedChangeBytes: 500 }));
    const source = machine();
    const target = machine();
    source.bucketId = 2;
    source.control('quoin.open-bucket', encodeBucket(bucketOf(2)));
    const keys = Array.from({ length: KEYS }, (_, number) => `{t}${number}`);
    for (const key of keys) source.run('SET', key, 'v');
    const stream = source.machine.transfers.streamSlot(SLOT);
    const given = KEYS / 2;
    for (let part = 0; part < given; part++) take(stream, source, target);
    keys.sort((left, right) => computeKeyHash(bytes(left)) - computeKeyHash(bytes(right)));
    for (const key of keys.slice(0, given)) source.run('DEL', key);
    while (!stream.isDone) take(stream, source, target);
    openBehind(target, source, 2);
    expect(recordsOf(target.machine, SLOT)).toEqual(recordsOf(source.machine, SLOT));
  });
});
