/** What a salvage finds in a segment with zeroed sectors. `test/recovery` has the repairs that follow a salvage. */

import { expect, it } from 'vitest';
import { type NodeDescription, toNodeId } from '../../src/cluster/map.js';
import { describeLostEnd } from '../../src/recovery/log-repair/salvaged-log.js';
import {
  BATCH_HEADER_BYTES,
  BATCH_MARKER,
  ENTRY_OVERHEAD_BYTES,
  RECORD_PREFIX_BYTES,
  SEGMENT_HEADER_BYTES,
} from '../../src/wal/format.js';
import { Salvage } from '../../src/wal/salvage.js';
import { DIRECTORY, END_PATH, entry, LogHarness, segmentPath } from './log-harness.js';

const ENTRIES = 100;
const SECTOR_BYTES = 512;

function salvageAfter({ disk }: LogHarness, damage: (segment: Buffer) => Buffer, number = 1): Salvage {
  const files = disk.snapshot();
  const segment = damage(Buffer.from(files.get(segmentPath(number))!));
  disk.load(new Map(files).set(segmentPath(number), segment));
  return new Salvage({ disk, directory: DIRECTORY, owner: 0, endPath: END_PATH });
}

function zeroSecondBatch(segment: Buffer, intactBytes: number): Buffer {
  const start = segment.indexOf(BATCH_MARKER, SEGMENT_HEADER_BYTES + 1);
  return segment.fill(0, start + intactBytes, segment.indexOf(BATCH_MARKER, start + 1));
}

it.each(['always', 'interval'] as const)(
  'finds the entries behind a zeroed first sector when syncs are %s',
  (sync) => {
    const harness = new LogHarness({ endPath: END_PATH, sync });
    for (let index = 1; index <= ENTRIES; index++) {
      harness.log.append(1, [entry(index, 1, 'x'.repeat(100))]);
      harness.log.demandSync();
      harness.commit();
    }
    const salvage = salvageAfter(harness, (segment) => segment.fill(0, 0, SECTOR_BYTES));
    // The sector has a part of the first four batches.
    expect(
      salvage.groups
        .get(1)
        ?.heldAfter(0)
        .map(({ index }) => index),
    ).toEqual(Array.from({ length: ENTRIES - 4 }, (_, position) => position + 5));
  },
);

it.each([
  ['with its header', 0],
  ['behind its header', BATCH_HEADER_BYTES],
])('does not trust the records before a batch that is zeroed %s', (_, intactBytes) => {
  const harness = new LogHarness({ endPath: END_PATH });
  harness.log.saveHardState(1, { term: 1, votedFor: 'a' });
  harness.log.append(1, [entry(1, 1), entry(2, 1)]);
  harness.commit();
  harness.log.saveHardState(1, { term: 2, votedFor: 'b' });
  harness.log.append(1, [entry(2, 2)]);
  harness.commit();
  harness.log.append(1, [entry(3, 2)]);
  harness.commit();
  const salvage = salvageAfter(harness, (segment) => zeroSecondBatch(segment, intactBytes));
  const group = salvage.groups.get(1)!;
  expect(group.isHardStateKnown).toBe(false);
  expect(group.summarize(0).spans).toEqual([{ first: 3, last: 3, term: 2 }]);
});

it('does not take a zeroed vote and an empty entry for one entry', () => {
  const harness = new LogHarness({ endPath: END_PATH });
  harness.log.saveHardState(1, { term: 1, votedFor: 'n1' });
  harness.log.append(1, [entry(1, 1)]);
  harness.commit();
  harness.log.saveHardState(1, { term: 2, votedFor: 'n2' });
  harness.log.append(1, [entry(2, 2, '')]);
  harness.commit();
  harness.log.append(1, [entry(3, 2)]);
  harness.commit();
  expect(
    salvageAfter(harness, (segment) => zeroSecondBatch(segment, 0)).groups.get(1)!.isHardStateKnown,
  ).toBe(false);
});

it("does not take a zeroed vote and another group's reset for the entries that the reset skips", () => {
  for (let skipped = 2; skipped <= 6; skipped++) {
    const harness = new LogHarness({ endPath: END_PATH });
    harness.log.saveHardState(1, { term: 1, votedFor: 'n1' });
    harness.log.append(2, [entry(1, 1)]);
    harness.commit();
    harness.log.saveHardState(1, { term: 2, votedFor: 'n2' });
    harness.log.resetTo(2, 1 + skipped, 1);
    harness.commit();
    harness.log.append(2, [entry(2 + skipped, 1)]);
    harness.commit();
    const salvage = salvageAfter(harness, (segment) => zeroSecondBatch(segment, 0));
    expect(salvage.groups.get(1)!.isHardStateKnown, `${skipped} entries`).toBe(false);
  }
});

