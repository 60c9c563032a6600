/** The `cmsgpack` library. Tables with keys 1 to n are arrays, others maps. */
import { followsRedis7 } from '../../base/legacy/entry-rules.js';
import type { Machine } from '../machine.js';
import { LuaPointer } from '../pointer.js';
import { LuaTable } from '../table.js';
import type { LuaResult, LuaValue } from '../values.js';
import { checkInteger, checkText, registerFunctions } from './arguments.js';
import { floatBytes, integerBytes, readFloat, readInteger } from './bytes.js';

/** Deeper tables are packed as nil, as in the library. */
const MAX_DEPTH = 16;
/** The stack words charged for each level of nesting while unpacking. */
const WORDS_OF_LEVEL = 60;

const STEPS_OF_VALUE = 40;

const byte = (value: number): string => String.fromCharCode(value);

/** Encodes the header of a string, array or map. Its type byte depends on how many bytes the length takes. */
function header(
  length: number,
  short: number,
  most: number,
  types: readonly (readonly [number, number])[],
): string {
  if (length <= most) return byte(short | length);
  const [type, size] = types.find(([, bytes]) => length < 256 ** bytes)!;
  return byte(type) + integerBytes(length, size);
}

function packNumber(value: number): string {
  if (!Number.isInteger(value) || Math.abs(value) >= 2 ** 63)
    return Math.fround(value) === value || Number.isNaN(value)
      ? byte(0xca) + floatBytes(value, 4)
      : byte(0xcb) + floatBytes(value, 8);
  if (value >= 0) {
    if (value < 128) return byte(value);
    const size = [1, 2, 4, 8].find((bytes) => value < 256 ** bytes)!;
    return byte(0xcc + Math.log2(size)) + integerBytes(value, size);
  }
  if (value >= -32) return byte(256 + value);
  const size = [1, 2, 4, 8].find((bytes) => value >= -(256 ** bytes) / 2)!;
  return byte(0xd0 + Math.log2(size)) + integerBytes(value, size);
}

function isArray(machine: Machine, table: LuaTable): boolean {
  let largest = 0;
  let count = 0;
  for (let pair = table.next(undefined); pair; pair = table.next(pair[0])) {
    machine.spend(1);
    const [key] = pair;
    if (typeof key !== 'number' || key < 1 || !Number.isInteger(key)) return false;
    largest = Math.max(largest, key);
    count++;
  }
  return largest === count;
}

function pack(machine: Machine, value: LuaValue, depth: number): string {
  machine.spend(STEPS_OF_VALUE);
  if (typeof value === 'boolean') return byte(value ? 0xc3 : 0xc2);
  if (typeof value === 'number') return packNumber(value);
  if (typeof value === 'string') {
    machine.spendBytes(value.length);
    return (
      header(value.length, 0xa0, 31, [
        [0xd9, 1],
        [0xda, 2],
        [0xdb, 4],
      ]) + value
    );
  }
  if (!(value instanceof LuaTable) || depth === MAX_DEPTH) return byte(0xc0);
  let text = '';
  let count = 0;
  if (isArray(machine, value)) {
    const length = value.length();
    for (let i = 1; i <= length; i++) text += pack(machine, value.get(i), depth + 1);
    return (
      header(length, 0x90, 15, [
        [0xdc, 2],
        [0xdd, 4],
      ]) + text
    );
  }
  for (let pair = value.next(undefined); pair; pair = value.next(pair[0])) {
    text += pack(machine, pair[0], depth + 1) + pack(machine, pair[1], depth + 1);
    count++;
  }
  return (
    header(count, 0x80, 15, [
      [0xde, 2],
      [0xdf, 4],
    ]) + text
  );
}

class Unpacker {
  at: number;
  readonly #machine: Machine;
  readonly #text: string;

  constructor(machine: Machine, text: string, at: number) {
    this.#machine = machine;
    this.#text = text;
    this.at = at;
  }

  get left(): number {
    return this.#text.length - this.at;
  }

