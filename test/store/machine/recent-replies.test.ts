/** Replies that are too large for a session stay available to retries, within bounds of time and memory. */
import { expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { LIMITS } from '../../../src/base/limits.js';
import { RecentReplies } from '../../../src/store/sessions/recent-replies.js';

test('a reply is kept for a minute and the time of its transfer, from the first sweep on', () => {
  const recent = new RecentReplies();
  recent.add('session', 1, 7, 500 * LIMITS.slowestBytesPerMs);
  const found = [0, LIMITS.recentReplyMs + 499, LIMITS.recentReplyMs + 500].map((passedMs) => {
    recent.expire(1_000_000 + passedMs);
    return recent.find('session', 1);
  });
  expect(found).toEqual([7, 7, undefined]);
});

test.each([
  [
    [40, 40, 20],
    [1, 2, 3],
  ],
  [
    [40, 40, 40, 40],
    [3, 4],
  ],
  [[40, 150], [2]],
  [[40, 250], []],
])('of replies with %j bytes, a budget of 100 keeps %j', (sizes, kept) => {
  onTestFinished(changeLimits({ maxRecentReplyBytes: 100, maxRequestBytes: 200 }));
  const recent = new RecentReplies();
  // A replay adds each reply again.
  for (const [at, sizeBytes] of sizes.entries())
    for (let times = 0; times < 2; times++) recent.add('session', at + 1, at + 1, sizeBytes);
  expect(sizes.flatMap((_, at) => recent.find('session', at + 1) ?? [])).toEqual(kept);
});
