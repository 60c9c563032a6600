/** The shortcuts that spare a starting node its passes over all slots. */
import { afterEach, expect, test, vi } from 'vitest';
import { isOneRun } from '../../../src/base/slot-runs.js';
import { SLOT_COUNT } from '../../../src/base/slots.js';
import { MemoryEngine } from '../../../src/engine/memory/memory-engine.js';
import { LocalSlots } from '../../../src/store/slots/local-slots.js';
import { SlotTable } from '../../../src/store/slots/slot-table.js';
import { ALL_SLOTS, TestMachine } from '../../support/nodes/test-machine.js';

afterEach(() => vi.restoreAllMocks());

test.each([0, 1, SLOT_COUNT - 1])('a table with another value in slot %i is not one run', (slot) => {
  for (const Values of [Uint8Array, Uint16Array, Float64Array]) {
    const values = new Values(SLOT_COUNT + 1).subarray(1).fill(3);
    expect(isOneRun(values)).toBe(true);
    values[slot] = 4;
    expect(isOneRun(values)).toBe(false);
  }
});

test('the only group takes its slots and opens a bucket without a call for each slot', () => {
  const transition = vi.spyOn(LocalSlots.prototype, 'transition');
  const clearSlot = vi.spyOn(MemoryEngine.prototype, 'clearSlot');
  const replica = new TestMachine({ engine: () => new MemoryEngine() });
  expect(replica.run('INCR', 'key')).toBe(1);
  expect([transition.mock.calls.length, clearSlot.mock.calls.length]).toEqual([0, 0]);
});

test('a range leaves a slot to the group that holds it', () => {
  const node = new LocalSlots();
  const holder = new SlotTable([{ first: SLOT_COUNT - 1, last: SLOT_COUNT - 1 }], node);
  const table = new SlotTable(ALL_SLOTS, node);
  expect([holder.heldSlots().length, table.heldSlots().length]).toEqual([1, SLOT_COUNT - 1]);
  expect(table.isEverySlotCurrent()).toBe(false);
});

test('one slot that is frozen, ahead, missing or taken over rules out the shortcut', () => {
  const table = new SlotTable(ALL_SLOTS, new LocalSlots());
  for (const change of [
    () => table.freeze([{ slot: 7, move: 1 }]),
    () => table.held.install(7, 10),
    () => table.held.transition('lose', 7, { state: 'missing', repair: { isDamaged: true } }),
    () => new SlotTable([], table.held.node).importSlots([{ slot: 7, move: 1 }]),
  ]) {
    table.restart();
    expect(table.isEverySlotCurrent()).toBe(true);
    change();
    expect(table.isEverySlotCurrent()).toBe(false);
  }
});
