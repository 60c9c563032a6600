import { expect, test } from 'vitest';
import { Lookup } from '../../../src/protocol/chord/lookup.js';
import type { RingMember } from '../../../src/protocol/chord/types.js';

const SIZE = 100;
const [at10, at20, at30, at40] = [10, 20, 30, 40].map(
  (position): RingMember => ({ position, node: `n${position}` }),
) as [RingMember, RingMember, RingMember, RingMember];

test('a search ends at the first member at or after the position', () => {
  const lookup = new Lookup(20, SIZE, [at10]);
  expect(lookup.step()).toEqual({ next: at10 });
  lookup.onResponse(at10, { predecessor: at40, successors: [at20, at30], closer: [] });
  expect(lookup.step()).toEqual({ next: at20 });
  lookup.onResponse(at20, { predecessor: at10, successors: [at30, at40], closer: [] });
  expect(lookup.step()).toMatchObject({ found: { owner: at20, successors: [at30, at40], hops: 2 } });
});

test('a search turns to the next member when the responsible one is dead', () => {
  const lookup = new Lookup(15, SIZE, [at10]);
  lookup.onResponse(at10, { predecessor: at40, successors: [at20, at30], closer: [] });
  lookup.failed(at20);
  expect(lookup.step()).toEqual({ next: at30 });
  // The member at 30 has not noticed the failure yet.
  lookup.onResponse(at30, { predecessor: at20, successors: [at40], closer: [] });
  expect(lookup.step()).toMatchObject({ found: { owner: at30 } });
});

test('a search finds a member that has joined where its guide does not know it yet', () => {
  const lookup = new Lookup(15, SIZE, [at10]);
  lookup.onResponse(at10, { predecessor: at40, successors: [at30], closer: [] });
  lookup.onResponse(at30, { predecessor: at20, successors: [at40], closer: [] });
  expect(lookup.step()).toEqual({ next: at20 });
});

test('a lookup finds no node when all known nodes are dead', () => {
  const lookup = new Lookup(15, SIZE, [at10]);
  lookup.failed(at10);
  expect(lookup.step()).toBeUndefined();
});
