import { expect, test } from 'vitest';
import { decode, encode } from '../../../../src/base/encoding/codec.js';
import {
  SLOT_PROGRESS,
  SLOT_REQUEST,
  type SlotRequest,
} from '../../../../src/replication/log/transfer/slot-transfer-codec.js';
import {
  PHASE,
  SNAPSHOT_ACKNOWLEDGEMENT,
  SNAPSHOT_MESSAGE,
  type SnapshotMessage,
} from '../../../../src/replication/log/transfer/snapshot-codec.js';

const HEAD: SnapshotMessage = {
  kind: 'head',
  snapshotId: 300,
  term: 7,
  baseIndex: 300,
  baseTerm: 7,
  metadata: Buffer.from('head'),
  configuration: { voters: ['n1'], outgoing: [], learners: ['n2'] },
};

test.each<readonly [SnapshotMessage, string]>([
  [HEAD, '01ac0207ac02070468656164' + '0bff0101026e310001026e32'],
  [{ kind: 'end', snapshotId: 300, term: 7 }, '02ac0207'],
  [{ kind: 'gone', snapshotId: 300, term: 7 }, '03ac0207'],
])('snapshot messages keep their byte format', (message, bytes) => {
  expect(encode(SNAPSHOT_MESSAGE, message).toString('hex')).toBe(bytes);
  expect(decode(SNAPSHOT_MESSAGE, Buffer.from(bytes, 'hex'))).toEqual(message);
});

test('progress reports for snapshots and slots keep their byte format', () => {
  const acknowledgement = { snapshotId: 300, phase: PHASE.fetched, reflectsIndex: 130, lackedSlots: 2 };
  expect(encode(SNAPSHOT_ACKNOWLEDGEMENT, acknowledgement).toString('hex')).toBe('ac0201820102');
  expect(encode(SLOT_PROGRESS, { transferId: 300, next: 2 }).toString('hex')).toBe('ac0202');
  expect(PHASE).toEqual({ fetching: 0, fetched: 1, durable: 2 });
});

test('a slot request round-trips through its codec', () => {
  const request: Omit<SlotRequest, 'movement'> = {
    transferId: 300,
    since: 130,
    lastChange: { version: 5000, timeMs: 1_700_000_000_000 },
    wantsSalvage: true,
    slots: [
      { slot: 16_383, move: 0, fingerprint: 2 ** 52 - 1, sections: [] },
      { slot: 1, move: 300, fingerprint: 0, sections: [0, 77] },
    ],
  };
  for (const movement of [undefined, { logNumber: 2, term: 3, isRepeated: true }]) {
    const sent = { ...request, movement };
    expect(decode(SLOT_REQUEST, encode(SLOT_REQUEST, sent))).toEqual(sent);
  }
});
