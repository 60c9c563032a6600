/**
 * Remembers which parts of the key space have been written to since the last checkpoint: one bit for each of many equal ranges of
 * key hashes.
 *
 * There are about four ranges for each key, so that most hold one key or none, and a checkpoint writes hardly more than the
 * changed records. Keys that crowd in one slot share ranges; then their neighbours are written too, which costs time but does no
 * harm. The number of ranges is chosen when the bitmap is created: a growing bucket gets more with the next checkpoint.
 */
import { KEY_HASH_END } from '../../base/slots.js';
import type { KeyHashRange } from '../record.js';

const MIN_RANGES = 2 ** 17;
/** 8 MiB of bits. */
const MAX_RANGES = 2 ** 26;
const RANGES_PER_KEY = 4;
const WORD_BITS = 32;

export class DirtyRanges {
  readonly #words: Uint32Array;
  /** A key hash multiplied by this and rounded down is the number of its range. */
  readonly #scale: number;

  /** `keys`: the approximate number of keys. */
  constructor(keys: number) {
    let ranges = MIN_RANGES;
    while (ranges < MAX_RANGES && ranges < keys * RANGES_PER_KEY) ranges *= 2;
    this.#words = new Uint32Array(ranges / WORD_BITS);
    this.#scale = ranges / KEY_HASH_END;
  }

  get memoryBytes(): number {
    return this.#words.byteLength;
  }

  get isEmpty(): boolean {
    return this.#words.every((word) => word === 0);
  }

  mark(keyHash: number): void {
    const range = (keyHash * this.#scale) | 0;
    this.#words[range >>> 5]! |= 1 << (range & 31);
  }

  /** The marked parts in key hash order; adjacent ranges are one part. Marks set during the walk may be missed. */
  *parts(): Generator<KeyHashRange> {
    const words = this.#words;
    const keyHashesPerRange = 1 / this.#scale;
    let first = -1;
    let end = -1;
    for (let at = 0; at < words.length; at++) {
      let word = words[at]!;
      while (word !== 0) {
        const bit = 31 - Math.clz32(word & -word);
        word &= word - 1;
        const range = at * WORD_BITS + bit;
        if (range === end) {
          end++;
          continue;
        }
        if (first >= 0) yield { fromKeyHash: first * keyHashesPerRange, toKeyHash: end * keyHashesPerRange };
        first = range;
        end = range + 1;
      }
    }
    if (first >= 0) yield { fromKeyHash: first * keyHashesPerRange, toKeyHash: end * keyHashesPerRange };
  }
}
