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
};

function stall(changes: Partial<typeof STALLED>) {
  const { active, receiving, followerIndex, isSynced, term, index } = { ...STALLED, ...changes };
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
  const isCompleteAt = (nowMs: number): boolean =>
    tracker.reachesOnlyWith('receiver', index, leader, (id) => receiving.includes(id), nowMs);
  return { tracker, isCompleteAt };
}

test.each([
  ['the leader and a follower have synced them', {}, true],
  ['a majority responds without the receivers', { receiving: ['receiver'] }, false],
  ['the follower has not synced them', { followerIndex: 10 }, false],
  ['the leader has not synced them', { isSynced: false }, false],
  ['another member may have led in a term between', { term: 4 }, false],
  ['the slots reflect more than the leader has applied', { index: 11 }, false],
])('whether a receiver completes the majority of the entries if %s', (_case, changes, isComplete) => {
  expect(stall(changes).isCompleteAt(0)).toBe(isComplete);
});

test('a receiver completes a responding majority only when the entry is overdue, and a follower has synced it', () => {
  const { isCompleteAt } = stall({ receiving: ['receiver'] });
  expect([4000, 4001].map(isCompleteAt)).toEqual([false, true]);
  expect(stall({ receiving: ['receiver'], followerIndex: 10 }).isCompleteAt(4001)).toBe(false);
});

test('an entry gets twice the time after an overdue one, so that a slow disk does not restart every snapshot', () => {
  const { tracker, isCompleteAt } = stall({ receiving: ['receiver'] });
  expect(isCompleteAt(5000)).toBe(true);
  tracker.proposed(11, 10_000);
  expect([18_000, 18_001].map(isCompleteAt)).toEqual([false, true]);
  tracker.beginLeading(11);
  tracker.proposed(11, 20_000);
  expect(isCompleteAt(24_001)).toBe(true);
});
