/** `cjson.encode`: a table with keys 1 to n is an array, an empty one an object, as in lua-cjson. */
import type { Machine } from '../machine.js';
import { formatNumber } from '../number-text.js';
import { LuaPointer } from '../pointer.js';
import type { LuaTable } from '../table.js';
import { type LuaValue, typeName } from '../values.js';
import { ByteReplacer } from './string-builder.js';

/** The settings that scripts can change. Each script begins with the defaults. */
export interface JsonSettings {
  sparseAsObject: boolean;
  sparseRatio: number;
  sparseSafe: number;
  encodeDepth: number;
  decodeDepth: number;
  precision: number;
  /** How NaN and infinities, which JSON lacks, are encoded: rejected, written as they are, or written as null. */
  invalidNumbers: 'refused' | 'written' | 'null';
}

export const STEPS_OF_VALUE = 25;

const ESCAPES: Readonly<Record<string, string>> = {
  '\b': '\\b',
  '\t': '\\t',
  '\n': '\\n',
  '\f': '\\f',
  '\r': '\\r',
  '"': '\\"',
  '/': '\\/',
  '\\': '\\\\',
};

const ESCAPING = new ByteReplacer(
  // biome-ignore lint/suspicious/noControlCharactersInRegex: these are what JSON escapes.
  /[\0-\x1f"/\\\x7f]/,
  (character) => ESCAPES[character] ?? `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
);

export class JsonEncoder {
  readonly #machine: Machine;
  readonly #settings: JsonSettings;

  constructor(machine: Machine, settings: JsonSettings) {
    this.#machine = machine;
    this.#settings = settings;
  }

  encode(value: LuaValue, depth = 0): string {
    this.#machine.spend(STEPS_OF_VALUE);
    switch (typeof value) {
      case 'undefined':
        return 'null';
      case 'boolean':
        return String(value);
      case 'string':
        return this.#text(value);
      case 'number':
        return this.#number(value);
      case 'function':
        throw this.#refused(value, 'type not supported');
      default:
        return value instanceof LuaPointer ? 'null' : this.#table(value, depth + 1);
    }
  }

  #refused(value: LuaValue, reason: string): Error {
    return this.#machine.error(`Cannot serialise ${typeName(value)}: ${reason}`);
  }

  #text(value: string): string {
    this.#machine.spendBytes(4 * value.length);
    return `"${ESCAPING.apply(this.#machine, value)}"`;
  }

  #number(value: number): string {
    if (!Number.isFinite(value) && this.#settings.invalidNumbers !== 'written') {
      if (this.#settings.invalidNumbers === 'null') return 'null';
      throw this.#refused(value, 'must not be NaN or Inf');
    }
    return formatNumber(value, this.#settings.precision);
  }

  #table(table: LuaTable, depth: number): string {
    if (depth > this.#settings.encodeDepth)
      throw this.#machine.error(`Cannot serialise, excessive depth (${depth})`);
    const length = this.#arrayLength(table);
    const parts: string[] = [];
    if (length > 0) {
      for (let i = 1; i <= length; i++) parts.push(this.encode(table.get(i), depth));
      return `[${this.#join(parts)}]`;
    }
    for (let pair = table.next(undefined); pair; pair = table.next(pair[0])) {
      const [key, value] = pair;
      if (typeof key !== 'string' && typeof key !== 'number')
        throw this.#refused(table, 'table key must be a number or string');
      const name = typeof key === 'number' ? `"${this.#number(key)}"` : this.#text(key);
      parts.push(`${name}:${this.encode(value, depth)}`);
    }
    return `{${this.#join(parts)}}`;
  }

  /** Each level of nesting copies all that it contains. */
  #join(parts: readonly string[]): string {
    let length = parts.length;
    for (const part of parts) length += part.length;
    this.#machine.work(length >> 5, length);
    return parts.join(',');
  }

  /** Returns the length of the table as an array, or -1 if it is not an array. */
  #arrayLength(table: LuaTable): number {
    let largest = 0;
    let count = 0;
    for (let pair = table.next(undefined); pair; pair = table.next(pair[0])) {
      this.#machine.spend(1);
      const [key] = pair;
      if (typeof key !== 'number' || key < 1 || !Number.isInteger(key)) return -1;
      largest = Math.max(largest, key);
      count++;
    }
    const { sparseRatio, sparseSafe, sparseAsObject } = this.#settings;
    if (sparseRatio > 0 && largest > count * sparseRatio && largest > sparseSafe) {
      if (!sparseAsObject) throw this.#refused(table, 'excessively sparse array');
      return -1;
    }
    return largest;
  }
}
