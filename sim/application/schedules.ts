/** Each instance schedules the same two jobs with `once`: one runs at least once, the other at most once. */
import type { ScheduledRun } from '../../src/client/locks/options.js';
import type { Application, ApplicationOperation } from './application.js';
import type { ApplicationInstance } from './instance.js';
import type { ApplicationWorld } from './world.js';

const PERIOD_MS = 3000;
const TIMES = `*/${PERIOD_MS / 1000} * * * * *`;
const TTL_MS = 1000;
/** After a crash the lease ends, and another instance makes a few calls. */
const REPEATED_WITHIN_MS = TTL_MS + 1400;
/** The calls of a dead instance have ended after this time. */
const DYING_MS = 100;
const CRASH_RATE = 0.3;
const MODES = ['at-least-once', 'at-most-once'] as const;

type RunMode = (typeof MODES)[number];

interface ObservedRun {
  readonly timeMs: number;
  readonly startedAtMs: number;
  crashedAtMs?: number;
}

export class ScheduleApplication implements Application {
  readonly #world: ApplicationWorld;
  readonly #runs: Record<RunMode, ObservedRun[]> = { 'at-least-once': [], 'at-most-once': [] };
  readonly #starts: { readonly instance: ApplicationInstance; readonly atMs: number }[] = [];

  constructor(world: ApplicationWorld) {
    this.#world = world;
  }

  start(instance: ApplicationInstance): ApplicationOperation {
    const world = this.#world;
    const startedAtMs = world.nowMs;
    this.#starts.push({ instance, atMs: startedAtMs });
    for (const runs of MODES)
      instance.bucket.once(`app:${runs}`, TIMES, (run) => this.#run(instance, runs, run), {
        runs,
        ttlMs: TTL_MS,
        onError: (error) =>
          instance.require(!instance.isSmoothSince(world.nowMs), 'client errors', String(error)),
      });
    return async () => {
      await instance.sleep(500);
      const sinceMs = world.nowMs - PERIOD_MS - REPEATED_WITHIN_MS;
      if (startedAtMs > sinceMs || !world.isCalmSince(sinceMs, TTL_MS)) return;
      for (const mode of MODES)
        instance.require(
          (this.#runs[mode].at(-1)?.startedAtMs ?? 0) > sinceMs,
          'schedules',
          `the ${mode} job does not run`,
        );
    };
  }

  async audit(): Promise<void> {
    // Each run is checked when it starts.
  }

  async #run(instance: ApplicationInstance, mode: RunMode, { time }: ScheduledRun): Promise<void> {
    const world = this.#world;
    instance.death.throwIfAborted();
    const run: ObservedRun = { timeMs: time.getTime(), startedAtMs: world.nowMs };
    instance.require(
      run.timeMs <= instance.clock.wallMs(),
      'schedules',
      `the ${mode} job runs before its time`,
    );
    this.#checkRepetition(instance, mode, run);
    this.#runs[mode].push(run);
    world.count('checkedSchedules');
    await instance.sleep(instance.random.float() * 200);
    if (world.swarm.crashLoopRate === 0 || !instance.random.chance(CRASH_RATE)) return;
    run.crashedAtMs = world.nowMs;
    instance.crash();
    await instance.sleep(TTL_MS);
  }

  #checkRepetition(instance: ApplicationInstance, mode: RunMode, { timeMs, startedAtMs }: ObservedRun): void {
    const world = this.#world;
    const runs = this.#runs[mode];
    const same = runs.findLast((run) => run.timeMs === timeMs);
    if (same !== undefined && (mode === 'at-most-once' || world.isCalmSince(same.startedAtMs, TTL_MS)))
      instance.require(false, 'schedules', `the ${mode} job runs twice for ${timeMs}`);
    const { crashedAtMs = startedAtMs } = runs.at(-1) ?? {};
    // All instances may have been dead for a while.
    const aliveSinceMs = this.#starts.find((start) => start.instance.isAlive)?.atMs ?? 0;
    const isOverdue = startedAtMs - Math.max(crashedAtMs, aliveSinceMs) > REPEATED_WITHIN_MS;
    if (mode === 'at-least-once' && isOverdue && world.isCalmSince(crashedAtMs + DYING_MS, TTL_MS))
      instance.require(
        false,
        'schedules',
        `no instance has repeated the run that crashed at ${crashedAtMs} ms`,
      );
  }
}
