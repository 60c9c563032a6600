/** The clock of a Linux machine that sleeps, or whose wall clock is set. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { RealClock } from '../../../src/env/real/clock.js';
import { SleepTime } from '../../../src/env/real/platform/sleep-time.js';
import { SharedLoop } from '../../../src/env/real/pulse/shared-loop.js';

const NIGHT_MS = 8 * 3_600_000;

function createMachine() {
  const machine = { awakeMs: 50, sleptMs: 0, stepMs: 0, preemptedMs: 0, uptimeReads: 0 };
  const sleepTime = new SleepTime({
    awakeMs: () => machine.awakeMs,
    wallMs: () => 1_750_000_000_000 + machine.awakeMs + machine.sleptMs + machine.stepMs,
    uptimeMs: () => {
      machine.uptimeReads++;
      machine.awakeMs += machine.preemptedMs;
      return Math.floor((70_003 + machine.awakeMs + machine.sleptMs) / 10) * 10;
    },
  });
  const measureMs = (): number => sleepTime.measureMs(++machine.awakeMs);
  return { machine, measureMs };
}

test('each sleep counts at the first reading after it, and never for more than it lasted', () => {
  const { machine, measureMs } = createMachine();
  for (const lengthMs of [NIGHT_MS, 500, NIGHT_MS]) {
    machine.sleptMs += lengthMs;
    expect(measureMs()).toBeGreaterThan(machine.sleptMs - 20);
    expect(measureMs()).toBeLessThanOrEqual(machine.sleptMs);
  }
});

test.each([NIGHT_MS, -NIGHT_MS])(
  'a step of the wall clock by %i ms is no sleep, even with a preemption',
  (stepMs) => {
    const { machine, measureMs } = createMachine();
    Object.assign(machine, { stepMs, preemptedMs: 5000 });
    expect(measureMs()).toBe(0);
  },
);

test('the uptime is read only when the wall clock has jumped', () => {
  const { machine, measureMs } = createMachine();
  machine.sleptMs = NIGHT_MS;
  for (let count = 0; count < 1000; count++) measureMs();
  expect(machine.uptimeReads).toBe(2);
});

test.runIf(process.platform === 'linux')(
  'the real clock counts a sleep, and so does the due time of a tick',
  () => {
    const measure = vi.spyOn(SleepTime.prototype, 'measureMs').mockReturnValue(0);
    onTestFinished(() => measure.mockRestore());
    const [clock, loop] = [new RealClock(), new SharedLoop()];
    const beforeMs = clock.monotonicMs();
    loop.planTick(beforeMs);
    measure.mockReturnValue(NIGHT_MS);
    expect(clock.monotonicMs()).toBeGreaterThanOrEqual(beforeMs + NIGHT_MS);
    expect(loop.readDueMs()).toBeCloseTo(beforeMs + NIGHT_MS, 0);
  },
);
