import { expect, test } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { keyHashToSlot, slotToFirstKeyHash } from '../../src/base/slots.js';
import { type CountVisitor, SlotRecount } from '../../src/engine/repair/slot-recount.js';
import { SlotStatistics } from '../../src/engine/slot-statistics.js';

const SLOT = 5;
const FIRST = slotToFirstKeyHash(SLOT);
const RECORDS = 20_000;

/**
 * Records with digests and sizes. A record with a damaged header is skipped, but counts in the statistics until these are
 * corrected.
 */
class Records {
  readonly #records = new Map<number, number>();
  readonly #damaged = new Set<number>();
  readonly statistics = new SlotStatistics();
  readonly recount = new SlotRecount(this.statistics, this);
  longestVisit = 0;

  visitCounted(fromToken: number, toToken: number, visitor: CountVisitor): void {
    let visited = 0;
    for (let token = fromToken; token < toToken && token < FIRST + RECORDS; token++) {
      const size = this.#records.get(token);
      if (size === undefined || this.#damaged.has(token)) continue;
      visited++;
      if (!visitor(token, size * 7, size)) break;
    }
    this.longestVisit = Math.max(this.longestVisit, visited);
  }

  put(token: number, size: number): void {
    const before = this.#damaged.has(token) ? undefined : this.#records.get(token);
    if (this.#damaged.delete(token)) this.recount.exclude(token);
    this.#records.set(token, size);
    this.#change(token, before === undefined ? 1 : 0, size - (before ?? 0));
  }

  remove(token: number): void {
    const before = this.#records.get(token);
    if (before === undefined || this.#damaged.has(token)) return;
    this.#records.delete(token);
    this.#change(token, -1, -before);
  }

  damage(token: number): void {
    if (!this.#records.has(token)) return;
    this.#damaged.add(token);
    this.recount.exclude(token);
  }

  #change(token: number, keys: number, bytes: number): void {
    this.statistics.add(keyHashToSlot(token), keys, bytes * 7, bytes);
    this.recount.changed(token, keys, bytes * 7, bytes);
  }

  /** The statistics as they should be. */
  expected(): readonly number[] {
    let [keys, bytes] = [0, 0];
    for (const [token, size] of this.#records) {
      if (this.#damaged.has(token)) continue;
      keys++;
      bytes += size;
    }
    return [keys, (bytes * 7) >>> 0, bytes];
  }

  found(): readonly number[] {
    const { statistics } = this;
    return [statistics.keysInSlot(SLOT), statistics.digestOfSlot(SLOT), statistics.dataBytes];
  }
}

test.each([1, 2, 3])('a large slot is counted part by part while it changes (seed %i)', (seed) => {
  const random = new SeededRandom(`recount ${seed}`);
  const records = new Records();
  for (let i = 0; i < RECORDS; i++) records.put(FIRST + i, 1 + random.integer(100));
  records.damage(FIRST + random.integer(RECORDS));
  expect(records.found()).not.toEqual(records.expected());
  for (let steps = 0; records.recount.has(SLOT); steps++) {
    records.recount.advance();
    for (let i = 0; i < 50; i++) {
      const token = FIRST + random.integer(RECORDS);
      if (random.chance(0.3)) records.remove(token);
      else records.put(token, 1 + random.integer(100));
    }
    if (steps < 5) records.damage(FIRST + random.integer(RECORDS));
    expect(steps).toBeLessThan(100);
  }
  expect(records.found()).toEqual(records.expected());
  expect(records.longestVisit).toBeLessThan(RECORDS / 4);
});
