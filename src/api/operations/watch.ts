/** Promise-based watch streams, shared by all client protocols. */
import { QuoinError } from '../../base/errors.js';
import { listChangePositions, ResumedCommit } from '../../base/watch/inner-positions.js';
import {
  decodeWatchPosition,
  SNAPSHOT_POSITION,
  type WatchPosition,
} from '../../base/watch/position-text.js';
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

/** The rest of a commit inside which a watch has resumed. */
interface ResumedEvent extends WatchEvent {
  readonly changePositions: readonly string[];
}

/** A commit with several changes, and the position of the event before it. */
interface CompoundEvent extends WatchEvent {
  readonly previous: WatchPosition;
}

export class EventStream {
  readonly clock: WaitClock;
  readonly #open: (after: string | undefined) => Watch;
  readonly #guard: RightsGuard | undefined;
  readonly #mapBarrier: MapBarrier | undefined;
  readonly #stopGuarding: (() => void) | undefined;
  #watch: Watch;
  /** Set until the commit inside which the watch resumes has come again. */
  #interrupted: ResumedCommit | undefined;
  /** The position of a watch that resumes inside a commit, until it has delivered an event. */
  #resumedAt: string | undefined;
  #previous: WatchPosition | undefined;
  #wantsSync = false;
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
    this.#open = (position) => node.data.watch(bucket, prefix, position, () => this.#wake());
    this.#interrupted = ResumedCommit.parse(after);
    this.#watch = this.#open(this.#interrupted?.before ?? after);
    if (this.#interrupted !== undefined) {
      this.#resumedAt = after;
      // The sync wakes the stream even if the commit does not come.
      this.#watch.startSync();
    }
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
    const events = this.#watch.take();
    if (this.#interrupted !== undefined) {
      // The watch has begun at the position inside the commit, although it reads from before it.
      const position = decodeWatchPosition(this.#resumedAt!)!;
      const begun = events[0]?.kind === 'begun' ? [{ ...events[0], position }] : [];
      return [...begun, ...this.#takeRest(this.#interrupted, events)];
    }
    if (events.length > 0) this.#resumedAt = undefined;
    return events.map((event): WatchEvent | CompoundEvent => {
      const previous = this.#previous ?? event.position;
      this.#previous = event.position;
      return event.changes.length < 2 ? event : { ...event, previous };
    });
  }

  /** Drops all other events, because they come again after the end of the commit. */
  #takeRest(commit: ResumedCommit, events: readonly WatchEvent[]): readonly ResumedEvent[] {
    const found = events.find(({ kind, changes }) => kind === 'reset' || commit.matches(changes));
    if (found?.kind === 'changes') {
      const { before, end, endText, delivered } = commit;
      const changePositions = listChangePositions(found.changes, before, endText).slice(delivered);
      this.#resumeAt(endText);
      return [{ kind: 'changes', changes: found.changes.slice(delivered), position: end, changePositions }];
    }
    const reached = this.#watch.position ?? events.at(-1)?.position;
    const isPassed = reached !== undefined && commit.isPassedAt(this.#watch.formatPosition(reached));
    if (found !== undefined || isPassed) this.#resumeAt(SNAPSHOT_POSITION);
    return [];
  }

  #resumeAt(after: string): void {
    this.#watch.close();
    this.#watch = this.#open(after);
    this.#interrupted = undefined;
    this.#resumedAt = after;
    if (this.#wantsSync) this.#watch.startSync();
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** The encoded position after all events taken so far, or undefined if the watch has not begun. */
  get position(): string | undefined {
    if (this.#resumedAt !== undefined) return this.#resumedAt;
    const { position } = this.#watch;
    return position === undefined ? undefined : this.#watch.formatPosition(position);
  }

  /** As in `Watch`. */
  ignoreValues(): void {
    this.#watch.ignoreValues();
  }

  startSync(): void {
    this.#wantsSync = true;
    this.#watch.startSync();
  }

  get isSynced(): boolean {
    return this.#watch.isSynced;
  }

  formatPosition({ position }: WatchEvent): string {
    return this.#watch.formatPosition(position);
  }

  /** Returns the position after each change of an event that this stream has returned. */
  formatChangePositions(event: WatchEvent | CompoundEvent | ResumedEvent): readonly string[] {
    if ('changePositions' in event) return event.changePositions;
    const end = this.formatPosition(event);
    if (!('previous' in event)) return [end];
    return listChangePositions(event.changes, this.#watch.formatPosition(event.previous), end);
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
