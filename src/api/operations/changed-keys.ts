/**
 * Reports changed keys to client-side caches by long polling. Each poll may go to any node.
 *
 * A complete response covers every write that was acknowledged before the client sent the request. So the client knows, by its
 * own clock and without further messages, up to when its cache was valid.
 */
import { LIMITS } from '../../base/limits.js';
import { createNotBegunError, type EventStream } from './watch.js';

/** Extra time to catch up if the stream is still behind when the request's wait time ends. */
const CATCH_UP_MS = 1000;

export interface PolledKey {
  readonly key: Buffer;
  /** The version of the key's last change. */
  readonly version: number;
}

export interface ChangedKeysPoll {
  /** The changed keys, without duplicates. */
  readonly keys: readonly PolledKey[];
  /** The position to send with the next request. */
  readonly position: string;
  readonly isComplete: boolean;
  /**
   * Whether the changes after the position are no longer available. The client must drop all cached keys and poll again without a
   * position.
   */
  readonly isReset: boolean;
}

const RESET: ChangedKeysPoll = { keys: [], position: '', isComplete: false, isReset: true };

/** Resolves when keys have changed or the wait times out. `after` is the position at which the stream starts. */
export async function pollChangedKeys(
  stream: EventStream,
  after: string | undefined,
  waitMs: number,
): Promise<ChangedKeysPoll> {
  const untilMs = performance.now() + waitMs;
  const keys = new Map<string, PolledKey>();
  let reached = after;
  try {
    stream.ignoreValues();
    stream.startSync();
    for (;;) {
      const leftMs = untilMs - performance.now() + (stream.isSynced ? 0 : CATCH_UP_MS);
      const events = await stream.next(Math.max(0, leftMs));
      if (events.some(({ kind }) => kind === 'reset')) return RESET;
      for (const { changes } of events)
        for (const { key, version } of changes) keys.set(key.toString('latin1'), { key, version });
      // `position` is undefined while more events are queued.
      const { position, isSynced } = stream;
      const last = events.at(-1);
      reached = position ?? (last === undefined ? reached : stream.formatPosition(last));
      const isComplete = isSynced && position !== undefined;
      const isOver = performance.now() >= untilMs + (isComplete ? 0 : CATCH_UP_MS) || stream.isClosed;
      const hasEnoughKeys = keys.size >= (isComplete ? 1 : LIMITS.maxListedKeys);
      if (!isOver && !hasEnoughKeys) continue;
      if (reached === undefined) throw createNotBegunError();
      return { keys: [...keys.values()], position: reached, isComplete, isReset: false };
    }
  } finally {
    stream.close();
  }
}
