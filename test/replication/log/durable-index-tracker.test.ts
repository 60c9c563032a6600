/** Which entries a log with `sync: never` makes durable before it acknowledges them. */
import { expect, test } from 'vitest';
import { DurableIndexTracker } from '../../../src/replication/log/replica/durable-index-tracker.js';
import { END_PATH, entry, LogHarness } from '../../wal/log-harness.js';

test.each([
  ['keeps a write to a group that must not forget, such as that of the map', false, 'write', 1],
  ['keeps an entry without data', true, '', 1],
  ['loses a write to any other group', true, 'write', 0],
])('a power failure after the commit %s', (_, mayForget, payload, lastIndex) => {
  const harness = new LogHarness({ sync: 'never', endPath: END_PATH });
  const entries = [entry(1, 1, payload)];
  harness.log.append(1, entries);
  new DurableIndexTracker({ log: harness.log, baseIndex: 0, mayForget }).appended(entries);
  expect(harness.commit()).toBeUndefined();
  harness.disk.crash(() => 0);
  expect(harness.reopen().group(1).lastIndex()).toBe(lastIndex);
});
