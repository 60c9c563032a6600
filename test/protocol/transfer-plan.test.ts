/** The rules of leadership transfer, as a table of facts and outcomes. */
import { expect, test } from 'vitest';
import {
  chooseSuccessors,
  type FollowerFacts,
  findTransferReasons,
  type LeaderFacts,
} from '../../src/protocol/transfer-plan.js';

const HEALTHY = { isActive: true, isVoter: true, isLogReplica: false, isLagging: false, isCaughtUp: true };
const STARVED = { isStarving: true, shouldHandOver: true, followsLead: false };
const OVERLOADED = { isStarving: true, shouldHandOver: false, followsLead: true };
const DECLINES = { isLagging: true, declinesLead: true };

/** The facts of a leader, or a reason that its core has found. */
type Leader = LeaderFacts | 'removed' | 'disk-hang';
type Follower = Partial<FollowerFacts>;

/** n2 has a longer log than n3, and a random choice takes the last candidate. */
function describePlan(cause: Leader, n2: Follower, n3: Follower, tried: string[] = []): string {
  const followers = [
    { ...HEALTHY, id: 'n2', matchIndex: 10, ...n2 },
    { ...HEALTHY, id: 'n3', matchIndex: 9, ...n3 },
  ];
  const leader = typeof cause === 'string' ? {} : cause;
  const reason = typeof cause === 'string' ? cause : findTransferReasons(leader)[0]?.reason;
  const successors = reason && chooseSuccessors(reason, { leader, followers, tried, random: () => 0.9 });
  return successors === undefined ? 'stays' : `${reason}: ${successors.join(' or ') || 'waits'}`;
}

// biome-ignore format: The rows are aligned as a table.
test.each<[leader: Leader, n2: Follower, n3: Follower, outcome: string]>([
  [{},                                            {},                     {},                      'stays'],
  [{ isStopping: true },                          {},                     {},                      'shutdown: n2 or n3'],
  [{ isStopping: true },                          {},                     { matchIndex: 11 },      'shutdown: n3 or n2'],
  [{ isStopping: true },                          { isLagging: true },    {},                      'shutdown: n3'],
  [{ isStopping: true },                          { isLagging: true },    { isLagging: true },     'shutdown: n2 or n3'],
  [{ isStopping: true },                          { isActive: false },    { isVoter: false },      'shutdown: waits'],
  [{ isStopping: true, isDiskFull: true },        { isDiskFull: true },   { isLogReplica: true },  'shutdown: n2'],
  ['removed',                                     { isLagging: true },    {},                      'removed: n3'],
  [{ isLogReplica: true },                        { isLogReplica: true }, {},                      'log-replica: n3'],
  ['disk-hang',                                   {},                     {},                      'disk-hang: n2'],
  ['disk-hang',                                   {},                     { matchIndex: 10 },      'disk-hang: n3'],
  [{ isStateMissing: true },                      {},                     {},                      'state-missing: n3'],
  [{ isStateMissing: true },                      { isActive: false },    { isLogReplica: true },  'state-missing: waits'],
  [{ isStateMissing: true },                      {},                     { isVoter: false },      'state-missing: n2'],
  [{ areSlotsMissing: true },                     { isLagging: true },    { isVoter: false },      'slots-missing: n2'],
  [{ areSlotsMissing: true },                     {},                     { isLagging: true },     'slots-missing: n2'],
  [{ isDiskFull: true, preferred: 'n3' },         {},                     {},                      'disk-full: n2'],
  [{ isDiskFull: true },                          { isDiskFull: true },   { mayBeStopping: true }, 'stays'],
  [{ isDiskFull: true },                          { isLagging: true },    DECLINES,                'disk-full: n3'],
  [{ isFarBehind: true },                         DECLINES,               {},                      'lagging: n3'],
  [{ isFarBehind: true },                         { isLagging: true },    { isLagging: true },     'stays'],
  [{ starvation: STARVED, isFarBehind: true },    {},                     {},                      'starved: n2'],
  [{ starvation: STARVED },                       DECLINES,               DECLINES,                'stays'],
  [{ preferred: 'n3' },                           {},                     {},                      'preferred: n3'],
  [{ preferred: 'n3' },                           {},                     { isActive: false },     'preferred: waits'],
  [{ preferred: 'n3' },                           {},                     { isCaughtUp: false },   'preferred: waits'],
  [{ preferred: 'n3', uncommittedBytes: 5e6 },    {},                     {},                      'preferred: waits'],
  [{ preferred: 'n3' },                           {},                     { isLagging: true },     'stays'],
  [{ preferred: 'n3' },                           {},                     { isDiskFull: true },    'stays'],
  [{ preferred: 'n3' },                           {},                     { mayBeStopping: true }, 'stays'],
  [{ preferred: 'n3', starvation: OVERLOADED },   {},                     {},                      'stays'],
  [{ preferred: 'n3', isServingLongReads: true }, {},                     {},                      'stays'],
])('leader %j with n2 %j and n3 %j: %s', (leader, n2, n3, outcome) => {
  expect(describePlan(leader, n2, n3)).toBe(outcome);
});

test('a leader that lacks slots first tries its most urgent reason to choose a healthy successor', () => {
  expect(findTransferReasons({ areSlotsMissing: true, isDiskFull: true, preferred: 'n2' })).toEqual([
    { reason: 'disk-full', pause: 'growing' },
    { reason: 'slots-missing', pause: 'fixed' },
  ]);
});

test('the member that was asked last is the last choice', () => {
  expect(describePlan({ isStopping: true }, {}, {}, ['n2'])).toBe('shutdown: n3 or n2');
  expect(describePlan({ isDiskFull: true }, {}, {}, ['n2', 'n3', 'n2'])).toBe('disk-full: n3');
});
