/**
 * The pulse thread of a simulated process. An event that works runs to its end at once, with its clock ahead of virtual time, and the
 * thread observes that work afterwards. So what the event loop writes takes effect late, and what it reads includes the work ahead.
 */
import { type Clock, MAX_WORK_MS, type Network, type PulseThread, type Random } from '../../src/env/env.js';
import { PulseSender } from '../../src/env/pulse-sender.js';
import type { Scheduler, SimulatedProcess } from './scheduler.js';

interface ThreadSetting {
  readonly scheduler: Scheduler;
  readonly loop: SimulatedProcess;
  readonly clock: Clock;
  readonly random: Random;
  readonly network: Network;
  readonly overdueMs: number;
  readonly close: () => void;
}

export function simulatePulseThread({
  scheduler,
  loop,
  clock,
  random,
  network,
  overdueMs,
  close,
}: ThreadSetting): PulseThread {
  let dueMs = clock.monotonicMs();
  let planned = { dueMs, fromMs: 0 };
  let observedMs = 0;
  let reportedMs = 0;
  let starvedMs = 0;
  const readDueMs = (): number => {
    if (planned.fromMs <= scheduler.nowMs) dueMs = planned.dueMs;
    return dueMs;
  };
  const readProcessorMs = (): number => loop.getProcessorMs(scheduler.nowMs);
  const addWork = (durationMs: number): void => {
    observedMs += durationMs;
  };
  const setStarvedMs = (durationMs: number): void => {
    starvedMs = durationMs;
  };
  const watched = { readDueMs, readProcessorMs, readQueuedMs: () => loop.queuedMs, addWork, setStarvedMs };
  const sender = new PulseSender({ clock, random, network }, watched, overdueMs);
  return {
    close,
    readStarvedMs: () => starvedMs,
    order: (order, proof) => clock.soon(() => sender.order(order, proof)),
    planTick: (nextDueMs) => {
      readDueMs();
      planned = { dueMs: nextDueMs, fromMs: loop.busyUntilMs };
    },
    readWorkedMs: () => {
      const aheadMs = Math.min(
        loop.getProcessorMs(Number.POSITIVE_INFINITY) - readProcessorMs(),
        MAX_WORK_MS,
      );
      reportedMs = Math.max(reportedMs, observedMs + (aheadMs > overdueMs ? aheadMs : 0));
      return reportedMs;
    },
  };
}
