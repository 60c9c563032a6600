/** What a salvage finds in a segment with zeroed sectors. `test/recovery` has the repairs that follow a salvage. */

import { expect, it } from 'vitest';
import { BATCH_HEADER_BYTES, BATCH_MARKER, SEGMENT_HEADER_BYTES } from '../../src/wal/format.js';
import { Salvage } from '../../src/wal/salvage.js';
import { DIRECTORY, END_PATH, entry, LogHarness, segmentPath } from './log-harness.js';

const ENTRIES = 100;
const SECTOR_BYTES = 512;

function salvageAfter({ disk }: LogHarness, damage: (segment: Buffer) => void): Salvage {
  const files = disk.snapshot();
  const segment = Buffer.from(files.get(segmentPath(1))!);
  damage(segment);
  disk.load(new Map(files).set(segmentPath(1), segment));
  return new Salvage({ disk, directory: DIRECTORY, owner: 0, endPath: END_PATH });
}

function zeroSecondBatch(segment: Buffer, intactBytes: number): void {
  const start = segment.indexOf(BATCH_MARKER, SEGMENT_HEADER_BYTES + 1);
  segment.fill(0, start + intactBytes, segment.indexOf(BATCH_MARKER, start + 1));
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
