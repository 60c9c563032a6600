/** Which entries a log with `sync: never` makes durable before it acknowledges them. */
import { expect, test } from 'vitest';
import { EMPTY_CONFIGURATION, encodeConfiguration } from '../../../src/protocol/configuration-codec.js';
import { DurableIndexTracker } from '../../../src/replication/log/replica/durable-index-tracker.js';
import { encodeCut } from '../../../src/store/slots/slot-entries.js';
import { END_PATH, entry, LogHarness } from '../../wal/log-harness.js';

test.each([
  ['keeps a write to a group that must not forget, such as that of the map', false, 'write', 1],
  ['keeps an entry without data', true, '', 1],
  ['loses a write to any other group', true, 'write', 0],
])('a power failure after the commit %s', (_, mayForget, payload, lastIndex) => {
  const harness = new LogHarness({ sync: 'never', endPath: END_PATH });
  const entries = [entry(1, 1, payload)];
  harness.log.append(1, entries);
  new DurableIndexTracker({ log: harness.log, baseIndex: 0, mayForget, hangMs: 4000 }).appended(entries);
  expect(harness.commit()).toBeUndefined();
  harness.disk.crash(() => 0);
  expect(harness.reopen().group(1).lastIndex()).toBe(lastIndex);
});

test.each([
  ['without data', Buffer.alloc(0)],
  ['with a configuration', encodeConfiguration(EMPTY_CONFIGURATION)],
  ['about slots', encodeCut(1)],
])('an entry %s settles the log, and a write does not', (_, payload) => {
  const tracker = new DurableIndexTracker({
    log: new LogHarness({ sync: 'never' }).log,
    baseIndex: 2,
    mayForget: true,
    hangMs: 4000,
  });
  tracker.applied(entry(3, 1, 'write'));
  expect([
    tracker.reaches(2),
    tracker.isDue(3),
    tracker.reaches(4),
    tracker.reaches(1),
    tracker.isDue(3),
  ]).toEqual([true, false, false, true, true]);
  tracker.proposed(4, 0);
  expect([tracker.isDue(3), tracker.isDue(4)]).toEqual([false, true]);
  tracker.applied({ index: 4, term: 1, payload });
  expect([tracker.index, tracker.isDue(4)]).toEqual([4, false]);
});
