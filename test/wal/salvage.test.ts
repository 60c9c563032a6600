/** What a salvage finds in a segment whose header is gone. `test/recovery` has the repairs that follow a salvage. */

import { expect, it } from 'vitest';
import { Salvage } from '../../src/wal/salvage.js';
import { DIRECTORY, END_PATH, entry, LogHarness, segmentPath } from './log-harness.js';

const ENTRIES = 100;
const SECTOR_BYTES = 512;

it.each(['always', 'interval'] as const)(
  'finds the entries behind a zeroed first sector when syncs are %s',
  (sync) => {
    const harness = new LogHarness({ endPath: END_PATH, sync });
    for (let index = 1; index <= ENTRIES; index++) {
      harness.log.append(1, [entry(index, 1, 'x'.repeat(100))]);
      harness.log.demandSync();
      harness.commit();
    }
    const { disk } = harness;
    const files = disk.snapshot();
    const path = segmentPath(1);
    disk.load(new Map(files).set(path, Buffer.from(files.get(path)!).fill(0, 0, SECTOR_BYTES)));
    const salvage = new Salvage({ disk, directory: DIRECTORY, owner: 0, endPath: END_PATH });
    // The sector has a part of the first four batches.
    expect(
      salvage.groups
        .get(1)
        ?.heldAfter(0)
        .map(({ index }) => index),
    ).toEqual(Array.from({ length: ENTRIES - 4 }, (_, position) => position + 5));
  },
);
