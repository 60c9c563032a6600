/** An overlay shows what its stored engine would hold after the same writes, and leaves that engine as it is. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { getKeyMapping, slotPrefix, toElementsBucketId } from '../../../src/base/key-mapping.js';
import { KEY_HASH_END } from '../../../src/base/slots.js';
import type { Engine } from '../../../src/engine/types.js';
import { OverlayEngine } from '../../../src/store/scripts/trial/overlay-engine.js';
import { effort } from '../../support/effort.js';
import { TestEngines } from '../../support/fakes/reference-engine.js';
import { bucketOf } from '../../support/nodes/test-machine.js';

const SLOT = 7;
const KEY_COUNT = 120;
const ELEMENTS = bucketOf(toElementsBucketId(0));
const PLACES = getKeyMapping(ELEMENTS);

function toKey(number: number): Buffer {
  const name = Buffer.alloc(4);
  name.writeUInt32BE(number);
  return Buffer.concat([slotPrefix(SLOT), name]);
}

/** Writes or removes the keys from `first` on. Long runs of removed keys make a walk jump. */
type Run = readonly [isPut: boolean, first: number, length: number];

function write(engine: Engine, runs: readonly Run[], version: number): void {
  for (const [isPut, first, length] of runs)
    for (let number = first; number < first + length; number++) {
      const key = toKey(number);
      if (isPut) engine.put(PLACES.computeKeyHash(key), key, Buffer.from(`${number}`), version, 0);
      else engine.remove(PLACES.computeKeyHash(key), key);
    }
}

function createEngine(runs: readonly Run[]): Engine {
  const engine = new TestEngines().open(ELEMENTS);
  write(engine, runs, 1);
  return engine;
}

function observe(engine: Engine, from: number, to: number, limit: number): unknown {
  const ranks = engine.keyOrder!.ranks!;
  const walks = [false, true].flatMap((isReverse) =>
    [toKey(to), undefined].map((end) => {
      const keys: Buffer[] = [];
      ranks.walk({ from: toKey(from), to: end }, isReverse, (key) => keys.push(key) < limit);
      return keys;
    }),
  );
  const scanned: unknown[] = [];
  engine.scanVersions(0, KEY_HASH_END, (token, key, version) => scanned.push([token, key, version]) < limit);
  const key = toKey(from);
  const record = [
    engine.get(PLACES.computeKeyHash(key), key)?.value,
    engine.getVersion(PLACES.computeKeyHash(key), key),
  ];
  return {
    walks,
    scanned,
    record,
    rank: ranks.findRank(key),
    at: ranks.keyAt(to),
    count: engine.keyCountInSlot(SLOT),
  };
}

const IDLE_HOST = { meter: () => {}, countRecord: () => {}, noteEffectBytes: () => {} };

test('reads, ranks, walks, scans and counts merge the writes of an overlay with what is stored', async () => {
  const number = fc.nat(KEY_COUNT);
  const runs = fc.array(fc.tuple(fc.boolean(), number, fc.oneof(fc.constant(1), fc.nat(60))), {
    maxLength: 6,
  });
  const steps = fc.array(fc.tuple(runs, number, number, fc.integer({ min: 1, max: 200 })), { maxLength: 4 });
  const property = fc.property(runs, steps, (initial, later) => {
    const before: Run[] = [[true, 10, 80], ...initial];
    const [stored, direct] = [createEngine(before), createEngine(before)];
    const digest = stored.digestOfSlot(SLOT);
    const overlay = new OverlayEngine(stored, IDLE_HOST);
    for (const [i, [changes, from, to, limit]] of later.entries()) {
      for (const engine of [overlay, direct]) write(engine, changes, 2 + i);
      expect(observe(overlay, from, to, limit)).toEqual(observe(direct, from, to, limit));
    }
    expect(stored.digestOfSlot(SLOT)).toBe(digest);
  });
  await fc.assert(property, { seed: 1, numRuns: effort(60) });
});

test('repeated walks of a range see keys at its ends that are removed and then written again', () => {
  const initial: Run[] = [[true, 10, 80]];
  const [overlay, direct] = [new OverlayEngine(createEngine(initial), IDLE_HOST), createEngine(initial)];
  const changes: Run[] = [
    [false, 10, 3],
    [false, 70, 20],
    [false, 40, 2],
    [true, 11, 1],
    [true, 85, 1],
    [false, 10, 80],
    [true, 50, 1],
  ];
  for (const change of changes) {
    for (const engine of [overlay, direct]) write(engine, [change], 2);
    for (const to of [100, 11, 100])
      expect(observe(overlay, 0, to, 200)).toEqual(observe(direct, 0, to, 200));
  }
});

test('keys with the same hash stay apart', () => {
  const overlay = new OverlayEngine(createEngine([]), IDLE_HOST);
  const keys = ['ab', 'bb', 'aa', 'a', ''].map((name) => Buffer.from(name));
  for (const key of keys) overlay.put(0, key, key, 2, 0);
  expect(keys.map((key) => overlay.get(0, key)?.value)).toEqual(keys);
});

test('a loop that pops from one end does not visit the removed keys again', () => {
  const count = 1500;
  const stored = createEngine([[true, 0, count]]);
  const ranks = stored.keyOrder!.ranks!;
  const walk = ranks.walk.bind(ranks);
  let visits = 0;
  ranks.walk = (range, isReverse, visitor) => walk(range, isReverse, (key) => ++visits > 0 && visitor(key));
  const overlay = new OverlayEngine(stored, IDLE_HOST);
  write(overlay, [[true, count, count]], 2);
  for (let number = 0; number < 2 * count; number++) {
    const first: Buffer[] = [];
    overlay.keyOrder!.walk({ from: toKey(0), to: undefined }, false, (key) => first.push(key) < 1);
    if (!first[0]!.equals(toKey(number))) expect.fail(`key ${number} is not the first one`);
    write(overlay, [[false, number, 1]], 2);
  }
  expect(visits).toBeLessThan(3 * count);
  expect(overlay.keyCountInSlot(SLOT)).toBe(0);
});
