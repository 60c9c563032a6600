/** Which shares of the CPU count as starvation. */
import { expect, test } from 'vitest';
import { StarvationMeter } from '../../src/env/starvation-meter.js';

/** The parts of each 100 ms in which the whole process is stopped, the loop waits in the run queue, and the loop computes. */
interface Period {
  readonly stoppedMs?: number;
  readonly queuedMs?: number;
  readonly processorMs: number;
  /** The CPU time of the other threads. */
  readonly backgroundMs?: number;
  readonly isEmbedded?: boolean;
}

function measure({
  stoppedMs = 0,
  queuedMs = 0,
  processorMs,
  backgroundMs = 0,
  isEmbedded = false,
}: Period): number {
  let nowMs = 0;
  const meter = new StarvationMeter({
    readProcessorMs: () => (nowMs / 100) * processorMs,
    readQueuedMs: () => (nowMs / 100) * queuedMs,
    process: { isEmbedded, readAllThreadsMs: () => (nowMs / 100) * (processorMs + backgroundMs) },
  });
  while (nowMs < 6000) {
    meter.measure(nowMs);
    nowMs += meter.planSleep(nowMs, 25);
    if (nowMs % 100 > 100 - stoppedMs) nowMs = Math.ceil(nowMs / 100) * 100;
  }
  return meter.measure(nowMs);
}

test.each<[string, Period]>([
  ['a quota of 3 %', { stoppedMs: 97, processorMs: 3 }],
  ['3 % beside other processes', { queuedMs: 97, processorMs: 3 }],
  ['a quota of 5 % for all threads', { stoppedMs: 97, processorMs: 3, backgroundMs: 2 }],
  [
    '3 % beside the threads of its application',
    { queuedMs: 97, processorMs: 3, backgroundMs: 97, isEmbedded: true },
  ],
])('a loop with %s starves', (_name, period) => {
  expect(measure(period)).toBeGreaterThan(4000);
});

test.each<[string, Period]>([
  ['has a quota of a quarter of a core', { stoppedMs: 75, queuedMs: 75, processorMs: 25 }],
  ['leaves that quota to other threads', { stoppedMs: 75, queuedMs: 75, processorMs: 2 }],
  ['spends that quota on several cores at once', { stoppedMs: 92, processorMs: 2, backgroundMs: 23 }],
  [
    'is embedded and shares that quota with its background threads',
    { stoppedMs: 92, processorMs: 6, backgroundMs: 19, isEmbedded: true },
  ],
  ['shares a core with seven others', { queuedMs: 87, processorMs: 13 }],
  ['waits for the disk', { processorMs: 2 }],
  ['runs a long command', { processorMs: 100 }],
])('a loop that %s does not starve', (_name, period) => {
  expect(measure(period)).toBeLessThan(1000);
});

test('one pause of a minute counts for less than a second', () => {
  const meter = new StarvationMeter({ readProcessorMs: () => 0, readQueuedMs: () => 0 });
  for (let nowMs = 0; nowMs < 5000; nowMs += meter.planSleep(nowMs, 25)) meter.measure(nowMs);
  expect(meter.measure(65_000)).toBeLessThan(1000);
});
