/** When a replica counts as up to date, so that an operator may stop the next node. */
import { expect, test } from 'vitest';
import { CatchUpTracker } from '../../../../src/replication/log/replica/reads/catch-up.js';
import { ManualClock } from '../../../support/fakes/manual-env.js';

/** Returns a tracker whose first barrier, at the applied index 1, has passed after this time. */
function start(tookMs = 0) {
  const clock = new ManualClock();
  const tracker = new CatchUpTracker(clock);
  expect([tracker.isCaughtUp, tracker.isDue(1)]).toEqual([false, true]);
  tracker.noteRequested(1);
  clock.advance(tookMs);
  expect(tracker.isDue(1)).toBe(false);
  tracker.passed();
  return { clock, tracker };
}

test.each([
  [5000, true],
  [5001, false],
])(
  'a barrier that takes %i ms proves that a replica is up to date (%s), or is repeated at once',
  (tookMs, isCaughtUp) => {
    const { tracker } = start(tookMs);
    expect([tracker.isCaughtUp, tracker.isDue(2)]).toEqual([isCaughtUp, !isCaughtUp]);
  },
);

test('an idle group gets no further barrier, and stays up to date', () => {
  const { clock, tracker } = start();
  clock.advance(60_000);
  expect([tracker.isDue(1), tracker.isCaughtUp, tracker.isDue(2)]).toEqual([false, true, true]);
});

test('a replica whose barriers fail is up to date for 30 seconds more, and then needs a quick one', () => {
  const { clock, tracker } = start();
  for (const passedMs of [20_000, 10_000]) {
    tracker.noteRequested(2).refused();
    expect(tracker.isDue(2)).toBe(false);
    clock.advance(passedMs);
    expect([tracker.isDue(2), tracker.isCaughtUp]).toEqual([true, true]);
  }
  clock.advance(1);
  expect([tracker.isCaughtUp, tracker.isDue(2)]).toEqual([false, true]);
  tracker.noteRequested(2);
  clock.advance(6000);
  tracker.passed();
  expect(tracker.isCaughtUp).toBe(false);
});

test('a replica needs a new barrier after more than a second without a leader, but not after two shorter gaps', () => {
  const { clock, tracker } = start();
  const states = [1000, 1000, 1001].map((gapMs) => {
    tracker.missLeader();
    clock.advance(gapMs);
    tracker.missLeader();
    return [tracker.isCaughtUp, tracker.isDue(1)].join();
  });
  expect(states).toEqual(['true,false', 'true,false', 'false,true']);
});
