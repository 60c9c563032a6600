/** Promise-based watch streams, shared by all client protocols. */
import { QuoinError } from '../../base/errors.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { NodeServer } from '../../node/types.js';
import type { MapBarrier } from '../../services/pubsub/map-barrier.js';
import type { Watch, WatchEvent } from '../../services/watch/watch.js';
import type { RequiredRight } from '../auth/access-control.js';
import type { RightsGuard } from '../auth/rights-guard.js';
import { REAL_WAIT_CLOCK, type WaitClock } from './wait-clock.js';

export interface WatchedKeys {
  readonly bucket: BucketDescription;
  readonly prefix: Buffer;
  /** The position to resume after, or undefined to start from now. */
  readonly after: string | undefined;
}

/** Returns the rights that a watch requires: to list the keys and to read them. */
export function listWatchNeeds({ bucket, prefix }: WatchedKeys): readonly RequiredRight[] {
  return ['scan', 'get'].map((right) => ({ right, bucket: bucket.name, prefix }));
}

export class EventStream {
  readonly clock: WaitClock;
  readonly #watch: Watch;
  readonly #guard: RightsGuard | undefined;
  readonly #mapBarrier: MapBarrier | undefined;
  readonly #stopGuarding: (() => void) | undefined;
  #wake: () => void = () => {};
  #isClosed = false;

  /** `guard` is absent for an embedded node, which has no users. */
  constructor(
    node: NodeServer,
    { bucket, prefix, after }: WatchedKeys,
    guard?: RightsGuard,
    clock = REAL_WAIT_CLOCK,
  ) {
    this.clock = clock;
    this.#watch = node.data.watch(bucket, prefix, after, () => this.#wake());
    this.#guard = guard;
    this.#mapBarrier = guard && node.data.channels.mapBarrier;
    this.#stopGuarding = guard?.onRevoked(() => this.#wake());
  }

  /**
   * Resolves with the next events, or with none when the time is over first or the stream is closed. Rejects when the watch has ended, or the
   * caller has lost its rights.
   */
  async next(waitMs: number): Promise<readonly WatchEvent[]> {
    let held = this.#mapBarrier?.wait();
    if (held !== undefined) await held;
    const events = this.#take();
    if (events.length > 0 || this.#isClosed) return events;
    await new Promise<void>((resolve) => {
      const timer = this.clock.setTimer(waitMs, resolve);
      this.#wake = () => {
        timer.cancel();
        resolve();
      };
    });
    this.#wake = () => {};
    held = this.#mapBarrier?.wait();
    if (held !== undefined) await held;
    return this.#take();
  }

  #take(): readonly WatchEvent[] {
    if (this.#isClosed) return [];
    this.#guard?.check();
    return this.#watch.take();
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** The encoded position after all events taken so far, or undefined if the watch has not begun. */
  get position(): string | undefined {
    const { position } = this.#watch;
    return position === undefined ? undefined : this.#watch.formatPosition(position);
  }

  /** As in `Watch`. */
  ignoreValues(): void {
    this.#watch.ignoreValues();
  }

  startSync(): void {
    this.#watch.startSync();
  }

  get isSynced(): boolean {
    return this.#watch.isSynced;
  }

  formatPosition({ position }: WatchEvent): string {
    return this.#watch.formatPosition(position);
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#stopGuarding?.();
    this.#watch.close();
    this.#wake();
  }
}

/** Returns the error for a watch that did not begin before its timeout. */
export function createNotBegunError(): QuoinError {
  return new QuoinError('NO_LEADER', 'some groups did not report their changes in time');
}

/** Waits for one batch of changes, for clients that poll. The first response only reports the position at which the watch begins. */
export async function pollEvents(
  stream: EventStream,
  waitMs: number,
  isFirst: boolean,
): Promise<{ readonly events: readonly WatchEvent[]; readonly position: string }> {
  const { clock } = stream;
  const untilMs = clock.monotonicMs() + waitMs;
  try {
    for (;;) {
      const events = await stream.next(Math.max(0, untilMs - clock.monotonicMs()));
      const hasChanges = events.some(({ kind }) => kind !== 'begun') || (isFirst && events.length > 0);
      if (!hasChanges && !stream.isClosed && clock.monotonicMs() < untilMs) continue;
      const last = events.at(-1);
      const position = last === undefined ? stream.position : stream.formatPosition(last);
      if (position !== undefined) return { events, position };
      throw createNotBegunError();
    }
  } finally {
    stream.close();
  }
}
