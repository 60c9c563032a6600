import { expect, onTestFinished, test } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { patchMethod } from '../../sim/patch.js';
import { RecordTable } from '../../src/engine/memory/record-table.js';
import {
  computeHome,
  findPosition,
  layOut,
  type Segment,
  TAG_SPAN,
} from '../../src/engine/memory/segment.js';

function createSegment(tags: Uint32Array): Segment {
  const references = tags.map((_, index) => index + 1);
  return layOut((length) => new Uint32Array(length), 0, 0, 0, tags, references, 0, tags.length);
}

test('a search ends where linear probing ends, in short and long runs with gaps between them', () => {
  const random = new SeededRandom('runs');
  for (const width of [20, 2 ** 16, 2 ** 26, 2 ** 30]) {
    const starts = [0, TAG_SPAN / 2, TAG_SPAN - width];
    const drawTag = (): number => random.pick(starts) + random.integer(width);
    const tags = Uint32Array.from({ length: 600 }, drawTag).sort();
    const segment = createSegment(tags);
    const { entries, capacity } = segment;
    const probe = (tag: number): number => {
      let position = computeHome(tag, capacity, undefined);
      while (entries[position * 2 + 1] !== 0 && entries[position * 2]! < tag) position++;
      return position;
    };
    const sought = [...tags, ...tags.map(drawTag), 0, TAG_SPAN - 1];
    expect(sought.map((tag) => findPosition(segment, tag))).toEqual(sought.map(probe));
  }
});

test('the end of 100,000 keys that came in hash order is found in under 100 reads', () => {
  const segment = createSegment(Uint32Array.from({ length: 100_000 }, (_, index) => index));
  let reads = 0;
  segment.entries = new Proxy(segment.entries, {
    get(entries, name): unknown {
      reads++;
      return Reflect.get(entries, name);
    },
  });
  expect(findPosition(segment, 100_000)).toBe(100_000);
  expect(reads).toBeLessThan(100);
});

test('keys that fill narrow ranges of a slot in any order shift few entries, and stay in order', () => {
  const random = new SeededRandom('narrow');
  const count = 60_000;
  const keyHashes = Array.from({ length: count }, (_, index) =>
    index % 1000 === 0
      ? 4 * random.integer(2 ** 31)
      : (index < count / 2 ? 2 ** 32 : 2 ** 30) + 4 * random.integer(2 ** 20),
  );
  let shifted = 0;
  onTestFinished(
    patchMethod(
      Uint32Array.prototype,
      'copyWithin',
      (original) =>
        function (this: Uint32Array, target, start, end) {
          shifted += (end! - start) / 2;
          return original.call(this, target, start, end);
        },
    ),
  );
  const table = new RecordTable();
  const toKey = (index: number): Buffer => Buffer.from(String(index));
  for (const [index, keyHash] of keyHashes.entries()) table.put(keyHash, toKey(index), toKey(0), 1, 0, 0);
  // One run for each range would make this 7,500.
  expect(shifted / count).toBeLessThan(1500);
  for (let index = 0; index < 5000; index++) table.remove(keyHashes[index]!, toKey(index));
  expect(
    keyHashes.findIndex((keyHash, index) => (table.find(keyHash, toKey(index)) === 0) !== index < 5000),
  ).toBe(-1);
  const scanned: number[] = [];
  for (const cursor = table.cursor(0); cursor.reference !== 0; cursor.next()) scanned.push(cursor.keyHash);
  expect(scanned.join()).toBe(Float64Array.from(keyHashes.slice(5000)).sort().join());
});
