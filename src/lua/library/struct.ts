/** The `struct` library: numbers and strings in the binary layout that a format string describes, such as `>I2s`. */
import { followsRedis7 } from '../../base/legacy/entry-rules.js';
import type { Machine } from '../machine.js';
import { LuaTable } from '../table.js';
import type { LuaResult, LuaValue } from '../values.js';
import { checkInteger, checkNumber, checkText, registerFunctions } from './arguments.js';
import { floatBytes, integerBytes, readFloat, readInteger } from './bytes.js';

const MAX_INTEGER_BYTES = 32;
const STEPS_OF_LETTER = 60;
const SIZES: Readonly<Record<string, number>> = {
  b: 1,
  B: 1,
  h: 2,
  H: 2,
  l: 8,
  L: 8,
  T: 8,
  f: 4,
  d: 8,
  x: 1,
};

interface Item {
  readonly letter: string;
  readonly size: number;
  /** The number of padding bytes before the item. */
  readonly padding: number;
  readonly isLittle: boolean;
}

/** Reads a format item by item. The caller counts the bytes, on which the padding depends. */
class Format {
  readonly #machine: Machine;
  readonly #text: string;
  #at = 0;
  #isLittle = true;
  #alignment = 1;

  constructor(machine: Machine, text: string) {
    this.#machine = machine;
    this.#text = text;
  }

  #number(fallback: number): number {
    const [digits = ''] = /^\d*/.exec(this.#text.slice(this.#at, this.#at + 12)) ?? [];
    this.#at += digits.length;
    if (digits.length > 9) throw this.#machine.error('integral size overflow');
    return digits === '' ? fallback : Number(digits);
  }

  next(position: number): Item | undefined {
    const machine = this.#machine;
    while (this.#at < this.#text.length) {
      machine.spend(STEPS_OF_LETTER);
      const letter = this.#text[this.#at++]!;
      if (letter === ' ') continue;
      if (letter === '<' || letter === '>') this.#isLittle = letter === '<';
      else if (letter === '!') {
        this.#alignment = this.#number(8);
        if (this.#alignment === 0 || (this.#alignment & (this.#alignment - 1)) !== 0)
          throw machine.error('alignment is not a power of 2');
      } else return this.#item(letter, position);
    }
    return undefined;
  }

  #item(letter: string, position: number): Item {
    let size = SIZES[letter];
    if (letter === 'i' || letter === 'I') {
      size = this.#number(4);
      if (size > MAX_INTEGER_BYTES)
        throw this.#machine.error(`integral size ${size} is larger than limit of ${MAX_INTEGER_BYTES}`);
    } else if (letter === 'c') size = this.#number(1);
    else if (letter === 's') size = 0;
    if (size === undefined) throw this.#machine.argumentError(1, `invalid format option '${letter}'`);
    const alignment = 'csx'.includes(letter) ? 1 : Math.min(size, this.#alignment);
    const padding = alignment > 1 ? (alignment - (position & (alignment - 1))) & (alignment - 1) : 0;
    return { letter, size, padding, isLittle: this.#isLittle };
  }
}

const isFloat = (letter: string): boolean => letter === 'f' || letter === 'd';

function pack(machine: Machine, args: readonly LuaValue[]): LuaResult {
  const format = new Format(machine, checkText(machine, args, 1));
  let text = '';
  let position = 1;
  for (let item = format.next(0); item !== undefined; item = format.next(text.length)) {
    const { letter, size, padding, isLittle } = item;
    text += '\0'.repeat(padding);
    if (letter === 'x') {
      text += '\0';
      continue;
    }
    position++;
    if (letter === 's' || letter === 'c') {
      const value = checkText(machine, args, position);
      const length = size === 0 ? value.length : size;
      if (value.length < length) throw machine.argumentError(position, 'string too short');
      machine.spendBytes(length);
      text += value.slice(0, length) + (letter === 's' ? '\0' : '');
    } else if (isFloat(letter)) text += floatBytes(checkNumber(machine, args, position), size, isLittle);
    else text += integerBytes(checkInteger(machine, args, position), size, isLittle);
  }
  return text;
}

function unpack(machine: Machine, args: readonly LuaValue[]): LuaResult {
  const format = new Format(machine, checkText(machine, args, 1));
  const text = checkText(machine, args, 2);
  let at = checkInteger(machine, args, 3, 1) - 1;
  if (at < 0) throw machine.argumentError(3, 'offset must be 1 or greater');
  const values: LuaValue[] = [];
  for (let item = format.next(at); item !== undefined; item = format.next(at)) {
    const { letter, padding, isLittle } = item;
    let { size } = item;
    at += padding;
    if (at + size > text.length) throw machine.argumentError(2, 'data string too short');
    if (letter === 's') {
      const end = text.indexOf('\0', at);
      if (end === -1) {
        machine.scan(text.length);
        const problem = 'unfinished string in data';
        throw followsRedis7(machine.clusterLevel)
          ? machine.error(problem)
          : machine.argumentError(2, problem);
      }
      values.push(text.slice(at, end));
      size = end - at + 1;
    } else if (letter === 'c') {
      if (size === 0) {
        const length = values.pop();
        if (typeof length !== 'number') throw machine.error("format 'c0' needs a previous size");
        size = followsRedis7(machine.clusterLevel) ? Math.trunc(length) : length;
        const isInvalid = followsRedis7(machine.clusterLevel) && !(size >= 0);
        if (isInvalid || at + size > text.length) throw machine.argumentError(2, 'data string too short');
      }
      values.push(text.slice(at, at + size));
    } else if (isFloat(letter)) values.push(readFloat(text, at, size, isLittle));
    else if (letter !== 'x')
      values.push(readInteger(text, at, size, letter === letter.toLowerCase(), isLittle));
    if (size >= 0) machine.spendBytes(size);
    else machine.refundBytes(-size);
    at += size;
  }
  return [...values, at + 1];
}

export function addStruct(machine: Machine): void {
  const library = registerFunctions(new LuaTable(), {
    pack: (...args) => pack(machine, args),
    size: (...args) => {
      const format = new Format(machine, checkText(machine, args, 1));
      let size = 0;
      for (let item = format.next(0); item !== undefined; item = format.next(size)) {
        if (item.letter === 's') throw machine.argumentError(1, "variable-size format in 'size'");
        if (item.letter === 'c' && item.size === 0)
          throw machine.argumentError(1, "variable-length format in 'size'");
        size += item.padding + item.size;
      }
      return size;
    },
    unpack: (...args) => unpack(machine, args),
  });
  machine.globals.set('struct', library.lock());
}
