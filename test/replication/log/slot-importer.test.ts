/** The import of a slot on a node whose replica of the source group is created at different moments. */
import { expect, test, vi } from 'vitest';
import { ByteWriter } from '../../../src/base/encoding/bytes.js';
import { MESSAGE } from '../../../src/peers/frame.js';
import { SlotImporter } from '../../../src/replication/log/migration/slot-importer.js';
import type { LocalSourceReplica } from '../../../src/replication/log/migration/types.js';
import type { SlotReplica } from '../../../src/replication/log/transfer/slot-replica.js';
import { CONTENT } from '../../../src/replication/log/transfer/slot-transfer-codec.js';
import { createStateMachine } from '../../../src/store/machine/state-machine.js';
import { LocalSlots } from '../../../src/store/slots/local-slots.js';
import { TestEngines } from '../../support/fakes/reference-engine.js';

const SLOT = 7;
const SOURCE = 1;
const TARGET = 2;
const ORDER = {
  freeze: { from: SOURCE, index: 0, term: 0 },
  slots: [{ slot: SLOT, move: 5, isFrozen: false }],
};

function createNode(draws: number[] = []) {
  const shared = { engines: new TestEngines(), localSlots: new LocalSlots() };
  const sendMessage = vi.fn();
  const clock = { nowMs: 0 };
  let source: LocalSourceReplica | undefined;
  const host = {
    env: { clock: { monotonicMs: () => clock.nowMs }, random: { integer: () => draws.shift() ?? 0 } },
    peers: { connected: () => true, beginMessage: () => undefined },
    driver: { schedule: () => {} },
    checkpointer: { request: () => {} },
    slots: {
      map: () => ({ groups: [{ id: SOURCE, members: ['n2'] }] }),
      getLogNumber: (group: number) => group,
      findLocalReplica: () => source,
      toNode: sendMessage,
    },
  };
  const machine = createStateMachine({ group: TARGET, slots: [], ...shared });
  const replica: unknown = { group: TARGET, isReady: true, machine, host };
  return {
    // The importer uses only this small part of a replica and its host.
    importer: new SlotImporter(replica as SlotReplica<typeof machine>),
    clock,
    machine,
    countRequests: () => sendMessage.mock.calls.filter(([, , kind]) => kind === MESSAGE.slotRequest).length,
    createSource: () => {
      const machine = createStateMachine({ group: SOURCE, slots: [{ first: SLOT, last: SLOT }], ...shared });
      source = { machine, isReady: true, hasApplied: () => false };
      return machine.slotTable;
    },
  };
}

test('a slot that the source holds on this node is not fetched', () => {
  const { importer, createSource, countRequests } = createNode();
  expect(createSource().isOwnedHere(SLOT)).toBe(true);
  importer.ordered('n3', ORDER);
  expect(countRequests()).toBe(0);
});

test('a fetch continues when the log of the source begins on this node meanwhile', () => {
  const { importer, createSource, countRequests } = createNode();
  importer.ordered('n3', ORDER);
  expect(countRequests()).toBe(1);
  expect(createSource().isOwnedHere(SLOT)).toBe(false);
  importer.tick(1500);
  expect(countRequests()).toBe(2);
});

test('a transfer whose random id collides with an open one starts in the next tick', () => {
  const { importer, countRequests } = createNode([4, 4, 9]);
  importer.ordered('n3', { ...ORDER, slots: [...ORDER.slots, { slot: SLOT + 1, move: 6, isFrozen: false }] });
  expect(countRequests()).toBe(1);
  importer.tick(20);
  expect(countRequests()).toBe(2);
});

/** Returns the last chunk of transfer 1, which ends after an early part of the slot, or has none of it. */
function encodeLastChunk(hasPart: boolean): Buffer {
  const writer = new ByteWriter();
  // These are the transfer, the number, the mark of the last chunk, the index, the term and the count of buckets.
  for (const field of [1, 0, 1, 0, 0, 0]) writer.u8(field);
  writer.u32(Number(hasPart));
  if (!hasPart) return writer.take();
  writer.u16(SLOT);
  writer.u8(CONTENT.part);
  writer.u32(0);
  return writer.take();
}

test.each([
  ['keeps breaking off are no progress', [true, true, true, true, true], 2000],
  ['has only refused before are progress', [false, false, false, false, true], 5000],
])('the parts of a member that %s for a log that waits', (_name, haveParts, progressMs) => {
  const { importer, clock, machine } = createNode();
  machine.transfers.installSlotPart = () => {};
  const slotImport: unknown = {
    slots: [{ slot: SLOT, move: 5 }],
    freeze: { from: SOURCE, index: 9, term: 1 },
  };
  // The importer reads only these fields of the entry.
  expect(importer.awaitImport(slotImport as Parameters<SlotImporter['awaitImport']>[0])).toBe(true);
  for (const hasPart of haveParts) {
    clock.nowMs += 1000;
    importer.tick(clock.nowMs);
    importer.onChunk('n2', encodeLastChunk(hasPart));
    importer.tick(clock.nowMs);
  }
  expect(importer.awaitedDataAtMs).toBe(progressMs);
});
