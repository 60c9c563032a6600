/** Collections while slots move between groups, nodes crash, and replicas get slots from others. */
import { describe, expect, test } from 'vitest';
import { patchMethod } from '../../sim/patch.js';
import { ElementSpace } from '../../src/store/buckets/element-space.js';
import { problemOf } from '../store/slot-world.js';
import { variants } from '../support/effort.js';

describe('collections in slots that move', () => {
  test.each(
    variants(
      Array.from({ length: 12 }, (_, seed) => seed),
      3,
    ),
  )('lose nothing and leave nothing (seed %i)', (seed) =>
    expect(problemOf(`hashes ${seed}`, { hasHashes: true, losesSlots: seed % 3 === 0 })).toBeUndefined(),
  );

  test.each<readonly [string, () => () => void]>([
    [
      'removed collections leave their elements',
      () => patchMethod(ElementSpace.prototype, 'removeElements', () => () => {}),
    ],
    [
      'two collections get the same id',
      () => patchMethod(ElementSpace.prototype, 'newId', () => () => Buffer.alloc(10, 1)),
    ],
  ])('fail the check when %s', (_bug, plant) => {
    const restore = plant();
    try {
      const isFound = (seed: number): boolean => {
        try {
          return problemOf(`bug ${seed}`, { hasHashes: true }) !== undefined;
        } catch {
          return true;
        }
      };
      expect([1, 2, 3, 4].some(isFound)).toBe(true);
    } finally {
      restore();
    }
  });
});
