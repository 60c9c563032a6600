import { expect, test } from 'vitest';
import { SLOT_COUNT } from '../../../src/base/slots.js';
import type { ClusterMap } from '../../../src/cluster/map.js';
import { MESSAGE } from '../../../src/peers/frame.js';
import { computeShard } from '../../../src/placement/modulo.js';
import { MigratedSlots } from '../../../src/replication/log/migration/migrated-slots.js';
import { LocalSlots } from '../../../src/store/slots/local-slots.js';
import { SlotTable } from '../../../src/store/slots/slot-table.js';

/** Its group is 1 of one group, 2 of two and 4 of four. */
const SLOT = Array.from({ length: SLOT_COUNT }, (_, slot) => slot).find(
  (slot) => computeShard(slot, 4) === 3,
)!;

/** A map with this number of groups, where all slots are at their owner. */
function mapOf(count: number): ClusterMap {
  return {
    epoch: count,
    clusterName: 'test',
    clusterId: 'test',
    nodes: [],
    groups: Array.from({ length: count }, (_, index) => ({ id: index + 1, members: [`n${index}`] })),
    slotOwners: Uint16Array.from({ length: SLOT_COUNT }, (_, slot) => computeShard(slot, count) + 1),
    buckets: [],
    nextBucketId: 3,
  };
}

/** A map in which all slots have returned to the first of two shards, which has these members. */
function buildHalving(members: readonly string[]): ClusterMap {
  return { ...mapOf(1), shardCounts: [2, 1], groups: [{ id: 1, members }, mapOf(2).groups[1]!] };
}

/** A group that had all slots of one group, or none. */
class Fixture {
  readonly table: SlotTable;
  readonly sent: unknown[] = [];
  readonly given: MigratedSlots;
  isHeldByAll = true;

  constructor(group: number) {
    this.table = new SlotTable(group === 1 ? [{ first: 0, last: SLOT_COUNT - 1 }] : [], new LocalSlots());
    this.given = new MigratedSlots({
      group,
      table: this.table,
      host: {
        toLeader: (to, kind, body) => void this.sent.push({ to, kind, body }),
        toNode: (node, to, kind) => void this.sent.push({ node, to, kind }),
      },
      isHeldByAll: () => this.isHeldByAll,
    });
  }
}

test('a migrated slot is forgotten once its target confirms it, or has migrated it on', () => {
  const { given, sent } = new Fixture(1);
  const moved = { slot: SLOT, move: 2 };
  expect(given.requestConfirmation(mapOf(4), [moved])).toEqual([moved]);
  expect([given.requestConfirmation(mapOf(2), [moved]), sent]).toEqual([
    [],
    [{ to: 2, kind: MESSAGE.keptSlotsRequest, body: expect.any(Buffer) }],
  ]);
  const { body } = sent[0] as { readonly body: Buffer };
  const receiver = new Fixture(2);
  expect(receiver.given.handleConfirmationRequest(mapOf(2), 'n0', body)).toEqual({
    lost: [{ ...moved, from: 1 }],
    unconfirmed: [],
  });
  receiver.table.importSlots([moved]);
  receiver.isHeldByAll = false;
  expect([receiver.given.handleConfirmationRequest(mapOf(2), 'n0', body), receiver.sent]).toEqual([
    { lost: [], unconfirmed: [moved] },
    [],
  ]);
  receiver.isHeldByAll = true;
  receiver.given.handleConfirmationRequest(mapOf(2), 'n0', body);
  expect(receiver.sent).toEqual([{ node: 'n0', to: 1, kind: MESSAGE.keptSlots }]);
});

test('a slot that the log still owns is attributed to the migration that moved it away', () => {
  const { given, table } = new Fixture(1);
  const overlooked = given.overlooked(mapOf(4));
  expect(overlooked).toHaveLength((SLOT_COUNT * 3) / 4);
  expect(overlooked.find(({ slot }) => slot === SLOT)).toEqual({ slot: SLOT, move: 2 });
  table.freeze(overlooked);
  expect(given.overlooked(mapOf(4))).toEqual([]);
});

test('a slot that has left and returned unseen is frozen, and comes again once it is forgotten', () => {
  const halving = buildHalving(['n0', 'replica']);
  const [left, returned] = [
    { slot: SLOT, move: 2 },
    { slot: SLOT, move: 3 },
  ];
  const { given, table } = new Fixture(1);
  // Nothing shows yet that the log is older than the halving.
  expect(given.overlooked(halving)).toEqual([]);
  table.freeze([{ slot: SLOT + 1, move: 2 }]);
  expect(given.overlooked(halving)).toHaveLength(SLOT_COUNT / 2 - 1);
  table.freeze(given.overlooked(halving));
  const source = new Fixture(2);
  source.given.requestConfirmation(halving, [returned]);
  const { body } = source.sent[0] as { readonly body: Buffer };
  expect(given.handleConfirmationRequest(halving, 'n1', body).lost).toEqual([]);
  table.forget(given.requestConfirmation(halving, [left]));
  expect(given.handleConfirmationRequest(halving, 'n1', body).lost).toEqual([{ ...returned, from: 2 }]);
});

test('a single node that Quoin 0.8 has let begin again during a halving keeps the slots that had returned', () => {
  const { given, table } = new Fixture(1);
  // Its new log began with all slots, and froze those that had yet to return.
  table.freeze([{ slot: SLOT + 1, move: 2 }]);
  expect(given.overlooked(buildHalving(['n0']))).toHaveLength(0);
});
