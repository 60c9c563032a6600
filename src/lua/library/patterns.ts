/**
 * Patterns of Lua 5.1: `%a+`, `(.-)`, `%b()`, `%f[%w]`. Each character that is examined is metered, since a search can take very
 * long.
 */
import type { Machine } from '../machine.js';
import type { LuaValue } from '../values.js';

const MAX_CAPTURES = 32;
/** The maximum recursion depth of the matcher. */
const MAX_DEPTH = 200;
/** The number of examined characters that cost one step. */
const PROBES_PER_STEP = 4;

const OPEN = -1;
const POSITION = -2;
const NO_MATCH = -1;

const code = (character: string): number => character.charCodeAt(0);
const [PERCENT, DOT, BRACKET, CLOSING_BRACKET, CARET, MINUS] = [...'%.[]^-'].map(code) as [
  number,
  number,
  number,
  number,
  number,
  number,
];
const [STAR, PLUS, QUESTION, DOLLAR, PARENTHESIS, CLOSING_PARENTHESIS] = [...'*+?$()'].map(code);
const [BALANCE, FRONTIER] = [...'bf'].map(code);

const isLetter = (c: number): boolean => (c | 32) >= 97 && (c | 32) <= 122;
const isDigit = (c: number): boolean => c >= 48 && c <= 57;

const CLASSES: Readonly<Record<string, (c: number) => boolean>> = {
  a: isLetter,
  c: (c) => c < 32 || c === 127,
  d: isDigit,
  l: (c) => c >= 97 && c <= 122,
  p: (c) => c > 32 && c < 127 && !isLetter(c) && !isDigit(c),
  s: (c) => c === 32 || (c >= 9 && c <= 13),
  u: (c) => c >= 65 && c <= 90,
  w: (c) => isLetter(c) || isDigit(c),
  x: (c) => isDigit(c) || ((c | 32) >= 97 && (c | 32) <= 102),
  z: (c) => c === 0,
};

function isInClass(character: number, letter: number): boolean {
  const test = CLASSES[String.fromCharCode(letter | 32)];
  if (test === undefined || !isLetter(letter)) return character === letter;
  return test(character) === letter >= 97;
}

export class Matcher {
  readonly #machine: Machine;
  readonly #text: string;
  readonly #pattern: string;
  readonly #end: number;
  #captures: { start: number; length: number }[] = [];
  #depth = 0;
  #probes = 0;

  constructor(machine: Machine, text: string, pattern: string) {
    this.#machine = machine;
    this.#text = text;
    this.#pattern = pattern;
    machine.scan(pattern.length);
    // As in C, where a string ends at a zero.
    const zero = pattern.indexOf('\0');
    this.#end = zero === -1 ? pattern.length : zero;
  }

  /** Matches the pattern, starting at `patternStart`, at one position of the text. Returns the end of the match, or -1. */
  match(position: number, patternStart: number): number {
    this.#captures = [];
    this.#depth = 0;
    return this.#match(position, patternStart);
  }

  get captureCount(): number {
    return this.#captures.length;
  }

  /** The nth capture, or the whole match when there are none. */
  capture(n: number, start: number, end: number): LuaValue {
    const capture = this.#captures[n];
    if (capture === undefined) {
      if (n === 0) return this.#text.slice(start, end);
      throw this.#machine.error('invalid capture index');
    }
    if (capture.length === OPEN) throw this.#machine.error('unfinished capture');
    if (capture.length === POSITION) return capture.start + 1;
    return this.#text.slice(capture.start, capture.start + capture.length);
  }

