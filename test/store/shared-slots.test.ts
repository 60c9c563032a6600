/** The groups of a node share its engines, so one copy of a migrating slot may serve the source and the target. */

import { describe, expect, test } from 'vitest';
import { ByteReader } from '../../src/base/encoding/bytes.js';
import { PartsWriter } from '../../src/base/encoding/parts-writer.js';
import { toElementsBucketId } from '../../src/base/key-mapping.js';
import { computeSlot } from '../../src/base/slots.js';
import { encodeFreeze } from '../../src/store/slots/slot-entries.js';
import { bucketOf, bytes, recordsOf, TestMachine } from '../support/nodes/test-machine.js';

const SLOT = computeSlot(bytes('k'));
const MOVE = { slot: SLOT, move: 300 };

function createFrozenSource(): TestMachine {
  const source = new TestMachine({ keys: 'spread' });
  source.run('SET', 'k', 'v');
  source.apply(encodeFreeze([MOVE]));
  return source;
}

/** Creates the replicas of a node that is in both groups, after the target has taken the frozen slot over. */
function createSharingNode(): { readonly source: TestMachine; readonly target: TestMachine } {
  const source = createFrozenSource();
  const target = new TestMachine({ keys: 'spread', slots: [], beside: source });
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
    const restarted = new TestMachine({ keys: 'spread' });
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
    new TestMachine({ keys: 'spread', slots: [], beside }).machine.incomingSlots.isSuperseded({
      slot: SLOT,
      move,
    });

  test('is superseded when the node owns the slot through a later one', () => {
    const { source, target } = createSharingNode();
    importSlot(source, target);
    expect([MOVE.move - 1, MOVE.move + 1].map((move) => isSuperseded(target, move))).toEqual([true, false]);
  });

  test('is superseded when the node fetches the slot for a later one', () => {
    const target = new TestMachine({ keys: 'spread', slots: [] });
    target.machine.incomingSlots.begin(MOVE);
    expect([MOVE.move - 1, MOVE.move].map((move) => isSuperseded(target, move))).toEqual([true, false]);
  });
});

describe('elements that another group of the node has written first', () => {
  const members = Array.from({ length: 200 }, (_, member) => member);

  /** The node's replica of the first owner has missed that half of the set was removed. */
  function createLaggingNode(buckets = [bucketOf(0)]) {
    const [lagging, owner] = [new TestMachine({ keys: 'spread' }), new TestMachine({ keys: 'spread' })];
    const target = new TestMachine({ slots: [], beside: lagging, buckets });
    target.machine.transfers.installBucket(bucketOf(0));
    for (const replica of [lagging, owner]) replica.run('SADD', 'k', ...members);
    owner.run('SREM', 'k', ...members.slice(100));
    owner.apply(encodeFreeze([MOVE]));
    target.machine.incomingSlots.begin(MOVE);
    return { owner, target };
  }

  test.each([
    ['as a whole', [bucketOf(0)], []],
    ['by sections', [bucketOf(0)], [0, 0]],
    ['before the log has opened the bucket', [], []],
  ])('are replaced when their slot is imported %s', (_how, buckets, sections) => {
    const { owner, target } = createLaggingNode(buckets);
    for (const stream = owner.machine.transfers.streamSlot(SLOT, sections); !stream.isDone;) {
      const writer = new PartsWriter();
      stream.write(writer, Number.POSITIVE_INFINITY);
      target.machine.transfers.installSlotPart(SLOT, new ByteReader(Buffer.concat(writer.takeParts())));
    }
    target.machine.incomingSlots.complete(MOVE);
    importSlot(owner, target);
    expect(recordsOf(target.machine, SLOT).length).toBe(101);
    expect(target.run('SISMEMBER', 'k', 150)).toBe(0);
  });

  test('are removed with the state of the group that has taken their slot over', () => {
    const { target } = createLaggingNode();
    target.machine.reset();
    expect(target.engines.open(bucketOf(toElementsBucketId(0))).keyCount()).toBe(0);
  });
});
