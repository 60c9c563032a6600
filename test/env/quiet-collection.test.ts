import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { collectWhenQuiet } from '../../src/env/real/quiet-collection.js';

const MINUTE_MS = 60_000;
const collect = vi.fn();
let processorUs: number;
let usedBytes: number;
let stop: () => void;

beforeEach(() => {
  processorUs = 0;
  usedBytes = 2 ** 30;
  collect.mockReset();
  vi.useFakeTimers();
  vi.stubGlobal('gc', collect);
  vi.spyOn(process, 'cpuUsage').mockImplementation((before) => ({
    user: processorUs - (before?.user ?? 0),
    system: 0,
  }));
  stop = collectWhenQuiet(() => usedBytes);
});

afterEach(() => {
  stop();
  vi.useRealTimers();
  vi.unstubAllGlobals();
  vi.restoreAllMocks();
});

test('a pause between bursts of work causes no collection, even if memory was freed', () => {
  for (let burst = 0; burst < 5; burst++) {
    processorUs += 500_000;
    vi.advanceTimersByTime(MINUTE_MS);
    usedBytes -= 2 ** 26;
    vi.advanceTimersByTime(MINUTE_MS);
  }
  expect(collect).not.toHaveBeenCalled();
});

test('an idle process collects three times, and again only when memory was freed', () => {
  collect.mockImplementation(() => {
    processorUs += 500_000;
  });
  vi.advanceTimersByTime(60 * MINUTE_MS);
  expect(collect).toHaveBeenCalledTimes(3);
  usedBytes = 0;
  vi.advanceTimersByTime(MINUTE_MS);
  expect(collect).toHaveBeenCalledTimes(6);
});
