/**
 * Converts load digests to their transmitted form: non-negative integers, and hundredths of milliseconds. A node converts its own
 * figures before it keeps them, so that all members hold the same ones.
 */
import type { LoadDigest } from './types.js';

export const HUNDREDTHS = 100;
/** Greatest figure, in its smallest unit: larger ones would lose their hundredths. */
export const MAX_FIGURE = 2 ** 48;

export function roundDigest(digest: LoadDigest): LoadDigest {
  return {
    loopLagMs: whole(digest.loopLagMs),
    requestsPerSecond: whole(digest.requestsPerSecond),
    memoryBytes: whole(digest.memoryBytes),
    readP99Ms: whole(digest.readP99Ms * HUNDREDTHS) / HUNDREDTHS,
    epoch: whole(digest.epoch),
  };
}

function whole(value: number): number {
  return value > 0 ? Math.min(MAX_FIGURE, Math.round(value)) : 0;
}
