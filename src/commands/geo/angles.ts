/**
 * Sine, cosine and arc sine from Taylor series. They use only operations that IEEE 754 defines exactly, so replicas on different
 * machines get the same results, which JavaScript does not promise for `Math.taylorSin`. The last digit may be wrong;
 * `lua/legacy/exact-math.ts` has it right, and is too slow for a search that measures thousands of distances.
 */

/** Enough for the precision of a double, in the ranges to which the arguments are reduced. */
const SINE_TERMS = 12;
const ARC_TERMS = 26;

export function taylorSin(radians: number): number {
  const halfTurns = Math.round(radians / Math.PI);
  const rest = radians - halfTurns * Math.PI;
  let factor = 1;
  for (let n = 2 * SINE_TERMS; n > 0; n -= 2) factor = 1 - (factor * rest * rest) / (n * (n + 1));
  return halfTurns % 2 === 0 ? rest * factor : -rest * factor;
}

export function taylorCos(radians: number): number {
  return taylorSin(Math.PI / 2 - Math.abs(radians));
}

/** `value` must be from 0 to 1. */
export function taylorAsin(value: number): number {
  if (value > 0.5) return Math.PI / 2 - 2 * taylorAsin(Math.sqrt((1 - value) / 2));
  let factor = 1;
  for (let n = 2 * ARC_TERMS; n > 0; n -= 2)
    factor = 1 + (factor * value * value * (n - 1) * (n - 1)) / (n * (n + 1));
  return value * factor;
}
