/**
 * One process of an application, from its start to its death. It runs the real client on a simulated clock.
 *
 * Invariant: a dead instance reaches neither a node nor a checker. Its pending calls and sleeps reject, only so that its code ends:
 * the client would otherwise track its transactions in the real process for good.
 */
import { QuoinError } from '../../src/base/errors.js';
import { BucketHandle } from '../../src/client/bucket/bucket-handle.js';
import { onAbort } from '../../src/client/signals.js';
import type { ApplicationClock, StartTimer } from '../../src/client/timers.js';
import { type CallSender, WorkerTransport } from '../../src/embed/worker-transport.js';
import { MachineClock, SimulatedClock } from '../env/clock.js';
import type { SeededRandom } from '../env/random.js';
import { SimulatedProcess } from '../env/scheduler.js';
import { ApplicationConnection } from './connection.js';
import type { ApplicationWorld } from './world.js';

/** The wall clocks of two instances differ by at most this much. */
export const INSTANCE_SKEW_MS = 40;
/** The trace tells processes apart by a number, and no node has this one. */
const PROCESS_NUMBER = -2;

export class ApplicationInstance {
  readonly name: string;
  readonly random: SeededRandom;
  readonly connection: ApplicationConnection;
  readonly clock: ApplicationClock;
  readonly bucket: BucketHandle;
  readonly #world: ApplicationWorld;
  readonly #process: SimulatedProcess;
  readonly #death = new AbortController();

  constructor(world: ApplicationWorld, name: string, random: SeededRandom) {
    this.name = name;
    this.random = random;
    this.#world = world;
    this.#process = new SimulatedProcess(PROCESS_NUMBER, world.scheduler);
    this.connection = new ApplicationConnection(world, this.#process, random.fork('connection'));
    this.clock = this.#createClock(random.fork('clock'));
    this.bucket = this.openBucket(this.connection.call);
  }

  get isAlive(): boolean {
    return this.#process.alive;
  }

  get death(): AbortSignal {
    return this.#death.signal;
  }

  openBucket(caller: CallSender): BucketHandle {
    return new BucketHandle(new WorkerTransport('default', caller, this.clock, this.death));
  }

  sleep(durationMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.death.throwIfAborted();
      const forget = onAbort(this.death, () => reject(this.death.reason as Error));
      this.clock.startTimer(durationMs, () => {
        forget();
        resolve();
      });
    });
  }

  /** Reports a violation that this instance has seen, unless `isKept`. */
  require(isKept: boolean, checker: string, message: string): void {
    if (!isKept && this.isAlive) this.#world.fail(checker, `${this.name}: ${message}`);
  }

  wasPausedSince(sinceMs: number): boolean {
    return this.#process.busyUntilMs >= sinceMs;
  }

  /** Returns whether the instance has run since then, and all its calls have succeeded in time. */
  isSmoothSince(sinceMs: number, slowCallMs?: number): boolean {
    return !this.#world.disturbances.hasAny(sinceMs, this.#process, slowCallMs);
  }

  pause(durationMs: number): void {
    this.#world.count('pausedInstances');
    this.#process.pauseUntil(this.#world.nowMs + durationMs);
    this.#world.disturbances.recordFault(this.#process, durationMs);
  }

  /** Kills the instance after the current event. */
  crash(): void {
    this.#world.count('killedInstances');
    this.#world.cluster.later(0, () => this.kill());
  }

  kill(): void {
    if (!this.isAlive) return;
    this.#process.alive = false;
    this.#world.disturbances.recordFault(this.#process);
    this.#death.abort(new QuoinError('CLOSED', 'the instance is dead'));
    this.connection.cut(0);
  }

  #createClock(random: SeededRandom): ApplicationClock {
    const machine = new MachineClock((random.float() - 0.5) * INSTANCE_SKEW_MS, 1, random.integer(1e6));
    const clock = new SimulatedClock(this.#world.scheduler, machine, this.#process, random);
    const startTimer: StartTimer = (delayMs, callback) => {
      const timer = clock.setTimer(delayMs, callback);
      return () => timer.cancel();
    };
    const defer = (callback: () => void): void => {
      if (!this.isAlive) return void Promise.resolve().then(callback);
      const forget = onAbort(this.death, () => defer(callback));
      clock.defer(() => {
        forget();
        callback();
      });
    };
    return {
      wallMs: () => clock.wallMs(),
      monotonicMs: () => clock.monotonicMs(),
      startTimer,
      runtime: { startTimer, defer, random: () => random.float(), createUniqueId: () => random.hex(16) },
    };
  }
}
