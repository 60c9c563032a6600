/** The guard lends free memory to the cache of ranges, and takes it back before anything else notices a shortage. */
import { readFileSync } from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { computeMaxSpareBytes } from '../../src/base/memory/budget.js';
import { MemoryGuard } from '../../src/base/memory/guard.js';
import { SEGMENT_BYTES, SpareMemory, SpareSegment } from '../../src/base/memory/spare-memory.js';
import { FakeMemory } from '../support/fakes/fake-memory.js';
import { seededRandom } from '../support/seeded-random.js';

const MIB = 2 ** 20;
const GIB = 2 ** 30;

/** A node with a budget of 1 GiB, in whose container `memory.unusedBytes` are left besides what it lends. */
function createNode() {
  const [guard, memory] = [new MemoryGuard(), new FakeMemory(30 * MIB, GIB)];
  memory.measureUnusedBytes = () => memory.unusedBytes - guard.spare.lentBytes;
  const detach = guard.attach(memory);
  // V8 writes zeros to all pages that it releases, which would be most of the work of these tests.
  const free = vi.spyOn(SpareSegment.prototype, 'free').mockReturnValue();
  onTestFinished(() => free.mockRestore());
  const getLentMib = (): number => guard.spare.lentBytes / MIB;
  /** Borrows all that the guard lends, and returns it in MiB. */
  const borrow = (): number => {
    guard.spare.requestCapacity();
    guard.refresh();
    while (guard.spare.requestCapacity()) guard.spare.allocate();
    return getLentMib();
  };
  return { guard, memory, detach, borrow, getLentMib };
}

test('the most that is lent grows with the budget, up to a bound and to the heap', () => {
  const computeMib = (budgetGib: number, heapGib = 4) =>
    Math.floor(computeMaxSpareBytes(budgetGib * GIB, heapGib * GIB) / MIB);
  expect([0.25, 0.5, 1, 4, 64].map((budgetGib) => computeMib(budgetGib))).toEqual([0, 0, 85, 597, 1024]);
  expect(computeMib(64, 0.25)).toBe(256);
});

test('nothing is lent without measurements, or after the node has stopped', () => {
  expect(new MemoryGuard().spare.allocate()).toBeUndefined();
  const { detach, borrow, getLentMib } = createNode();
  expect(borrow()).toBe(85);
  detach();
  expect(getLentMib()).toBe(0);
});

test.each<[string, Partial<FakeMemory>, number]>([
  ['requests hold memory', { liveBytes: 400 * MIB }, 51],
  ['buckets in memory grow', { engineBytes: 400 * MIB }, 21],
  ['the heap fills', { heapBytes: 400 * MIB }, 0],
  ['the application or another node fills the container', { unusedBytes: 250 * MIB }, 26],
])('the next tick takes memory back when %s', (_, change, lentMib) => {
  const { guard, memory, borrow, getLentMib } = createNode();
  borrow();
  Object.assign(memory, change);
  guard.refresh();
  expect([getLentMib(), memory.collections, guard.isShort]).toEqual([lentMib, 0, false]);
});

test('memory that was taken back is lent again only after a delay', () => {
  const { guard, memory, borrow } = createNode();
  borrow();
  expect(guard.admits({ bufferBytes: 400 * MIB })).toBe(true);
  expect(borrow()).toBe(21);
  memory.nowMs += 10_000;
  expect(borrow()).toBe(85);
});

test('a node that has lent all it can admits the same demands as one that has lent nothing', () => {
  const random = seededRandom(1);
  const pickBytes = (maxMib: number): number => Math.floor(random() ** 2 * maxMib * MIB);
  const verdicts = new Set<boolean>();
  for (let round = 0; round < 100; round++) {
    const [lender, other] = [createNode(), createNode()];
    lender.borrow();
    const state = {
      liveBytes: pickBytes(700),
      engineBytes: pickBytes(300),
      unusedBytes: 50 * MIB + pickBytes(900),
    };
    const demand = { bufferBytes: pickBytes(300), heapBytes: pickBytes(100), transientBytes: pickBytes(100) };
    const [one, two] = [lender, other].map(({ guard, memory }) => {
      Object.assign(memory, state);
      return { isAdmitted: guard.admits(demand), isShort: guard.isShort, collections: memory.collections };
    });
    expect(one).toEqual(two);
    verdicts.add(one!.isAdmitted);
  }
  expect(verdicts.size).toBe(2);
});

test.runIf(process.platform === 'linux')('released pages return to the system without a collection', () => {
  const readPrivateMib = (): number =>
    Number(/^RssAnon:\s*(\d+)/m.exec(readFileSync('/proc/self/status', 'latin1'))![1]) / 1024;
  const spare = new SpareMemory();
  spare.setLimit(128 * SEGMENT_BYTES, 0);
  const bytes = Buffer.alloc(SEGMENT_BYTES, 1);
  const segments = Array.from({ length: 128 }, () => spare.allocate()!);
  for (const segment of segments) segment.write(bytes, 0);
  const fullMib = readPrivateMib();
  spare.setLimit(0, 0);
  expect(fullMib - readPrivateMib()).toBeGreaterThan(segments.length / 2);
});
