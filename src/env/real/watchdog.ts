/**
 * Interrupts synchronous work through the timeout of `node:vm`. Node.js starts a thread for each such call, so callers watch a
 * batch of work rather than each item.
 */
import { performance } from 'node:perf_hooks';
import { createContext, Script } from 'node:vm';
import type { Watchdog, WatchdogOutcome } from '../env.js';

/** Work that got less than this share of a processor was paused, not busy. */
const MIN_BUSY_SHARE = 0.2;

function isTimeout(error: unknown): boolean {
  return (error as { code?: unknown } | null)?.code === 'ERR_SCRIPT_EXECUTION_TIMEOUT';
}

export class RealWatchdog implements Watchdog {
  /** Created on first use, because a context takes memory and most of a millisecond. */
  #runner: { readonly script: Script; readonly context: { work?: (() => void) | undefined } } | undefined;

  nowMs(): number {
    return performance.now();
  }

  run(limitMs: number, work: () => void): WatchdogOutcome {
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
