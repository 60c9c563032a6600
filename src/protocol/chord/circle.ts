/** Positions on a circle. Clockwise means ascending, and the last position is followed by 0. */

/**
 * Returns whether a position lies on the clockwise arc from `from` to `to`, both ends excluded. An arc from a position to itself
 * is the whole circle.
 */
export function isBetween(from: number, position: number, to: number): boolean {
  return from < to ? from < position && position < to : from < position || position < to;
}

/** The clockwise distance. */
export function distance(from: number, to: number, size: number): number {
  return to >= from ? to - from : to - from + size;
}
