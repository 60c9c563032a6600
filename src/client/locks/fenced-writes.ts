/** Tells an election that a write under its token was fenced, because its work may catch that error and return as if it had finished. */
import { hasErrorCode } from '../bucket/key-errors.js';

/** The work may write through any handle of its store, so all handles share this set. */
const running = new Set<{ readonly token: number; isFenced: boolean }>();

export function noteFailedWrite(error: unknown, fencingToken: number | undefined): void {
  if (hasErrorCode(error, 'LOCK_LOST'))
    for (const work of running) work.isFenced ||= work.token === fencingToken;
}

export async function watchFencedWrites<Result>(
  fencingToken: number,
  run: () => Result | Promise<Result>,
): Promise<{ readonly result: Result; readonly isFenced: boolean }> {
  const work = { token: fencingToken, isFenced: false };
  running.add(work);
  try {
    const result = await run();
    return { result, isFenced: work.isFenced };
  } finally {
    running.delete(work);
  }
}
