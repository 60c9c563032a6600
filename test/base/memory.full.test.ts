/** The memory budget: its default, its shares, its guard, and the copies that keep no pool alive. */

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { RequestParser } from '../../src/api/resp/wire/parser.js';
import { LIMITS } from '../../src/base/limits.js';
import { computeHeapSizes, divideMemoryBudget } from '../../src/base/memory/budget.js';
import { ByteQueue } from '../../src/base/memory/byte-queue.js';
import { MemoryGuard } from '../../src/base/memory/guard.js';
import { collectGarbage } from '../../src/base/memory/heap.js';
import { WeakSlot } from '../../src/base/memory/weak-slot.js';
import { parseConfiguration } from '../../src/config/index.js';
import { OWN_CGROUP } from '../../src/env/real/cgroup.js';
import { computeDefaultBudget, computeEmbeddedBudget, computeOwnBudget } from '../../src/env/real/memory.js';
import { ChangeHistory } from '../../src/store/feed/change-history.js';
import { FakeMemory } from '../support/fakes/fake-memory.js';

const MIB = 2 ** 20;

describe('limits.memory', () => {
  const parse = (size: string) =>
    parseConfiguration(`limits: { memory: ${size} }`, 'test').limits.memoryBytes;

  test('is a size as Quoin, Docker or Kubernetes write it', () => {
    for (const size of ['512mb', '512m', '512Mi', '0.5GB']) expect(parse(size)).toBe(512 * MIB);
    expect(() => parse('512')).toThrow(/limits.memory.*256mb/);
  });

  test("divides the container's limit by default, and leaves most of it to an application", () => {
    const limit = vi.spyOn(OWN_CGROUP, 'readLimit').mockReturnValue(1536 * MIB);
    onTestFinished(() => limit.mockRestore());
    expect([1, 3, 100].map((count) => computeDefaultBudget(count) / MIB)).toEqual([1536, 512, 256]);
    expect(computeEmbeddedBudget()).toBe(384 * MIB);
    onTestFinished(() => void vi.unstubAllEnvs());
    vi.stubEnv('GLIBC_TUNABLES', '');
    expect(computeOwnBudget()).toBe(1152 * MIB);
    vi.stubEnv('GLIBC_TUNABLES', 'glibc.malloc.mmap_threshold=65536');
    expect(computeOwnBudget()).toBe(1536 * MIB);
  });

  test('shrinks caches and the heap only on a small node', () => {
    onTestFinished(() => divideMemoryBudget());
    divideMemoryBudget();
    const full = { ...LIMITS };
    divideMemoryBudget(512 * MIB);
    expect(LIMITS.maxLedgerBytes).toBe(32 * MIB);
    expect(LIMITS.maxLoggedElements).toBe(349_525);
    expect(computeHeapSizes(512 * MIB)).toEqual({ oldSpaceMb: 384, semiSpaceMb: 8 });
    divideMemoryBudget(4096 * MIB, 2048 * MIB);
    expect(LIMITS).toEqual(full);
    expect(computeHeapSizes(4096 * MIB).semiSpaceMb).toBe(64);
  });
});

