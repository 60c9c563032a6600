/** Virtual time for tests of a client whose cluster is a script, or a fake node without sockets. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { afterAll, aroundEach, onTestFinished, vi } from 'vitest';
import { QuoinError } from '../../../src/base/errors.js';
import { REAL_RUNTIME, SYSTEM_CLOCK } from '../../../src/client/timers.js';

/** A call to a fake node takes two iterations of the event loop, and no test chains this many without a timer. */
const SETTLING_ITERATIONS = 200;

type StartTimer = (callback: () => void, delayMs?: number) => unknown;

const ownWork = new AsyncLocalStorage<true>();

/**
 * A file that counts timers calls this first. Files share a process, and what an earlier one has left running, such as a client that
 * reconnects, then keeps its real timers.
 */
export function separateTimers(): void {
  aroundEach((runTest) => ownWork.run(true, runTest));
  afterAll(() => ownWork.disable());
}

/** Until the test ends, time starts at the beginning of 2030, and passes only in `pass`. Random pauses have their middle value. */
export function useVirtualTime(): void {
  const { setTimeout, setInterval } = globalThis;
  vi.useFakeTimers({
    toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'Date', 'performance'],
    now: Date.UTC(2030, 0, 1),
    shouldClearNativeTimers: true,
  });
  const fakes = { setTimeout: globalThis.setTimeout, setInterval: globalThis.setInterval };
  const isSeparated = ownWork.getStore() === true;
  const choose = (fake: StartTimer, real: StartTimer): StartTimer =>
    Object.assign(
      (...args: Parameters<StartTimer>) => (isSeparated && !ownWork.getStore() ? real : fake)(...args),
      fake,
    );
  Object.assign(globalThis, {
    setTimeout: choose(fakes.setTimeout, setTimeout),
    setInterval: choose(fakes.setInterval, setInterval),
  });
  const real = { ...REAL_RUNTIME };
  Object.assign(REAL_RUNTIME, { startTimer: SYSTEM_CLOCK.startTimer, random: () => 0.5 });
  onTestFinished(() => {
    Object.assign(REAL_RUNTIME, real);
    Object.assign(globalThis, fakes);
    vi.useRealTimers();
  });
}

/** Runs everything that waits for no timer. */
export async function settle(): Promise<void> {
  for (let left = SETTLING_ITERATIONS; left > 0; left--) await new Promise(setImmediate);
}

/** Lets time pass. The consequences of each timer are complete before the next one fires. */
export async function pass(durationMs: number): Promise<void> {
  await settle();
  let isOver = false;
  setTimeout(() => {
    isOver = true;
  }, durationMs);
  while (!isOver) {
    vi.advanceTimersToNextTimer();
    await settle();
  }
}

export function sleep(durationMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, durationMs));
}

export const hang = (): Promise<never> => new Promise(() => {});

/** Returns an object whose `outcome` is `pending`, and later the result, the code of a `QuoinError`, or another error. */
export function observe(call: Promise<unknown>): { readonly outcome: unknown } {
  const observed: { outcome: unknown } = { outcome: 'pending' };
  call.then(
    (result) => {
      observed.outcome = result;
    },
    (error: unknown) => {
      observed.outcome = error instanceof QuoinError ? error.code : error;
    },
  );
  return observed;
}
