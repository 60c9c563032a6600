import { expect, test } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import { computeKeyHash, computeSlot, KEY_HASHES_PER_SLOT } from '../../src/base/slots.js';
import type { HostedTable } from '../../src/engine/engine-host.js';
import type { RangeDigest, ScanVisitor } from '../../src/engine/types.js';
import { Scrubber } from '../../src/recovery/scrubber.js';
import { ReferenceEngine } from '../support/fakes/reference-engine.js';

const INTERVAL_MS = 24_000;

const slotAt = (token: number): number => Math.floor(token / KEY_HASHES_PER_SLOT);

class CheckedEngine extends ReferenceEngine {
  readonly #onRead: () => void;
  damagedSlot = -1;
  /** Its records are not on the disk any more. */
  emptiedSlot = -1;

  constructor(onRead: () => void) {
    super();
    this.#onRead = onRead;
  }

  override scan(from: number, to: number, visitor: ScanVisitor): void {
    this.#onRead();
    if (slotAt(from) === this.damagedSlot) throw new QuoinError('VALUE_DAMAGED', 'a checksum is wrong');
    super.scan(from, to, visitor);
  }

  override digestOfRange(from: number, to: number): RangeDigest {
    return slotAt(from) === this.emptiedSlot ? { digest: 0, count: 0 } : super.digestOfRange(from, to);
  }

  write(key: string, value: string): void {
    this.put(computeKeyHash(Buffer.from(key)), Buffer.from(key), Buffer.from(value), 1, 0);
  }
}

/** Virtual time, in which reading takes a millisecond. */
class Scrubbed {
  nowMs = 0;
  reads = 0;
  readonly tables = new Map<string, HostedTable>();
  readonly found: string[] = [];
  readonly scrubber = new Scrubber({
    clock: { monotonicMs: () => this.nowMs },
    engines: { storedTables: () => this.tables },
    intervalMs: INTERVAL_MS,
    collections: { isBusy: false, check: () => {} },
    onDamaged: (table, slot, _error, isLost) => this.found.push(`${table}/${slot}/${isLost}`),
  });

  add(name: string): CheckedEngine {
    const engine = new CheckedEngine(() => {
      this.nowMs++;
      this.reads++;
    });
    this.tables.set(name, { engine, disk: undefined });
    return engine;
  }

  pass(ms: number): void {
    const untilMs = this.nowMs + ms;
    for (; this.nowMs < untilMs; this.nowMs += 20) this.scrubber.tick(this.nowMs);
  }
}

test('everything stored is read once in an interval, in a fiftieth of the time', () => {
  const world = new Scrubbed();
  const engine = world.add('0');
  for (let i = 0; i < 100; i++) engine.write(`key-${i}`, 'v'.repeat(5000));
  world.add('hints').write('hint', 'v');
  world.pass(900);
  expect(world.scrubber.scrubbedBytes).toBe(0);
  const beganMs = world.nowMs;
  while (world.scrubber.rounds === 0) world.pass(20);
  expect(world.reads / (world.nowMs - beganMs)).toBeLessThan(0.021);
  expect(world.scrubber.scrubbedBytes).toBeGreaterThan(500_000);
  const { scrubbedBytes } = world.scrubber;
  world.pass(INTERVAL_MS / 2);
  expect(world.scrubber.scrubbedBytes).toBe(scrubbedBytes);
  world.pass(INTERVAL_MS);
  expect(world.scrubber.rounds).toBe(2);
  expect(world.found).toEqual([]);
});

test('a slot with a damaged record, or without one that was written, is reported, and the rest is read', () => {
  const world = new Scrubbed();
  const engine = world.add('3');
  for (const key of ['damaged', 'vanished', 'whole']) engine.write(key, 'v');
  engine.damagedSlot = computeSlot(Buffer.from('damaged'));
  engine.emptiedSlot = computeSlot(Buffer.from('vanished'));
  while (world.scrubber.rounds === 0) world.pass(20);
  expect(world.found.sort()).toEqual([`3/${engine.damagedSlot}/true`, `3/${engine.emptiedSlot}/true`].sort());
  expect(world.scrubber.scrubbedBytes).toBe('vanished'.length + 'whole'.length + 2);
});

test('a slot that takes several portions is compared as a whole, unless it changes meanwhile', () => {
  const world = new Scrubbed();
  const [quiet, busy] = [world.add('1'), world.add('2')];
  const slot = computeSlot(Buffer.from('{t}'));
  for (const engine of [quiet, busy]) {
    for (let i = 0; i < 10; i++) engine.write(`{t}${i}`, 'v'.repeat(100_000));
    engine.emptiedSlot = slot;
  }
  for (let writes = 0; world.scrubber.rounds === 0; writes++) {
    busy.write('{t}0', String(writes));
    world.pass(20);
  }
  expect(world.found).toEqual([`1/${slot}/true`]);
});

test('a key that comes and goes while its slot is read is no damage', () => {
  const world = new Scrubbed();
  const engine = world.add('1');
  for (let i = 0; i < 10; i++) engine.write(`{t}${i}`, 'v'.repeat(100_000));
  const brief = Array.from({ length: 100 }, (_, i) => `{t}brief${i}`);
  const passBatch = (): void => {
    for (const { reads } = world; world.reads === reads;) world.pass(20);
  };
  passBatch();
  for (const key of brief) engine.write(key, 'v');
  passBatch();
  for (const key of brief) engine.remove(0, Buffer.from(key));
  while (world.scrubber.rounds === 0) world.pass(20);
  expect(world.reads).toBeGreaterThan(2);
  expect(world.found).toEqual([]);
});

test('a batch on a slow disk ends by time, and the next one continues behind it', () => {
  const world = new Scrubbed();
  const engine = new CheckedEngine(() => {
    world.nowMs += 10;
    world.reads++;
  });
  world.tables.set('0', { engine, disk: undefined });
  for (let i = 0; i < 10; i++) engine.write(`{a}${i}`, 'v');
  while (world.scrubber.rounds === 0) world.pass(20);
  // Each batch is scanned a second time for its digest.
  expect([world.reads / 2, world.scrubber.scrubbedBytes, world.found]).toEqual([10, 50, []]);
});