describe('the guard', () => {
  function createGuard(liveBytes: number) {
    const [guard, memory] = [new MemoryGuard(), new FakeMemory(liveBytes)];
    guard.attach(memory);
    return { guard, memory };
  }

  test('counts neither garbage nor the data of engines', () => {
    const { guard, memory } = createGuard(50 * MIB);
    memory.engineBytes = memory.garbageBytes = 1000 * MIB;
    expect(guard.admits({ bufferBytes: LIMITS.maxValueBytes })).toBe(true);
    expect(guard.admits({ bufferBytes: 2 * LIMITS.maxValueBytes })).toBe(false);
    expect(guard.isShort).toBe(false);
  });

  test('rejects a large buffer while the C library keeps the memory of freed ones', () => {
    const { guard, memory } = createGuard(50 * MIB);
    memory.unusedBytes = 100 * MIB;
    expect(guard.admits({ bufferBytes: LIMITS.maxValueBytes })).toBe(false);
    expect(guard.admits({ bufferBytes: 8 * MIB })).toBe(true);
  });

  /** Adds a connection whose eviction frees `freedBytes` with the next collection. */
  function addHolder(
    { guard, memory }: ReturnType<typeof createGuard>,
    heldBytes: number,
    freedBytes = heldBytes,
  ) {
    const holder = {
      server: 'resp' as const,
      ...{ heldBytes, releasingBytes: 0, backlogBytes: 0, encryptedBytes: 0, progress: 0, isEvicted: false },
      describe: () => ({}),
      evict(): void {
        Object.assign(holder, { isEvicted: true, backlogBytes: 0 });
        memory.liveBytes -= freedBytes;
        memory.garbageBytes += freedBytes;
      },
    };
    memory.liveBytes += freedBytes;
    guard.holders.add(holder);
    return holder;
  }

  function takeSamples({ guard, memory }: ReturnType<typeof createGuard>, count = 4, intervalMs = 250): void {
    for (let sample = 0; sample < count; sample++) {
      memory.nowMs += intervalMs;
      guard.refresh();
    }
  }

  test('evicts the largest stalled connection for a request, and no more than it must', () => {
    const node = createGuard(0);
    const holders = [20, 100, 90, 30].map((sizeMib) => addHolder(node, sizeMib * MIB));
    takeSamples(node);
    expect(node.guard.holders.evictionCount).toBe(0);
    holders[1]!.progress++;
    expect(node.guard.admits({ bufferBytes: 40 * MIB })).toBe(true);
    expect(holders.map(({ isEvicted }) => isEvicted)).toEqual([false, false, true, false]);
  });

  test('evicts no connection for a request that can never fit', () => {
    const node = createGuard(0);
    const holder = addHolder(node, 20 * MIB);
    takeSamples(node);
    expect([node.guard.admits({ bufferBytes: 260 * MIB }), holder.isEvicted]).toEqual([false, false]);
    node.memory.nowMs += 1000;
    node.guard.admits({ bufferBytes: 260 * MIB, reservedBytes: 200 * MIB });
    expect(holder.isEvicted).toBe(true);
  });

  test('spares a waiting backup and a subscriber that keeps up, which hold next to nothing', () => {
    const node = createGuard(0);
    const holders = [MIB, 20 * MIB].map((sizeBytes) => addHolder(node, sizeBytes));
    takeSamples(node);
    for (const backlogBytes of [300, 80 * MIB])
      holders.push(Object.assign(addHolder(node, backlogBytes), { backlogBytes }));
    node.memory.liveBytes += 260 * MIB;
    node.guard.noteBacklog(MIB);
    expect(holders.map(({ isEvicted }) => isEvicted)).toEqual([false, true, false, true]);
  });

  test('evicts and rejects before the container is full, even within the budget', () => {
    const node = createGuard(0);
    const holder = addHolder(node, 50 * MIB);
    takeSamples(node);
    node.memory.unusedBytes = 40 * MIB;
    expect([node.guard.mayKeep(8 * MIB), node.guard.mayKeep(20_000), holder.isEvicted]).toEqual([
      false,
      true,
      true,
    ]);
  });

  test('goes on evicting when the first connections only shared a value', () => {
    const node = createGuard(200 * MIB);
    for (let count = 0; count < 100; count++) addHolder(node, 100 * MIB, 0);
    addHolder(node, 60 * MIB);
    takeSamples(node);
    expect(node.guard.admits({ bufferBytes: 20 * MIB })).toBe(true);
    expect(node.memory.collections).toBeLessThan(12);
  });

  test('counts memory as free that a closing connection still has', () => {
    const node = createGuard(260 * MIB);
    const [first, second] = [addHolder(node, 100 * MIB, 0), addHolder(node, 90 * MIB, 0)];
    first.evict = () => void Object.assign(first, { releasingBytes: first.heldBytes });
    takeSamples(node);
    for (let count = 0; count < 10; count++) expect(node.guard.admits({ bufferBytes: 20 * MIB })).toBe(true);
    expect([second.isEvicted, node.memory.collections]).toEqual([false, 2]);
  });

  test('does not take its own pause for a stall, and serves small reads until it knows', () => {
    const node = createGuard(0);
    const holder = addHolder(node, 280 * MIB);
    takeSamples(node, 2, 10_000);
    expect([node.guard.mayKeep(MIB), node.guard.mayKeep(20_000), holder.isEvicted]).toEqual([
      false,
      true,
      false,
    ]);
  });

  test('evicts a subscriber that still reads only when its messages exceed the limit', () => {
    const node = createGuard(150 * MIB);
    const holder = Object.assign(addHolder(node, 80 * MIB), { backlogBytes: 80 * MIB });
    expect([node.guard.admits({ bufferBytes: 100 * MIB }), holder.isEvicted]).toEqual([false, false]);
    node.memory.liveBytes += 50 * MIB;
    node.guard.noteBacklog(MIB);
    expect(holder.isEvicted).toBe(true);
  });

  test('rejects without a collection for each request, keeps a reserve, and recovers', () => {
    const { guard, memory } = createGuard(300 * MIB);
    for (let i = 0; i < 100; i++) expect(guard.mayKeep(MIB)).toBe(false);
    expect([memory.collections, guard.rejectionCount, guard.isShort]).toEqual([1, 100, true]);
    expect(guard.admits({ usesReserve: true })).toBe(true);
    Object.assign(memory, { liveBytes: 0, garbageBytes: 300 * MIB, nowMs: 1000 });
    guard.refresh();
    expect(guard.isShort).toBe(false);
  });
});

