/** When the receiver of a snapshot completes the majority that has synced the snapshot's entries. */
import { expect, test } from 'vitest';
import { DurableIndexTracker } from '../../../../src/replication/log/replica/durable-index-tracker.js';
import type { WriteAheadLog } from '../../../../src/wal/types.js';

/** The leader has applied entry 10 of term 2, and appended an entry without data in term 3. Of five voters, `dead` is silent. */
const STALLED = {
  active: ['follower', 'receiver', 'second'],
  receiving: ['receiver', 'second'],
  followerIndex: 11,
  isSynced: true,
  term: 3,
  index: 10,
  waitedMs: 4000,
};

test.each([
  ['the leader and a follower have synced them', {}, true],
  ['a majority responds without the receivers', { receiving: ['receiver'] }, false],
  ['that majority has not synced them in time', { receiving: ['receiver'], waitedMs: 4001 }, true],
  ['no follower has synced them in time', { followerIndex: 10, waitedMs: 4001 }, false],
  ['the follower has not synced them', { followerIndex: 10 }, false],
  ['the leader has not synced them', { isSynced: false }, false],
  ['another member may have led in a term between', { term: 4 }, false],
  ['the slots reflect more than the leader has applied', { index: 11 }, false],
])('whether a receiver completes the majority of the entries if %s', (_case, changes, isComplete) => {
  const { active, receiving, followerIndex, isSynced, term, index, waitedMs } = { ...STALLED, ...changes };
  const log = { syncsLater: true, demandSync: () => {} } as WriteAheadLog;
  const tracker = new DurableIndexTracker({ log, baseIndex: 0, mayForget: true, hangMs: 4000 });
  tracker.appended([{ index: 11, term, payload: Buffer.alloc(0) }]);
  tracker.proposed(11, 0);
  const leader = {
    member: 'leader',
    appliedIndex: 10,
    isSynced,
    groupLog: { term: (at: number) => (at <= 10 ? 2 : term) },
    status: () => ({
      term,
      configuration: { voters: ['leader', ...STALLED.active, 'dead'], outgoing: [], learners: [] },
      matchIndexes: new Map([['follower', followerIndex]]),
      activePeers: new Set(active),
    }),
  };
  expect(tracker.reachesOnlyWith('receiver', index, leader, (id) => receiving.includes(id), waitedMs)).toBe(
    isComplete,
  );
});
