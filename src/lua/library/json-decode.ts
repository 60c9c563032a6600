/** `cjson.decode`, with the errors of lua-cjson. `null` becomes `cjson.null`, which is not nil. */

import { forLongText } from '../../base/encoding/long-text-pattern.js';
import { followsRedis7 } from '../../base/legacy/entry-rules.js';
import type { Machine } from '../machine.js';
import { parseNumber } from '../number-text.js';
import { NULL_POINTER } from '../pointer.js';
import { LuaTable } from '../table.js';
import type { LuaValue } from '../values.js';
import { STEPS_OF_VALUE } from './json-encode.js';
import { StringBuilder } from './string-builder.js';

const NUMBER = forLongText(/[+-]?(?:0[xX][0-9a-fA-F]+|\d+\.?\d*(?:[eE][+-]?\d+)?|inf(?:inity)?|nan)/iy);
const SPACE = /[ \t\n\r]*/y;
const PLAIN = /[^"\\\0]*/y;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const ESCAPED: Readonly<Record<string, string>> = {
  '"': '"',
  '\\': '\\',
  '/': '/',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
};
const TOKENS: Readonly<Record<string, string>> = {
  '{': 'T_OBJ_BEGIN',
  '}': 'T_OBJ_END',
  '[': 'T_ARR_BEGIN',
  ']': 'T_ARR_END',
  ':': 'T_COLON',
  ',': 'T_COMMA',
  '"': 'T_STRING',
  t: 'T_BOOLEAN',
  f: 'T_BOOLEAN',
  n: 'T_NULL',
};
const SCALAR_TOKENS: Readonly<Record<string, string>> = {
  string: 'T_STRING',
  number: 'T_NUMBER',
  boolean: 'T_BOOLEAN',
};

export class JsonDecoder {
  readonly #machine: Machine;
  readonly #text: string;
  readonly #maxDepth: number;
  #at = 0;
  /** What the error for an invalid token names as expected. */
  #expectation = 'value';

  constructor(machine: Machine, text: string, maxDepth: number) {
    this.#machine = machine;
    this.#text = text;
    this.#maxDepth = maxDepth;
  }

