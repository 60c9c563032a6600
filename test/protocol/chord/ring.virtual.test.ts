import { describe, expect, test } from 'vitest';
import { RingBroken, tryRing } from '../../../sim/chord/invariants.js';
import { simulateChord } from '../../../sim/chord/lookups.js';
import { ChordRing } from '../../../sim/chord/ring.js';
import { RING_MUTATIONS } from '../../../sim/mutations/chord.js';
import { effort } from '../../support/effort.js';

describe('a ring of many nodes', () => {
  const report = simulateChord('1', 256, 1000);

  test('finds the responsible node in few steps', () => {
    expect(report.calm.failed).toBe(0);
    expect(report.calm.meanHops).toBeLessThanOrEqual(Math.log2(256) / 2 + 1);
  });

  test('finds it too when a tenth of the nodes has just died', () => {
    expect(report.withDead.failed).toBe(0);
  });

  test('is in order again soon after a fifth has changed', () => {
    expect(Math.max(report.repairedMs, report.churnedMs)).toBeLessThanOrEqual(20_000);
  });
});

describe('a small ring whose nodes join, leave and die', () => {
  test.each([
    { successors: 2, virtualNodes: 1 },
    { successors: 3, virtualNodes: 4 },
  ])('stays one ring with $successors successors and up to $virtualNodes positions a node', (kind) => {
    for (let seed = 0; seed < effort(10, 3); seed++) tryRing({ seed: `${seed}`, changes: 60, ...kind });
  });

  test.each(RING_MUTATIONS)('is seen to break when $name', (mutation) => {
    const { seed, virtualNodes = 1 } = mutation;
    const run = (): number => tryRing({ seed, successors: 3, changes: 60, virtualNodes });
    expect(run).not.toThrow();
    const undo = mutation.apply();
    try {
      expect(run).toThrow(RingBroken);
    } finally {
      undo();
    }
  });
});

test('a node that takes a position in a range of another one gets the part before it', () => {
  const ring = new ChordRing({
    seed: '1',
    successors: 2,
    timing: { periodMs: 20, timeoutMs: 25 },
    mostLatencyMs: 5,
    tickMs: 5,
  });
  ring.begin(4);
  const [before, owner] = ring.inOrder();
  const middle = Math.floor((before!.position + owner!.position) / 2);
  const [other] = ring.nodes.filter(({ id }) => id !== owner!.node);
  const ownerOf = (position: number): string | undefined => {
    let found: string | undefined;
    ring.locate(other!, position, (located) => {
      found = located?.owner.node;
    });
    ring.runFor(200);
    return found;
  };
  expect(ownerOf(middle)).toBe(owner!.node);
  ring.takePosition(other!, middle);
  expect(ring.settle(1000)).toBeDefined();
  expect([ownerOf(middle), ownerOf(middle + 1)]).toEqual([other!.id, owner!.node]);
});
