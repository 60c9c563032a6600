import { expect, test } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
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
      let position = computeHome(tag, capacity);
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