it.each([
  ['zeroed', (segment: Buffer, at: number) => segment.fill(0, at)],
  ['truncated', (segment: Buffer, at: number) => segment.subarray(0, at)],
])('reports a lost write at whichever byte the last batch is %s', (_, cut) => {
  const payload = 'x'.repeat(20);
  const batchBytes = BATCH_HEADER_BYTES + 2 * (ENTRY_OVERHEAD_BYTES + payload.length);
  const self = { id: toNodeId('n1') } as NodeDescription;
  const unreported = Array.from({ length: batchBytes }, (_, position) => position).filter((intactBytes) => {
    const harness = new LogHarness({ endPath: END_PATH });
    harness.log.append(1, [entry(1, 1)]);
    harness.commit();
    harness.log.append(1, [entry(2, 1, payload), entry(3, 1, payload)]);
    harness.commit();
    const salvage = salvageAfter(harness, (segment) =>
      cut(segment, segment.lastIndexOf(BATCH_MARKER) + intactBytes),
    );
    const group = salvage.groups.get(1)!;
    return group.isReadable && !describeLostEnd(group, self, true).mayLackOwnWrites;
  });
  expect(unreported).toEqual([]);
});

it.each([
  ['in one batch', false],
  ['around a batch header', true],
])('trusts the vote of another group when two entries %s are damaged', (_, isSplit) => {
  const harness = new LogHarness({ endPath: END_PATH });
  harness.log.saveHardState(2, { term: 1, votedFor: 'n1' });
  harness.log.append(1, [entry(1, 1), entry(2, 1, 'second')]);
  if (isSplit) harness.commit();
  harness.log.append(1, [entry(3, 1, 'third'), entry(4, 1)]);
  harness.commit();
  const salvage = salvageAfter(harness, (segment) => {
    for (const payload of ['second', 'third']) segment.write('????', segment.indexOf(payload));
    if (isSplit) segment.write('????', segment.lastIndexOf(BATCH_MARKER));
    return segment;
  });
  expect(salvage.groups.get(2)!.isHardStateKnown).toBe(true);
});

const overwrite = (payload: string) => (segment: Buffer) => {
  segment.write('????', segment.indexOf(payload));
  return segment;
};

it.each(['entry', 'vote'])(
  "does not take a damaged %s for another group's entry in a deleted segment",
  (kind) => {
    const harness = new LogHarness({ endPath: END_PATH, segmentBytes: 1024 });
    harness.log.append(2, [entry(1, 1, 'x'.repeat(1100))]);
    harness.commit();
    harness.log.saveHardState(1, { term: 1, votedFor: 'n1' });
    harness.log.append(1, [entry(1, 1)]);
    harness.commit();
    if (kind === 'entry') harness.log.append(1, [entry(2, 1, 'damaged')]);
    else harness.log.saveHardState(1, { term: 2, votedFor: 'damaged' });
    harness.log.append(2, [entry(2, 1)]);
    harness.commit();
    harness.log.compact(2, 1);
    harness.commit();
    harness.log.append(2, [entry(3, 1)]);
    harness.commit();
    expect(harness.disk.exists(segmentPath(1))).toBe(false);
    const group = salvageAfter(harness, overwrite('damaged'), 2).groups.get(1)!;
    expect([group.isEndKnown, group.isHardStateKnown]).toEqual([false, false]);
  },
);

it.each([
  ['one bit', 35],
  ['several bytes', 1000],
])('does not overlook the record that a length with %s changed leads past', (_, payloadBytes) => {
  const harness = new LogHarness({ endPath: END_PATH });
  harness.log.append(1, [entry(1, 1)]);
  harness.log.append(2, [entry(1, 1)]);
  harness.commit();
  harness.log.append(2, [entry(2, 1, 'damaged')]);
  harness.log.append(1, [entry(2, 1, 'x'.repeat(payloadBytes))]);
  harness.log.append(2, [entry(3, 1)]);
  harness.commit();
  const salvage = salvageAfter(harness, (segment) => {
    const at = segment.indexOf('damaged') - ENTRY_OVERHEAD_BYTES;
    segment.writeUInt32LE(segment.readUInt32LE(at) + ENTRY_OVERHEAD_BYTES + payloadBytes, at);
    return segment;
  });
  expect(salvage.groups.get(1)!.isEndKnown).toBe(false);
});

/** Overwrites the group, the kind and the index of the entry with this payload. */
const overwriteHeader = (payload: string) => (segment: Buffer) => {
  segment.write('????????', segment.indexOf(payload) - ENTRY_OVERHEAD_BYTES + RECORD_PREFIX_BYTES);
  return segment;
};

it('trusts another group when the only lost record lies between two entries that lack one', () => {
  const harness = new LogHarness({ endPath: END_PATH });
  harness.log.append(2, [entry(1, 1)]);
  harness.log.append(1, [entry(1, 1), entry(2, 1, 'damaged'), entry(3, 1)]);
  harness.commit();
  expect(salvageAfter(harness, overwriteHeader('damaged')).groups.get(2)!.isEndKnown).toBe(true);
});

it('does not take an entry whose group is zeroed for one of group 0', () => {
  const harness = new LogHarness({ endPath: END_PATH });
  for (const group of [0, 1]) harness.log.append(group, [entry(1, 1)]);
  harness.log.append(1, [entry(2, 1, 'damaged')]);
  harness.log.append(0, [entry(2, 1)]);
  harness.commit();
  const salvage = salvageAfter(harness, (segment) => {
    const at = segment.indexOf('damaged') - ENTRY_OVERHEAD_BYTES;
    return segment.fill(0, at + 4, at + 12);
  });
  expect(salvage.groups.get(1)!.isEndKnown).toBe(false);
});
