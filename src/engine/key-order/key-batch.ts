/**
 * Keys that wait to enter a key tree together. They are packed into one buffer and sorted byte by byte (a most-significant-digit
 * radix sort), because an object for each key, and comparisons of their long common prefixes, would cost more than the tree does.
 */
import { ScratchBuffer } from '../../base/encoding/scratch-buffer.js';
import { copyBytes } from '../../base/encoding/short-bytes.js';

const FIRST_CAPACITY_BYTES = 2048;
/** Up to this many keys are sorted by insertion. */
const FEW_KEYS = 24;
/** The digit of a byte is one more than its value, and that of a key that has ended is 0. */
const DIGIT_COUNT = 257;

/** The keys at the ranks [first, end), which share their first `depth` bytes. */
type Group = readonly [first: number, end: number, depth: number];

export class KeyBatch {
  #bytes = Buffer.allocUnsafe(FIRST_CAPACITY_BYTES);
  /** The position of each key in the order of arrival, and then the end of the last one. */
  readonly #starts = [0];
  /** The index in `#starts` for each rank. */
  readonly #order: number[] = [];
  readonly #scratch = new ScratchBuffer();

  get count(): number {
    return this.#order.length;
  }

  get sizeBytes(): number {
    return this.#starts[this.count]!;
  }

  add(key: Buffer): void {
    const start = this.sizeBytes;
    const end = start + key.length;
    if (end > this.#bytes.length) {
      const grown = Buffer.allocUnsafe(2 * end);
      copyBytes(this.#bytes, 0, start, grown, 0);
      this.#bytes = grown;
    }
    copyBytes(key, 0, key.length, this.#bytes, start);
    this.#starts.push(end);
    this.#order.push(this.count);
  }

  clear(): void {
    this.#order.length = 0;
    this.#starts.length = 1;
  }

  /** Returns the key with this rank after `sort`. The next call may overwrite it. */
  keyAt(rank: number): Buffer {
    const index = this.#order[rank]!;
    return this.#scratch.copy(this.#bytes, this.#starts[index]!, this.#starts[index + 1]!);
  }

  sort(): void {
    // Recursion would be as deep as a key is long.
    const groups: Group[] = [[0, this.count, 0]];
    for (let group = groups.pop(); group !== undefined; group = groups.pop())
      if (group[1] - group[0] <= FEW_KEYS) this.#sortByInsertion(group);
      else this.#partition(group, groups);
  }

  /** Orders a group by the first byte in which its keys differ, and adds the parts that are still unsorted to `groups`. */
  #partition([first, end, knownDepth]: Group, groups: Group[]): void {
    const indexes = this.#order.slice(first, end);
    let depth = this.sizeBytes;
    for (let i = 1; i < indexes.length && depth > knownDepth; i++)
      depth = this.#findDifference(indexes[0]!, indexes[i]!, knownDepth, depth);
    const ranks = new Array<number>(DIGIT_COUNT).fill(0);
    for (let i = 0; i < indexes.length; i++) ranks[this.#readDigit(indexes[i]!, depth)]!++;
    for (let digit = 0, rank = first; digit < DIGIT_COUNT; digit++) {
      const count = ranks[digit]!;
      if (digit > 0 && count > 1) groups.push([rank, rank + count, depth + 1]);
      ranks[digit] = rank;
      rank += count;
    }
    for (let i = 0; i < indexes.length; i++)
      this.#order[ranks[this.#readDigit(indexes[i]!, depth)]!++] = indexes[i]!;
  }

  #sortByInsertion([first, end, knownDepth]: Group): void {
    const order = this.#order;
    for (let next = first + 1; next < end; next++) {
      const index = order[next]!;
      let rank = next;
      for (; rank > first; rank--) {
        const before = order[rank - 1]!;
        const depth = this.#findDifference(before, index, knownDepth, this.sizeBytes);
        if (this.#readDigit(before, depth) <= this.#readDigit(index, depth)) break;
        order[rank] = before;
      }
      order[rank] = index;
    }
  }

  /** Returns the first position from `depth` on at which two keys differ or one has ended, and at most `maxDepth`. */
  #findDifference(one: number, other: number, depth: number, maxDepth: number): number {
    const bytes = this.#bytes;
    const starts = this.#starts;
    const oneAt = starts[one]!;
    const otherAt = starts[other]!;
    const end = Math.min(maxDepth, starts[one + 1]! - oneAt, starts[other + 1]! - otherAt);
    while (depth < end && bytes[oneAt + depth] === bytes[otherAt + depth]) depth++;
    return depth;
  }

  #readDigit(index: number, depth: number): number {
    const at = this.#starts[index]! + depth;
    return at < this.#starts[index + 1]! ? this.#bytes[at]! + 1 : 0;
  }
}
