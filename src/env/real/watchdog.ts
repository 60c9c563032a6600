/**
 * Interrupts synchronous work through the timeout of `node:vm`. Node.js starts a thread for each such call, so callers watch a
 * batch of work rather than each item.
 */
import { performance as realPerformance } from 'node:perf_hooks';
import { createContext, Script } from 'node:vm';
import type { Watchdog, WatchdogOutcome } from '../env.js';
import { probeDescriptors } from './open-files.js';

/** Work that got less than this share of a processor was paused, not busy. */
const MIN_BUSY_SHARE = 0.2;
/** The thread's event loop needs up to this many descriptors, and Node.js aborts the process if it cannot open them. */
const THREAD_DESCRIPTORS = 6;
/** Probing them all costs as much as the thread. So a result holds this long, unless the lowest free descriptor changes. */
const PROBE_VALID_MS = 10;

function isTimeout(error: unknown): boolean {
  return (error as { code?: unknown } | null)?.code === 'ERR_SCRIPT_EXECUTION_TIMEOUT';
}

export class RealWatchdog implements Watchdog {
  /** Created on first use, because a context takes memory and most of a millisecond. */
  #runner: { readonly script: Script; readonly context: { work?: (() => void) | undefined } } | undefined;
  #lowestFree: number | undefined;
  #probedAtMs = 0;

  nowMs(): number {
    return realPerformance.now();
  }

  #hasDescriptors(): boolean {
    const nowMs = realPerformance.now();
    const isRecent = this.#lowestFree !== undefined && nowMs - this.#probedAtMs < PROBE_VALID_MS;
    if (isRecent && probeDescriptors(1) === this.#lowestFree) return true;
    this.#probedAtMs = nowMs;
    this.#lowestFree = probeDescriptors(THREAD_DESCRIPTORS);
    return this.#lowestFree !== undefined;
  }

  run(limitMs: number, work: () => void): WatchdogOutcome {
    if (!this.#hasDescriptors()) return 'not-run';
    this.#runner ??= { script: new Script('work()'), context: createContext({}) };
    const { script, context } = this.#runner;
    const usageBefore = process.cpuUsage();
    context.work = work;
    try {
      script.runInContext(context, { timeout: Math.ceil(limitMs), displayErrors: false });
      return 'done';
    } catch (error) {
      if (!isTimeout(error)) throw error;
      const { user, system } = process.cpuUsage(usageBefore);
      return (user + system) / 1000 >= limitMs * MIN_BUSY_SHARE ? 'hung' : 'paused';
    } finally {
      context.work = undefined;
    }
  }
}
