import { describe, expect, test } from 'vitest';
import { patchMethod } from '../../sim/patch.js';
import { ByteReader, ByteWriter } from '../../src/base/encoding/bytes.js';
import { computeSlot } from '../../src/base/slots.js';
import { SOURCES } from '../../src/commands/internal/scripts/sources.js';
import { SLOT_MOVED } from '../../src/store/machine/roles.js';
import { SessionTable } from '../../src/store/sessions/sessions.js';
import { IncomingSlots } from '../../src/store/slots/incoming-slots.js';
import { LocalSlots } from '../../src/store/slots/local-slots.js';
import { MigrationApplier } from '../../src/store/slots/migration-applier.js';
import { encodeForget, encodeFreeze, FREEZE, readSlotEntry } from '../../src/store/slots/slot-entries.js';
import { SlotTable } from '../../src/store/slots/slot-table.js';
import { testCaughtBugs } from '../support/caught-bugs.js';
import { effort } from '../support/effort.js';
import { bytes, plain, START_MS, TestMachine } from '../support/nodes/test-machine.js';
import { encodeAdopt } from './earlier-entries.js';
import { problemOf } from './slot-world.js';

const SLOT = computeSlot(bytes('k'));
const MOVE = { slot: SLOT, move: 300 };

describe('a slot that moves', () => {
  test('keeps the byte format of its log entries', () => {
    const source = new TestMachine({ keys: 'spread' });
    source.run('SET', 'k', 'v');
    expect(encodeFreeze([MOVE]).toString('hex')).toBe('020101000000cd1dac02');
    expect(encodeForget([MOVE]).toString('hex')).toBe('020301000000cd1dac02');
    source.apply(encodeFreeze([MOVE]));
    expect(encodeAdopt(source.machine, [MOVE]).toString('hex')).toBe(
      '020201000000cd1dac02806080d095ffbc310102000764656661756c740472616674066d656d6f72790000100123456789abcdef80d095ffbc31010016000123456789abcdef80d095ffbc31010100cd1d01030100000000016b01760300',
    );
  });

  test('lets no late attempt of an acknowledged command happen in the new group', () => {
    const source = new TestMachine({ keys: 'spread' });
    const taker = new TestMachine({ keys: 'spread', slots: [] });
    source.run('INCR', 'k');
    // The client has acknowledged the first command's reply, so only that fact is remembered.
    source.run('SET', 'elsewhere', 'v');
    source.apply(encodeFreeze([MOVE]));
    taker.apply(encodeAdopt(source.machine, [MOVE]));
    expect(plain(taker.run('INCR', 'k'))).toContain('carried out before');
    expect(plain(taker.run('GET', 'k'))).toBe('1');
  });

  test('is refused by its old group, and goes on in the new one with versions and time above the old ones', () => {
    const source = new TestMachine({ keys: 'spread' });
    const taker = new TestMachine({ keys: 'spread', slots: [] });
    for (let i = 0; i < 10; i++) source.run('INCR', 'k');
    source.nowMs += 60_000;
    source.run('SET', '{k}short', 'v', 'PX', 1000);
    source.nowMs += 2000;
    source.run('SET', '{k}long', 'v', 'PX', 100_000);
    const version = Number(plain(source.run('quoin.version', 'k')));
    source.apply(encodeFreeze([MOVE]));
    for (const command of ['GET', 'INCR']) expect(source.run(command, 'k')).toBe(SLOT_MOVED);
    expect(source.run('DBSIZE')).toBe(0);
    expect(taker.run('INCR', 'k')).toBe(SLOT_MOVED);
    taker.apply(encodeAdopt(source.machine, [MOVE]));
    // The clock of the new group's leader is behind.
    expect(taker.nowMs).toBe(START_MS);
    expect(plain(taker.run('MGET', 'k', '{k}short', '{k}long'))).toEqual(['10', null, 'v']);
    expect(taker.run('quoin.version', 'k')).toBe(version);
    // One client writes to both.
    taker.sequence = source.sequence;
    taker.run('INCR', 'k');
    expect(Number(plain(taker.run('quoin.version', 'k')))).toBeGreaterThan(version + 2 * 4096);
  });
});

test('slots that a replica gives up are held by the next one of the group on the same node', () => {
  const localSlots = new LocalSlots();
  const slots = [{ first: 0, last: 9 }];
  const left = new SlotTable(slots, localSlots);
  expect(new SlotTable(slots, localSlots).isOwnedHere(3)).toBe(false);
  left.held.release();
  expect(new SlotTable(slots, localSlots).isOwnedHere(3)).toBe(true);
});

function withoutNextVersion(payload: Buffer): Buffer {
  const { reader } = readSlotEntry(payload);
  FREEZE.read(reader);
  SOURCES.read(reader);
  const start = reader.position;
  reader.varint();
  return Buffer.concat([payload.subarray(0, start), Buffer.from([0]), payload.subarray(reader.position)]);
}

describe('slots that move between groups which share engines', () => {
  test.each(Array.from({ length: effort(30, 6) }, (_, seed) => seed))(
    'lose nothing and repeat nothing, whatever is replayed when (seed %i)',
    (seed) => expect(problemOf(`slots ${seed}`)).toBeUndefined(),
  );

  test.each([31, 44])('reach a replica whose snapshot waits for a slot in parts (seed %i)', (seed) => {
    expect(problemOf(`slots ${seed}`)).toBeUndefined();
  });

  test('leave no keys at a replica that restarts during a snapshot', () => {
    expect(problemOf('slots 134')).toBeUndefined();
  });

  test.each<readonly [string, () => () => void]>([
    [
      'a replica that is behind writes what is another group’s',
      () =>
        patchMethod(
          SlotTable.prototype,
          'isOwnedHere',
          (original) =>
            function (this: SlotTable, slot) {
              return this.slots.owns(slot) || original.call(this, slot);
            },
        ),
    ],
    [
      'what sessions know does not move',
      () => patchMethod(SessionTable.prototype, 'importSlot', () => () => {}),
    ],
    [
      'versions start again',
      () =>
        patchMethod(
          MigrationApplier.prototype,
          'encodeImportFetched',
          (original) =>
            function (this: MigrationApplier, slots, freeze) {
              return withoutNextVersion(original.call(this, slots, freeze));
            },
        ),
    ],
  ])('fail the check when %s', (_bug, plant) => {
    const restore = plant();
    try {
      const isFound = (seed: number): boolean => {
        try {
          return problemOf(`bug ${seed}`) !== undefined;
        } catch {
          return true;
        }
      };
      expect(Array.from({ length: 20 }, (_, seed) => seed).some(isFound)).toBe(true);
    } finally {
      restore();
    }
  });
});

test('a fetched slot is still whole after a restart', () => {
  const [before, after] = [0, 1].map(() => new IncomingSlots(new SlotTable([], new LocalSlots()).held));
  before!.begin(MOVE);
  before!.complete(MOVE);
  const writer = new ByteWriter();
  before!.write(writer, 2);
  after!.read(new ByteReader(writer.take()), true);
  expect(after!.hasFrozen(MOVE.slot, MOVE.move)).toBe(true);
});

testCaughtBugs({ 'fetched-slots-forgotten': 'still whole after a restart' });
