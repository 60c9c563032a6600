import { afterEach, describe, expect, test, vi } from 'vitest';
import { VersionClock } from '../../src/client/transport/version-clock.js';
import { versionMs } from '../../src/protocol/time/hybrid-clock.js';

const TIME_MS = 1_800_000_000_000;

afterEach(() => {
  vi.restoreAllMocks();
});

/** Returns a clock that was synchronized by a report with no round-trip time, at local monotonic time 0. */
function knowing(): { readonly clock: VersionClock; readonly at: (nowMs: number) => void } {
  const now = vi.spyOn(performance, 'now').mockReturnValue(0);
  const clock = new VersionClock();
  clock.learn(TIME_MS, 0, 0);
  return { clock, at: (nowMs) => void now.mockReturnValue(nowMs) };
}

describe('client-assigned versions', () => {
  test('are undefined until a node has reported the time', () => {
    expect(new VersionClock().next()).toBeUndefined();
  });

  test('follow cluster time, increase, and exceed the version that they replace', () => {
    const { clock, at } = knowing();
    at(5000);
    const versions = Array.from({ length: 300 }, () => clock.next() ?? 0);
    expect(versionMs(versions[0]!)).toBe(TIME_MS + 5000);
    expect(versions).toEqual([...new Set(versions)].sort((one, other) => one - other));
    const far = versions.at(-1)! + 1_000_000;
    expect(clock.next(far)).toBeGreaterThan(far);
    expect(clock.next()).toBeGreaterThan(far);
  });

  test('use the most precise time report, until a later one contradicts it', () => {
    const { clock, at } = knowing();
    // This report took 400 ms and agrees with the first.
    clock.learn(TIME_MS + 1100, 800, 1200);
    at(1000);
    expect(versionMs(clock.next() ?? 0)).toBe(TIME_MS + 1000);
    // The machine has slept for a minute, which its monotonic clock did not count.
    clock.learn(TIME_MS + 62_000, 2000, 2000);
    at(2000);
    expect(versionMs(clock.next() ?? 0)).toBe(TIME_MS + 62_000);
  });
});
