/** The order of writes on a full disk. */
import { expect, test } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import { RetryingDisk } from '../../src/recovery/disk-space/retrying-disk.js';
import { ManualClock } from '../support/fakes/manual-env.js';
import { FaultyDisk } from '../wal/faulty-disk.js';

test('the log is not retried while the small reserve is lent to a map', () => {
  const clock = new ManualClock();
  const disk = new FaultyDisk();
  const full = new QuoinError('DISK_FULL', 'no space left');
  const events: string[] = [];
  disk.replaceInBackground = (_path, _bytes, callback) => {
    if (events.includes('lent')) clock.setTimer(300, () => callback(undefined));
    else callback(full);
  };
  const lendSpace = () => {
    events.push('lent');
    return () => events.push('reserved');
  };
  const retrying = new RetryingDisk({ disk, clock, onRefused: () => false, lendSpace });
  retrying.retryInBackground(
    (done) => {
      events.push('log');
      done(full);
    },
    () => {},
  );
  retrying.replaceInBackground('/data/newest-map.json', Buffer.from('{}'), () => {});
  clock.advance(400);
  expect(events).toEqual(['log', 'lent', 'reserved', 'log']);
});
