/** The groups of a node share its engines, so one copy of a migrating slot may serve the source and the target. */
import { describe, expect, test } from 'vitest';
import { computeSlot } from '../../src/base/slots.js';
import { encodeFreeze } from '../../src/store/slots/slot-entries.js';
import { bytes, recordsOf, TestMachine } from '../support/nodes/test-machine.js';

const SLOT = computeSlot(bytes('k'));
const MOVE = { slot: SLOT, move: 300 };

function createFrozenSource(): TestMachine {
  const source = new TestMachine();
  source.run('SET', 'k', 'v');
  source.apply(encodeFreeze([MOVE]));
  return source;
}

/** Creates the replicas of a node that is in both groups, after the target has taken the frozen slot over. */
function createSharingNode(): { readonly source: TestMachine; readonly target: TestMachine } {
  const source = createFrozenSource();
  const target = new TestMachine({ slots: [], beside: source });
  target.machine.incomingSlots.takeOver(MOVE);
  return { source, target };
}

function importSlot(source: TestMachine, target: TestMachine): void {
  target.apply(source.machine.migrationApplier.encodeImportFetched([MOVE], { from: 1, index: 3, term: 1 }));
}

function listValues({ machine }: TestMachine): string[] {
  return recordsOf(machine, SLOT).map(({ value }) => value.toString());
}

describe('a frozen slot that the target has taken over on a node', () => {
  test('stays on other members of the source when that node sends them a snapshot', () => {
    const member = createFrozenSource();
    member.machine.replaceState(createSharingNode().source.machine.encodeMetadata());
    expect(member.machine.slotTable.hasFrozen(SLOT, MOVE.move)).toBe(true);
    expect(listValues(member)).toEqual(['v']);
  });

  test('is still taken over after a restart of that node', () => {
    const restarted = new TestMachine();
    restarted.machine.restoreMetadata(createSharingNode().source.machine.encodeMetadata());
    expect(restarted.machine.slotTable.isHeld(SLOT)).toBe(false);
  });

  test('can be sent to new members of the source until the target imports it', () => {
    const { source, target } = createSharingNode();
    expect(source.machine.slotTable.isHeldSince(SLOT, 0)).toBe(true);
    importSlot(source, target);
    expect(source.machine.slotTable.isHeldSince(SLOT, 0)).toBe(false);
  });

  test('returns to the source when the node leaves the target', () => {
    const { source, target } = createSharingNode();
    const checkpointBefore = source.machine.encodeMetadata();
    target.machine.incomingSlots.returnTo(source.machine.slotTable);
    target.machine.reset();
    target.machine.release();
    expect(source.machine.slotTable.hasFrozen(SLOT, MOVE.move)).toBe(true);
    expect(listValues(source)).toEqual(['v']);
    expect(source.machine.encodeMetadata()).not.toEqual(checkpointBefore);
  });

  test('does not return after its import, because commands may have changed it', () => {
    const { source, target } = createSharingNode();
    importSlot(source, target);
    target.machine.incomingSlots.returnTo(source.machine.slotTable);
    expect(source.machine.slotTable.isHeld(SLOT)).toBe(false);
  });
});

describe('a migration that a replica has not seen the end of', () => {
  const isSuperseded = (beside: TestMachine, move: number): boolean =>
    new TestMachine({ slots: [], beside }).machine.incomingSlots.isSuperseded({ slot: SLOT, move });

  test('is superseded when the node owns the slot through a later one', () => {
    const { source, target } = createSharingNode();
    importSlot(source, target);
    expect([MOVE.move - 1, MOVE.move + 1].map((move) => isSuperseded(target, move))).toEqual([true, false]);
  });

  test('is superseded when the node fetches the slot for a later one', () => {
    const target = new TestMachine({ slots: [] });
    target.machine.incomingSlots.begin(MOVE);
    expect([MOVE.move - 1, MOVE.move].map((move) => isSuperseded(target, move))).toEqual([true, false]);
  });
});
