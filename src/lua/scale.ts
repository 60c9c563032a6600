/** Multiplies by a power of two, as `ldexp` of C does. */

/** `value * 2 ** exponent`, in steps that stay within range. */
export function scale(value: number, exponent: number): number {
  let result = value;
  let left = exponent;
  for (; left > 1000; left -= 1000) result *= 2 ** 1000;
  for (; left < -1000; left += 1000) result *= 2 ** -1000;
  return result * 2 ** left;
}