  decode(): LuaValue {
    this.#machine.spendBytes(8 * this.#text.length);
    if (this.#text.length >= 2 && this.#text.slice(0, 2).includes('\0'))
      throw this.#machine.error('JSON parser does not support UTF-16 or UTF-32');
    const value = this.#value(0);
    if (this.#next() !== '') throw this.#expected('the end');
    return value;
  }

  #match(pattern: RegExp): string {
    pattern.lastIndex = this.#at;
    const [found = ''] = pattern.exec(this.#text) ?? [];
    this.#at += found.length;
    return found;
  }

  /** Skips whitespace and returns the next character, without consuming it. */
  #next(): string {
    if (this.#text.charCodeAt(this.#at) <= 0x20) this.#match(SPACE);
    return this.#text[this.#at] ?? '';
  }

  #expected(what: string): Error {
    const character = this.#next();
    if (followsRedis7(this.#machine.clusterLevel) && !'{}[]:,'.includes(character)) {
      // lua-cjson reads the whole token first, and reports its errors instead.
      const position = this.#at + 1;
      this.#expectation = what;
      const found = SCALAR_TOKENS[typeof this.#value(0)] ?? 'T_NULL';
      return this.#machine.error(`Expected ${what} but found ${found} at character ${position}`);
    }
    const isNumber = /[\d-]/.test(character);
    const found = character === '' ? 'T_END' : isNumber ? 'T_NUMBER' : (TOKENS[character] ?? 'invalid token');
    return this.#machine.error(`Expected ${what} but found ${found} at character ${this.#at + 1}`);
  }

  #invalid(what: string, at = this.#at): Error {
    return this.#machine.error(`Expected ${this.#expectation} but found ${what} at character ${at + 1}`);
  }

  #word(word: string, value: LuaValue): LuaValue {
    if (!this.#text.startsWith(word, this.#at)) throw this.#invalid('invalid token');
    this.#at += word.length;
    return value;
  }

  #value(depth: number): LuaValue {
    this.#machine.spend(STEPS_OF_VALUE);
    switch (this.#next()) {
      case '{':
        return this.#object(this.#deeper(depth));
      case '[':
        return this.#array(this.#deeper(depth));
      case '"':
        return this.#string();
      case 't':
        return this.#word('true', true);
      case 'f':
        return this.#word('false', false);
      case 'n':
        if (this.#text.startsWith('null', this.#at)) return this.#word('null', NULL_POINTER);
        break;
      case '':
      case '}':
      case ']':
      case ':':
      case ',':
        throw this.#expected('value');
    }
    const start = this.#at;
    const number = parseNumber(this.#match(NUMBER));
    if (number !== undefined) return number;
    const hasSign = followsRedis7(this.#machine.clusterLevel) && /[+-]/.test(this.#text[start]!);
    throw this.#invalid(hasSign ? 'invalid number' : 'invalid token', start);
  }

  #deeper(depth: number): number {
    this.#at++;
    if (depth < this.#maxDepth) return depth + 1;
    throw this.#machine.error(
      `Found too many nested data structures (${depth + 1}) at character ${this.#at}`,
    );
  }

  #object(depth: number): LuaTable {
    const table = new LuaTable();
    if (this.#next() === '}') {
      this.#at++;
      return table;
    }
    for (;;) {
      if (this.#next() !== '"') throw this.#expected('object key string');
      const key = this.#string();
      if (this.#next() !== ':') throw this.#expected('colon');
      this.#at++;
      table.set(key, this.#value(depth));
      const character = this.#next();
      if (character !== ',' && character !== '}') throw this.#expected('comma or object end');
      this.#at++;
      if (character === '}') return table;
    }
  }

  #array(depth: number): LuaTable {
    const table = new LuaTable();
    if (this.#next() === ']') {
      this.#at++;
      return table;
    }
    for (let i = 1; ; i++) {
      table.set(i, this.#value(depth));
      const character = this.#next();
      if (character !== ',' && character !== ']') throw this.#expected('comma or array end');
      this.#at++;
      if (character === ']') return table;
    }
  }

  #string(): string {
    this.#at++;
    const plain = this.#match(PLAIN);
    const text = this.#text;
    if (text[this.#at] === '"') {
      this.#at++;
      return plain;
    }
    const rest = new StringBuilder(this.#machine);
    for (;;) {
      const byte = text.charCodeAt(this.#at);
      if (byte === BACKSLASH) rest.add(this.#escaped());
      else if (byte > 0) {
        this.#at++;
        if (byte === QUOTE) return plain + rest.finish();
        rest.addByte(byte);
      } else throw this.#invalid('unexpected end of string');
    }
  }

  #escaped(): string {
    const start = this.#at;
    const letter = this.#text[this.#at + 1] ?? '';
    this.#at += 2;
    if (letter !== 'u') {
      const plain = ESCAPED[letter];
      if (plain === undefined) throw this.#invalid('invalid escape code', start);
      return plain;
    }
    this.#machine.work(32);
    const first = this.#unit(start);
    if ((first & 0xf800) !== 0xd800) return Buffer.from(String.fromCharCode(first)).toString('latin1');
    if (first >= 0xdc00 || !this.#text.startsWith('\\u', this.#at))
      throw this.#invalid('invalid unicode escape code', start);
    this.#at += 2;
    const second = this.#unit(start);
    if ((second & 0xfc00) !== 0xdc00) throw this.#invalid('invalid unicode escape code', start);
    return Buffer.from(String.fromCharCode(first, second)).toString('latin1');
  }

  #unit(start: number): number {
    const digits = this.#text.slice(this.#at, this.#at + 4);
    if (!/^[0-9a-fA-F]{4}$/.test(digits)) throw this.#invalid('invalid unicode escape code', start);
    this.#at += 4;
    return Number.parseInt(digits, 16);
  }
}
