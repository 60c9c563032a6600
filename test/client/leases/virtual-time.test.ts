/** The virtual time of these tests, in a process that other files have used before. */
import { afterAll, expect, test, vi } from 'vitest';
import { separateTimers, sleep, useVirtualTime } from '../../support/fakes/virtual-time.js';

separateTimers();

const earlier = { rounds: 0, isOver: false };
const loop = (async () => {
  for (; !earlier.isOver; earlier.rounds++) await sleep(1);
})();
afterAll(() => {
  earlier.isOver = true;
  return loop;
});

test('a loop that began before the test keeps its real timers', async () => {
  useVirtualTime();
  void sleep(1000);
  const { rounds } = earlier;
  while (earlier.rounds < rounds + 3 && vi.getTimerCount() === 1) await new Promise(setImmediate);
  expect(vi.getTimerCount()).toBe(1);
});
