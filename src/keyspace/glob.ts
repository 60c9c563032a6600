/**
 * Redis's glob patterns over bytes: `*`, `?`, `[a-z]`, `[^a-z]` and `\` before a literal character.
 *
 * The pattern is compiled to segments of single-byte matchers, with stars between them. The first and the last segment have fixed
 * positions, and each other one takes its leftmost match, so nothing is ever tried twice. A pattern is compiled lazily, only up
 * to the length of the text, which bounds its memory.
 *
 * Kept from Redis on purpose: an unclosed `[` extends to the end of the pattern; the ends of a range may be in any order and
 * compare as signed bytes; an empty text matches only the empty pattern and the plain `*`.
 */
import { findText } from '../base/encoding/find-text.js';

const STAR = 0x2a;
const QUESTION = 0x3f;
const OPEN = 0x5b;
const CLOSE = 0x5d;
const CARET = 0x5e;
const DASH = 0x2d;
const BACKSLASH = 0x5c;

/** Segments up to this length are found by trying each position. Longer ones use a faster search. */
const MAX_SHORT_SEGMENT = 16;

type Matcher = 'any' | number | Uint8Array;

function signed(byte: number): number {
  return (byte << 24) >> 24;
}

function fits(matcher: Matcher, byte: number): boolean {
  return typeof matcher === 'number' ? matcher === byte : matcher === 'any' || matcher[byte] === 1;
}

function fitsAt(segment: readonly Matcher[], text: Buffer, start: number): boolean {
  for (let i = 0; i < segment.length; i++) if (!fits(segment[i]!, text[start + i]!)) return false;
  return true;
}

function findShort(segment: readonly Matcher[], text: Buffer, start: number, end: number): number {
  for (let at = start; at + segment.length <= end; at++) if (fitsAt(segment, text, at)) return at;
  return -1;
}

/** Baeza-Yates and Gonnet's search, which tries 32 positions at once: bit i of `state` says that the first i + 1 matchers fit. */
function findByShiftAnd(segment: readonly Matcher[], text: Buffer, start: number, end: number): number {
  const last = segment.length - 1;
  const state = new Int32Array((last >> 5) + 1);
  const masks: (Int32Array | undefined)[] = [];
  const createMask = (byte: number): Int32Array => {
    const mask = new Int32Array(state.length);
    for (let i = 0; i <= last; i++) if (fits(segment[i]!, byte)) mask[i >> 5]! |= 1 << (i & 31);
    return mask;
  };
  for (let at = start; at < end; at++) {
    const byte = text[at]!;
    masks[byte] ??= createMask(byte);
    const mask = masks[byte];
    for (let word = 0, carry = 1; word < state.length; word++) {
      const bits = state[word]!;
      state[word] = ((bits << 1) | carry) & mask[word]!;
      carry = bits >>> 31;
    }
    if (((state[last >> 5]! >>> (last & 31)) & 1) === 1) return at - last;
  }
  return -1;
}

export class GlobPattern {
  /** Whether the pattern is the plain `*`. */
  readonly matchesAll: boolean;
  readonly #pattern: Buffer;
  readonly #segments: Matcher[][] = [[]];
  /** How much of the pattern is compiled, and how many bytes of a text that part needs. */
  #compiledBytes = 0;
  #matcherCount = 0;

  constructor(pattern: Buffer) {
    this.matchesAll = pattern.length === 1 && pattern[0] === STAR;
    // The pattern may be a view of a buffer that is reused.
    this.#pattern = Buffer.from(pattern);
  }

  /** Compiles the pattern, unless it needs a text of more than `length` bytes. Returns whether it did. */
  #compileFor(length: number): boolean {
    const pattern = this.#pattern;
    const segments = this.#segments;
    let at = this.#compiledBytes;
    while (at < pattern.length && this.#matcherCount <= length) {
      const byte = pattern[at++]!;
      const segment = segments.at(-1)!;
      if (byte === STAR) {
        if (segment.length > 0 || segments.length === 1) segments.push([]);
        continue;
      }
      if (byte === OPEN) at = this.#compileSet(pattern, at);
      else if (byte === BACKSLASH && at < pattern.length) segment.push(pattern[at++]!);
      else segment.push(byte === QUESTION ? 'any' : byte);
      this.#matcherCount++;
    }
    this.#compiledBytes = at;
    return this.#matcherCount <= length;
  }

  /** Compiles the set after a `[`; returns where the pattern continues. */
  #compileSet(pattern: Buffer, start: number): number {
    const members = new Uint8Array(256);
    let at = start;
    const inverted = pattern[at] === CARET;
    if (inverted) at++;
    for (;;) {
      const left = pattern.length - at;
      const byte = pattern[at]!;
      if (left >= 2 && byte === BACKSLASH) {
        members[pattern[at + 1]!] = 1;
        at += 2;
      } else if (left === 0 || byte === CLOSE) {
        at++;
        break;
      } else if (left >= 3 && pattern[at + 1] === DASH) {
        const one = signed(byte);
        const other = signed(pattern[at + 2]!);
        const [low, high] = [Math.min(one, other), Math.max(one, other)];
        if (low < 0) members.fill(1, 256 + low, 256 + Math.min(high + 1, 0));
        if (high >= 0) members.fill(1, Math.max(low, 0), high + 1);
        at += 3;
      } else {
        members[byte] = 1;
        at++;
      }
    }
    if (inverted) for (let i = 0; i < 256; i++) members[i] = members[i]! ^ 1;
    this.#segments.at(-1)!.push(members);
    return at;
  }

  /** Returns the bytes with which every matching text begins, up to `maxBytes` of them. */
  findPrefix(maxBytes: number): Buffer {
    this.#compileFor(maxBytes);
    const prefix: number[] = [];
    for (const matcher of this.#segments[0]!) {
      if (typeof matcher !== 'number' || prefix.length === maxBytes) break;
      prefix.push(matcher);
    }
    return Buffer.from(prefix);
  }

  /** Returns whether the pattern certainly matches every text that begins with `prefix`. */
  matchesAllWith(prefix: Buffer): boolean {
    if (!this.#compileFor(prefix.length)) return false;
    const segments = this.#segments;
    const endsWithStar = segments.length > 1 && segments.at(-1)!.length === 0;
    return endsWithStar && (prefix.length === 0 || this.matches(prefix));
  }

  matches(text: Buffer): boolean {
    if (this.matchesAll) return true;
    if (text.length === 0) return this.#pattern.length === 0;
    if (!this.#compileFor(text.length)) return false;
    const segments = this.#segments;
    const first = segments[0]!;
    if (!fitsAt(first, text, 0)) return false;
    if (segments.length === 1) return first.length === text.length;
    const last = segments.at(-1)!;
    const end = text.length - last.length;
    if (!fitsAt(last, text, end)) return false;
    let characters: string | undefined;
    for (let i = 1, at = first.length; i < segments.length - 1; i++) {
      const segment = segments[i]!;
      let found: number;
      if (segment.length <= MAX_SHORT_SEGMENT) found = findShort(segment, text, at, end);
      else if (segment.every((matcher) => typeof matcher === 'number')) {
        characters ??= text.toString('latin1', 0, end);
        found = findText(characters, Buffer.from(segment).toString('latin1'), at);
      } else found = findByShiftAnd(segment, text, at, end);
      if (found === -1) return false;
      at = found + segment.length;
    }
    return true;
  }
}