  /** All captures, or the whole match. */
  captures(start: number, end: number): LuaValue[] {
    const count = Math.max(1, this.#captures.length);
    return Array.from({ length: count }, (_, n) => this.capture(n, start, end));
  }

  #countProbe(): void {
    this.#probes++;
    if (this.#probes % PROBES_PER_STEP === 0) this.#machine.spend(1);
  }

  /** The end of the single-character class at `p`. */
  #classEnd(p: number): number {
    const pattern = this.#pattern;
    let at = p + 1;
    if (pattern.charCodeAt(p) === PERCENT) {
      if (at >= this.#end) throw this.#machine.error("malformed pattern (ends with '%')");
      return at + 1;
    }
    if (pattern.charCodeAt(p) !== BRACKET) return at;
    if (pattern.charCodeAt(at) === CARET) at++;
    do {
      if (at >= this.#end) throw this.#machine.error("malformed pattern (missing ']')");
      if (pattern.charCodeAt(at++) === PERCENT && at < this.#end) at++;
    } while (pattern.charCodeAt(at) !== CLOSING_BRACKET || at >= this.#end);
    if (at - p > 16) this.#machine.work(at - p);
    return at + 1;
  }

  /** Returns whether the character is in the set `[...]`. `last` is the position of the closing bracket. */
  #isInSet(character: number, start: number, last: number): boolean {
    const pattern = this.#pattern;
    let at = start + 1;
    const isNegated = pattern.charCodeAt(at) === CARET;
    if (isNegated) at++;
    for (; at < last; at++) {
      this.#countProbe();
      const one = pattern.charCodeAt(at);
      if (one === PERCENT) {
        at++;
        if (isInClass(character, pattern.charCodeAt(at))) return !isNegated;
      } else if (pattern.charCodeAt(at + 1) === MINUS && at + 2 < last) {
        if (one <= character && character <= pattern.charCodeAt(at + 2)) return !isNegated;
        at += 2;
      } else if (one === character) return !isNegated;
    }
    return isNegated;
  }

  #matchesOne(s: number, p: number, classEnd: number): boolean {
    this.#countProbe();
    if (s >= this.#text.length) return false;
    const character = this.#text.charCodeAt(s);
    const one = this.#pattern.charCodeAt(p);
    if (one === DOT) return true;
    if (one === PERCENT) return isInClass(character, this.#pattern.charCodeAt(p + 1));
    if (one === BRACKET) return this.#isInSet(character, p, classEnd - 1);
    return one === character;
  }

  #match(start: number, patternStart: number): number {
    if (++this.#depth > MAX_DEPTH) throw this.#machine.error('pattern too complex');
    const end = this.#matchFrom(start, patternStart);
    this.#depth--;
    return end;
  }

  #matchFrom(start: number, patternStart: number): number {
    const pattern = this.#pattern;
    let s = start;
    let p = patternStart;
    while (p < this.#end) {
      const one = pattern.charCodeAt(p);
      // These items can match without examining any character, so they are metered here.
      if (one === PARENTHESIS || one === DOLLAR || one === PERCENT) this.#machine.work(4);
      if (one === PARENTHESIS) {
        const isPosition = pattern.charCodeAt(p + 1) === CLOSING_PARENTHESIS;
        return this.#open(s, isPosition ? p + 2 : p + 1, isPosition ? POSITION : OPEN);
      }
      if (one === CLOSING_PARENTHESIS) return this.#close(s, p + 1);
      if (one === DOLLAR && p + 1 === this.#end) return s === this.#text.length ? s : NO_MATCH;
      if (one === PERCENT) {
        const letter = pattern.charCodeAt(p + 1);
        if (letter === BALANCE) {
          s = this.#balanced(s, p + 2);
          if (s === NO_MATCH) return NO_MATCH;
          p += 4;
          continue;
        }
        if (letter === FRONTIER) {
          p += 2;
          if (pattern.charCodeAt(p) !== BRACKET)
            throw this.#machine.error("missing '[' after '%f' in pattern");
          const classEnd = this.#classEnd(p);
          const before = s === 0 ? 0 : this.#text.charCodeAt(s - 1);
          const after = s < this.#text.length ? this.#text.charCodeAt(s) : 0;
          if (this.#isInSet(before, p, classEnd - 1) || !this.#isInSet(after, p, classEnd - 1))
            return NO_MATCH;
          p = classEnd;
          continue;
        }
        if (isDigit(letter)) {
          s = this.#repeated(s, letter);
          if (s === NO_MATCH) return NO_MATCH;
          p += 2;
          continue;
        }
      }
      const classEnd = this.#classEnd(p);
      const suffix = classEnd < this.#end ? pattern.charCodeAt(classEnd) : 0;
      if (suffix === QUESTION) {
        if (this.#matchesOne(s, p, classEnd)) {
          const end = this.#match(s + 1, classEnd + 1);
          if (end !== NO_MATCH) return end;
        }
        p = classEnd + 1;
        continue;
      }
      if (suffix === STAR) return this.#longest(s, p, classEnd);
      if (suffix === PLUS)
        return this.#matchesOne(s, p, classEnd) ? this.#longest(s + 1, p, classEnd) : NO_MATCH;
      if (suffix === MINUS) return this.#shortest(s, p, classEnd);
      if (!this.#matchesOne(s, p, classEnd)) return NO_MATCH;
      s++;
      p = classEnd;
    }
    return s;
  }

  #longest(start: number, p: number, classEnd: number): number {
    let s = start;
    while (this.#matchesOne(s, p, classEnd)) s++;
    for (; s >= start; s--) {
      const end = this.#match(s, classEnd + 1);
      if (end !== NO_MATCH) return end;
    }
    return NO_MATCH;
  }

  #shortest(start: number, p: number, classEnd: number): number {
    for (let s = start; ; s++) {
      const end = this.#match(s, classEnd + 1);
      if (end !== NO_MATCH) return end;
      if (!this.#matchesOne(s, p, classEnd)) return NO_MATCH;
    }
  }

  #open(s: number, p: number, length: number): number {
    if (this.#captures.length >= MAX_CAPTURES) throw this.#machine.error('too many captures');
    const count = this.#captures.push({ start: s, length });
    const end = this.#match(s, p);
    if (end === NO_MATCH) this.#captures.length = count - 1;
    return end;
  }

  #close(s: number, p: number): number {
    const capture = this.#captures.findLast(({ length }) => length === OPEN);
    if (capture === undefined) throw this.#machine.error('invalid pattern capture');
    capture.length = s - capture.start;
    const end = this.#match(s, p);
    if (end === NO_MATCH) capture.length = OPEN;
    return end;
  }

  #balanced(start: number, p: number): number {
    if (p + 1 >= this.#end) throw this.#machine.error('unbalanced pattern');
    const [opening, closing] = [this.#pattern.charCodeAt(p), this.#pattern.charCodeAt(p + 1)];
    if (this.#text.charCodeAt(start) !== opening) return NO_MATCH;
    let depth = 1;
    for (let s = start + 1; s < this.#text.length; s++) {
      this.#countProbe();
      const character = this.#text.charCodeAt(s);
      if (character === closing) {
        if (--depth === 0) return s + 1;
      } else if (character === opening) depth++;
    }
    return NO_MATCH;
  }

  /** Matches a back reference such as `%1`: the same text as that capture. */
  #repeated(s: number, digit: number): number {
    const capture = this.#captures[digit - 49];
    if (capture === undefined || capture.length === OPEN) throw this.#machine.error('invalid capture index');
    const text = this.#text.slice(capture.start, capture.start + capture.length);
    this.#machine.spendBytes(text.length);
    return this.#text.startsWith(text, s) ? s + text.length : NO_MATCH;
  }
}
