/** When a member counts as lagging, and when it takes over. `../../lagging-members.virtual.test.ts` has whole nodes. */
import { describe, expect, test, vi } from 'vitest';
import { DeferredTakeover } from '../../../../src/replication/log/leadership/deferred-takeover.js';
import { MemberLag } from '../../../../src/replication/log/leadership/member-lag.js';
import { ManualClock } from '../../../support/fakes/manual-env.js';

/** The member n1, with an election timeout of a second, after it has run for that long. */
function start() {
  const lag = new MemberLag('n1', 1000);
  let nowMs = 0;
  const pass = (durationMs: number, commitIndex: number, appliedIndex: number, tickMs = 50): void => {
    for (const untilMs = nowMs + durationMs; nowMs < untilMs;) {
      nowMs += tickMs;
      lag.tick(nowMs, commitIndex, appliedIndex);
    }
  };
  pass(1100, 1, 1);
  return { lag, pass };
}

describe('this member', () => {
  test('lags after a quarter of an election timeout, and is far behind after four', () => {
    const { lag, pass } = start();
    const states = [300, 50, 3700, 50].map((durationMs) => {
      pass(durationMs, 2, 1);
      return [lag.isLagging('n1'), lag.isFarBehind].join();
    });
    expect(states).toEqual(['false,false', 'true,false', 'true,false', 'true,true']);
    pass(50, 2, 2);
    expect([lag.isLagging('n1'), lag.isFarBehind]).toEqual([false, false]);
  });

  test('stays far behind while later entries are committed, and forgets entries that are lost', () => {
    const { lag, pass } = start();
    for (let index = 2; index < 200; index++) pass(50, index, 1);
    expect(lag.isFarBehind).toBe(true);
    pass(50, 1, 1);
    expect(lag.isFarBehind).toBe(false);
  });

  test('does not lag because of one pause, or of the reads that it has answered', () => {
    const { lag, pass } = start();
    pass(50, 2, 1);
    pass(60_000, 2, 1, 60_000);
    lag.excuse(50);
    pass(50, 2, 1);
    expect(lag.isLagging('n1')).toBe(false);
    pass(50, 2, 1);
    expect(lag.isLagging('n1')).toBe(true);
  });

  test.each([0, 1])('lags from its start if it has a backlog (applied: %i of 1)', (appliedIndex) => {
    const lag = new MemberLag('n1', 1000);
    lag.tick(0, 1, appliedIndex);
    expect(lag.isLagging('n1')).toBe(appliedIndex === 0);
  });
});

describe('another member', () => {
  test('lags if its report is half an election timeout behind, or the next two are missing', () => {
    const { lag, pass } = start();
    pass(550, 2, 2);
    lag.reported('n2', 1);
    pass(50, 2, 2);
    lag.reported('n3', 1);
    const listLagging = () => ['n2', 'n3', 'n4'].filter((member) => lag.isLagging(member));
    expect(listLagging()).toEqual(['n3']);
    pass(2000, 2, 2);
    expect(listLagging()).toEqual(['n2', 'n3']);
  });

  test('lags after its death until it reports again, unless it has never reported', () => {
    const { lag } = start();
    lag.reported('n2', 1);
    for (const member of ['n2', 'n3']) lag.noteDeath(member);
    expect([lag.isLagging('n2'), lag.isLagging('n3'), lag.declinesLead('n2')]).toEqual([true, false, false]);
    lag.reported('n2', 1);
    expect(lag.isLagging('n2')).toBe(false);
  });

  test('declines the lead by reporting no entry, except in a new group', () => {
    const { lag, pass } = start();
    pass(1000, 2, 2);
    const fresh = new MemberLag('n1', 1000);
    for (const each of [lag, fresh]) each.reported('n2', 0);
    lag.reported('n3', 1);
    expect([lag.declinesLead('n2'), lag.declinesLead('n3'), fresh.declinesLead('n2')]).toEqual([
      true,
      false,
      false,
    ]);
  });
});

test.each([
  [100, 1],
  [101, 0],
])(
  'a member that applies its backlog %i ms after a request takes over only within a heartbeat interval',
  (afterMs, calls) => {
    const clock = new ManualClock();
    let hasBacklog = true;
    const takeover = new DeferredTakeover(clock, 100, () => hasBacklog);
    const takeOver = vi.fn();
    expect(takeover.holds(takeOver)).toBe(true);
    takeover.resume();
    expect(takeOver).not.toHaveBeenCalled();
    clock.advance(afterMs);
    hasBacklog = false;
    takeover.resume();
    takeover.resume();
    expect(takeOver).toHaveBeenCalledTimes(calls);
    expect(takeover.holds(takeOver)).toBe(false);
  },
);