test('a history of small changes keeps little more than their bytes alive', () => {
  const history = new ChangeHistory(0);
  for (let version = 1; version <= 1000; version++) {
    const key = Buffer.alloc(8192, version).subarray(0, 10);
    history.add({ type: 'put', keyHash: 0, key, value: key, version, expiresAtMs: 0, commandId: 0 });
  }
  const { changes } = history.between(0, 1000, MIB);
  expect(changes.filter(({ value, version }) => value.equals(Buffer.alloc(10, version)))).toHaveLength(1000);
  expect(new Set(changes.flatMap(({ key, value }) => [key.buffer, value.buffer])).size).toBe(2);
});

test('a queue of bytes returns them in order, and joins short chunks', () => {
  const chunks = [1, 16_383, 5, 40_000, 0, 9000, 9000, ...Array<number>(1000).fill(3)].map((size, at) =>
    Buffer.alloc(size, at),
  );
  const queue = new ByteQueue();
  for (const chunk of chunks) queue.push(chunk);
  const parts = Array.from({ length: 10 }, () => queue.shift(10_000));
  expect(Buffer.concat(parts).equals(Buffer.concat(chunks))).toBe(true);
  expect([queue.sizeBytes, Math.max(...parts.map(({ length }) => length))]).toEqual([0, 10_000]);
});

test('an idle connection does not keep its last request', () => {
  const parser = new RequestParser();
  parser.feed(Buffer.from('SET key value\r\n'));
  parser.next();
  const { args } = parser;
  parser.next();
  expect([args.length, parser.args.length, parser.nameBytes.length]).toEqual([2, 0, 0]);
});

test('a weak slot frees its earlier values within one task', () => {
  const slot = new WeakSlot<Buffer>();
  collectGarbage();
  const beforeBytes = process.memoryUsage().arrayBuffers;
  for (let n = 1; n <= 64; n++) slot.set(Buffer.allocUnsafeSlow(MIB + n));
  collectGarbage();
  expect(slot.get()?.length).toBe(MIB + 64);
  expect(process.memoryUsage().arrayBuffers - beforeBytes).toBeLessThan(32 * MIB);
});
