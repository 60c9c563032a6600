/** A node has one copy of a slot, with one holder and one state. */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { ByteReader } from '../../src/base/encoding/bytes.js';
import { PartsWriter } from '../../src/base/encoding/parts-writer.js';
import { computeSlot } from '../../src/base/slots.js';
import { encodeForget, encodeFreeze } from '../../src/store/slots/slot-entries.js';
import { CURRENT_COPY, EMPTY_COPY, SLOT_TRANSITIONS } from '../../src/store/slots/slot-states.js';
import { bytes, recordsOf, TestMachine } from '../support/nodes/test-machine.js';

const SLOT = computeSlot(bytes('k'));
const MOVE = { slot: SLOT, move: 300 };

function createOwner(value = 'v'): TestMachine {
  const owner = new TestMachine({ keys: 'spread' });
  owner.run('SET', 'k', value);
  return owner;
}

/** Creates the replicas of a node that is in both groups, after the freeze. */
function createNode(): { readonly source: TestMachine; readonly target: TestMachine } {
  const source = createOwner();
  source.apply(encodeFreeze([MOVE]));
  return { source, target: new TestMachine({ keys: 'spread', slots: [], beside: source }) };
}

function importSlot(source: TestMachine, target: TestMachine, moved = MOVE): void {
  target.apply(source.machine.migrationApplier.encodeImportFetched([moved], { from: 1, index: 3, term: 1 }));
}

function sendRecords(from: TestMachine, to: TestMachine): void {
  for (const stream = from.machine.transfers.streamSlot(SLOT); !stream.isDone;) {
    const writer = new PartsWriter();
    stream.write(writer, Number.POSITIVE_INFINITY);
    to.machine.transfers.installSlotPart(SLOT, new ByteReader(Buffer.concat(writer.takeParts())));
  }
}

function getState({ machine }: TestMachine): string {
  return machine.slotTable.held.getCopy(SLOT).state;
}

describe('the copy of a slot', () => {
  test('passes from the source to the target, and outlives the forget entry', () => {
    const { source, target } = createNode();
    expect([source, target].map(getState)).toEqual(['current', 'empty']);
    target.machine.incomingSlots.takeOver(MOVE);
    expect([source, target].map(getState)).toEqual(['empty', 'fetched']);
    importSlot(source, target);
    source.apply(encodeForget([MOVE]));
    expect([source, target].map(getState)).toEqual(['empty', 'current']);
    expect(target.run('GET', 'k')).toEqual(Buffer.from('v'));
  });

  test('leaves no record when its holder forgets it', () => {
    const { source } = createNode();
    source.apply(encodeForget([MOVE]));
    expect(getState(source)).toBe('empty');
    expect(recordsOf(source.machine, SLOT)).toEqual([]);
  });

  test('is ahead after a snapshot, until the log has passed it', () => {
    const member = createOwner();
    sendRecords(createOwner('new'), member);
    expect(getState(member)).toBe('installing');
    member.machine.transfers.setSlotReflects(SLOT, member.index + 1);
    member.run('SET', 'k', 'new');
    expect(getState(member)).toBe('ahead');
    member.run('SET', 'k', 'newer');
    expect(getState(member)).toBe('current');
  });

  test('is current again when the log has reached it with empty entries', () => {
    const member = createOwner();
    sendRecords(createOwner('new'), member);
    member.machine.transfers.setSlotReflects(SLOT, member.index + 2);
    member.apply(Buffer.alloc(0));
    expect(getState(member)).toBe('ahead');
    member.apply(Buffer.alloc(0));
    expect(getState(member)).toBe('current');
  });

  test('reflects what its sender has applied, even if the sender of the metadata was further ahead', () => {
    const [leader, sender, member] = [createOwner(), createOwner(), createOwner()];
    leader.machine.transfers.setSlotReflects(SLOT, leader.index + 1);
    member.machine.replaceState(leader.machine.encodeMetadata());
    sendRecords(sender, member);
    member.machine.transfers.setSlotReflects(SLOT, sender.index);
    member.run('SET', 'k', 'new');
    expect(member.run('GET', 'k')).toEqual(Buffer.from('new'));
  });

  test('is not changed by a late transfer once it is fetched', () => {
    const { target } = createNode();
    target.machine.incomingSlots.takeOver(MOVE);
    sendRecords(createOwner('stale'), target);
    expect(recordsOf(target.machine, SLOT).map(({ value }) => String(value))).toEqual(['v']);
  });

  test('does not count as frozen while a snapshot overwrites it', () => {
    const { source } = createNode();
    sendRecords(createOwner(), source);
    expect(source.machine.slotTable.isFrozenOnNode(SLOT, MOVE.move)).toBe(false);
  });

  test('does not go missing through the snapshot of a group that has lost it to another', () => {
    const { source, target } = createNode();
    target.machine.incomingSlots.takeOver(MOVE);
    const sender = createNode().source;
    sender.machine.declareMissing([SLOT]);
    source.machine.replaceState(sender.machine.encodeMetadata());
    expect([...source.machine.missingSlots]).toEqual([]);
  });

  test('does not pass for up to date when a damaged slot returns without its data', () => {
    const { source } = createNode();
    source.machine.declareMissing([SLOT], true);
    importSlot(createOwner(), source, { slot: SLOT, move: MOVE.move + 1 });
    source.machine.slotRepairs.recordsRepaired([SLOT]);
    expect([...source.machine.missingSlots]).toEqual([SLOT]);
  });
});

describe('an assertion stops', () => {
  test('a group that gives up the slot of another', () => {
    const { held } = createNode().target.machine.slotTable;
    expect(() => held.transition('forget', SLOT, EMPTY_COPY)).toThrow('only its holder may forget');
  });

  test('the import of a partial copy', () => {
    const { machine } = createNode().target;
    machine.incomingSlots.begin(MOVE);
    expect(() => machine.slotTable.held.transition('import', SLOT, CURRENT_COPY)).toThrow(
      'from fetching to current',
    );
  });

  test('a group that takes a whole copy for an earlier migration', () => {
    const { source, target } = createNode();
    target.machine.incomingSlots.takeOver(MOVE);
    const { incomingSlots, slotTable } = source.machine;
    expect(() => incomingSlots.begin({ slot: SLOT, move: MOVE.move - 1 })).toThrow('only its target');
    expect(() => slotTable.held.transition('load', SLOT, CURRENT_COPY, 0)).toThrow('only its owner');
    expect(getState(target)).toBe('fetched');
  });

  test('the hand-over of a slot that is not frozen', () => {
    const { machine } = new TestMachine({ keys: 'spread', slots: [], beside: createOwner() });
    expect(() => machine.incomingSlots.takeOver(MOVE)).toThrow('only a whole, frozen slot');
  });

  test('an entry on a partly installed state', () => {
    const member = createOwner();
    sendRecords(createOwner(), member);
    expect(() => member.run('SET', 'k', 'w')).toThrow('partly installed');
  });
});

test('the architecture page shows every transition', () => {
  const page = readFileSync(new URL('../../docs/architecture.md', import.meta.url), 'utf8');
  const rows = Object.entries(SLOT_TRANSITIONS).map(
    ([event, { from, to, by }]) => `| \`${event}\` | ${[from].flat().join(', ')} | ${to} | ${by} |`,
  );
  expect(rows.filter((row) => !page.includes(row))).toEqual([]);
});
