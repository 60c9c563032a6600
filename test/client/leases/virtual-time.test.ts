/** The virtual time of these tests, in a process that other files have used before. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { sleep, useVirtualTime } from '../../support/fakes/virtual-time.js';

test('a loop that began before virtual time keeps its real timers', async () => {
  let rounds = 0;
  let timer: ReturnType<typeof setTimeout> | undefined;
  const repeat = (): void => {
    rounds++;
    timer = setTimeout(repeat, 1);
  };
  repeat();
  onTestFinished(() => clearTimeout(timer));
  useVirtualTime();
  void sleep(1000);
  while (rounds < 2) await new Promise(setImmediate);
  expect(vi.getTimerCount()).toBe(1);
});
