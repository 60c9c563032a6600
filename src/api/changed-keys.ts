/**
 * Which keys have changed, for caches in clients: one answer after the other, each from any node.
 *
 * An answer that is complete has everything that was acknowledged before the client asked. So the client knows for how long its cache has been right,
 * by its own clock and without a message in between.
 */
import { LIMITS } from '../base/limits.js';
import { type EventStream, notBegun } from './watching.js';

/** For what has not been read when the time of the question is over. */
const PATIENCE_MS = 1000;

export interface ChangedKey {
  readonly key: Buffer;
  /** Of its last change. */
  readonly version: number;
}

export interface ChangedKeys {
  /** Each once. */
  readonly keys: readonly ChangedKey[];
  /** For the next question. */
  readonly position: string;
  readonly isComplete: boolean;
  /** The changes behind the position are not known any more: the client forgets all keys, and asks without a position. */
  readonly isReset: boolean;
}

const RESET: ChangedKeys = { keys: [], position: '', isComplete: false, isReset: true };

/** Answers when keys have changed, or when the time is over. `after`: where the stream begins. */
export async function changedKeys(
  stream: EventStream,
  after: string | undefined,
  waitMs: number,
): Promise<ChangedKeys> {
  const untilMs = performance.now() + waitMs;
  const keys = new Map<string, ChangedKey>();
  let reached = after;
  try {
    stream.ignoreValues();
    stream.seekPresent();
    for (;;) {
      const leftMs = untilMs - performance.now() + (stream.isPresent ? 0 : PATIENCE_MS);
      const events = await stream.next(Math.max(0, leftMs));
      if (events.some(({ kind }) => kind === 'reset')) return RESET;
      for (const { changes } of events)
        for (const { key, version } of changes) keys.set(key.toString('latin1'), { key, version });
      // Undefined while further events wait.
      const { position, isPresent } = stream;
      const last = events.at(-1);
      reached = position ?? (last === undefined ? reached : stream.textOf(last));
      const isComplete = isPresent && position !== undefined;
      const isOver = performance.now() >= untilMs + (isComplete ? 0 : PATIENCE_MS) || stream.isClosed;
      const isNews = keys.size >= (isComplete ? 1 : LIMITS.maxListedKeys);
      if (!isOver && !isNews) continue;
      if (reached === undefined) throw notBegun();
      return { keys: [...keys.values()], position: reached, isComplete, isReset: false };
    }
  } finally {
    stream.close();
  }
}