  #take(size: number): number {
    if (size > this.left) throw this.#machine.error('Missing bytes in input.');
    this.at += size;
    return this.at - size;
  }

  #integer(size: number, isSigned = false): number {
    return readInteger(this.#text, this.#take(size), size, isSigned);
  }

  #string(length: number): string {
    this.#machine.spendBytes(length);
    const start = this.#take(length);
    return this.#text.slice(start, start + length);
  }

  #table(count: number, isMap: boolean): LuaTable {
    const machine = this.#machine;
    if (!followsRedis7(machine.clusterLevel) && count > this.left)
      throw machine.error('Missing bytes in input.');
    if (machine.words < WORDS_OF_LEVEL) machine.overflow();
    machine.words -= WORDS_OF_LEVEL;
    const table = new LuaTable();
    for (let i = 1; i <= count; i++) machine.rawSet(table, isMap ? this.value() : i, this.value());
    machine.words += WORDS_OF_LEVEL;
    return table;
  }

  value(): LuaValue {
    this.#machine.spend(STEPS_OF_VALUE);
    const type = this.#integer(1);
    if (type < 0x80) return type;
    if (type >= 0xe0) return type - 256;
    if (type < 0x90) return this.#table(type & 15, true);
    if (type < 0xa0) return this.#table(type & 15, false);
    if (type < 0xc0) return this.#string(type & 31);
    switch (type) {
      case 0xc0:
        return undefined;
      case 0xc2:
      case 0xc3:
        return type === 0xc3;
      case 0xca:
        return readFloat(this.#text, this.#take(4), 4);
      case 0xcb:
        return readFloat(this.#text, this.#take(8), 8);
      case 0xcc:
      case 0xcd:
      case 0xce:
      case 0xcf:
        return this.#integer(2 ** (type - 0xcc));
      case 0xd0:
      case 0xd1:
      case 0xd2:
      case 0xd3:
        return this.#integer(2 ** (type - 0xd0), true);
      case 0xd9:
      case 0xda:
      case 0xdb:
        return this.#string(this.#integer(2 ** (type - 0xd9)));
      case 0xdc:
      case 0xdd:
        return this.#table(this.#integer(type === 0xdc ? 2 : 4), false);
      case 0xde:
      case 0xdf:
        return this.#table(this.#integer(type === 0xde ? 2 : 4), true);
      default:
        throw this.#machine.error('Bad data format in input.');
    }
  }
}

export function addMessagePack(machine: Machine): void {
  /**
   * Unpacks up to `limit` values, or all if it is 0. With a limit, the first result is the offset at which to continue, or -1 at
   * the end.
   */
  const unpack = (text: string, limit: number, offset: number): LuaResult => {
    if (offset < 0 || limit < 0)
      throw machine.error(`Invalid request to unpack with offset of ${offset} and limit of ${text.length}.`);
    if (offset > text.length)
      throw machine.error(`Start offset ${offset} greater than input length ${text.length}.`);
    const unpacker = new Unpacker(machine, text, offset);
    const values: LuaValue[] = [];
    while (unpacker.left > 0 && (limit === 0 || values.length < limit)) values.push(unpacker.value());
    return limit === 0 ? values : [unpacker.left === 0 ? -1 : unpacker.at, ...values];
  };
  const library = registerFunctions(new LuaTable(), {
    pack: (...args) => {
      if (args.length === 0) throw machine.argumentError(0, 'MessagePack pack needs input.');
      let text = '';
      for (const value of args) text += pack(machine, value instanceof LuaPointer ? undefined : value, 0);
      return text;
    },
    unpack: (...args) => unpack(checkText(machine, args, 1), 0, 0),
    unpack_limit: (...args) =>
      unpack(checkText(machine, args, 1), checkInteger(machine, args, 2), checkInteger(machine, args, 3, 0)),
    unpack_one: (...args) => unpack(checkText(machine, args, 1), 1, checkInteger(machine, args, 2, 0)),
  });
  library.with('_NAME', 'cmsgpack').with('_VERSION', 'lua-cmsgpack 0.4.0');
  machine.globals.set('cmsgpack', library.lock());
}
