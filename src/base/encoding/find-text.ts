/** Plain search in linear time. V8's `indexOf` can take the product of both lengths, and nothing can interrupt it. */

/** Up to this product of the lengths `indexOf` is quick whatever the strings are. */
const MAX_NATIVE_COMPARISONS = 2 ** 20;
const MAX_NATIVE_NEEDLE_BYTES = 16;

/**
 * Returns the first position of `needle` from `start` on, or -1. Long needles are found by Knuth, Morris and Pratt's algorithm.
 * Work is reported to `meter` as the search proceeds; `meter` may throw to stop it.
 */
export function findText(
  text: string,
  needle: string,
  start: number,
  meter?: { work(units: number, bytes?: number): void },
): number {
  const { length } = needle;
  if (length <= MAX_NATIVE_NEEDLE_BYTES || length * (text.length - start) <= MAX_NATIVE_COMPARISONS)
    return text.indexOf(needle, start);
  if (length > text.length - start) return -1;
  meter?.work(length, 4 * length);
  /** For each prefix of the needle, the length of its longest proper prefix that is also its suffix. */
  const borders = new Int32Array(length);
  const advance = (matched: number, byte: number): number => {
    let border = matched;
    while (border > 0 && needle.charCodeAt(border) !== byte) border = borders[border - 1]!;
    return needle.charCodeAt(border) === byte ? border + 1 : 0;
  };
  for (let i = 1; i < length; i++) borders[i] = advance(borders[i - 1]!, needle.charCodeAt(i));
  for (let i = start, matched = 0; i < text.length; i++) {
    if ((i & 0xffff) === 0xffff) meter?.work(0x4000);
    matched = advance(matched, text.charCodeAt(i));
    if (matched === length) return i + 1 - length;
  }
  return -1;
}
