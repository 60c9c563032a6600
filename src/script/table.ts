/**
 * A table of Lua 5.1: an array part, and a hash part that keeps the order in which keys came.
 *
 * Both grow when and as those of the reference implementation do, because the length of an array with holes depends on it:
 * `#{1, nil, 3}` is 3.
 *
 * Invariants: a key stays in its place until the table grows, also without a value, so that a walk can remove what it meets; the
 * order of a walk depends on what was done with the table alone.
 */
import type { Machine } from './machine.js';
import { LONG_STRING_BYTES, Meter } from './meter.js';
import type { LuaValue } from './values.js';

/** V8 hashes longer strings by their length alone, so a lookup may compare the key with all others of that length. */
const MAX_HASHED_BYTES = 16_383;
/** Shorter walks over a table are not metered. */
const FREE_SLOTS = 16;
/** Lua's `MAX_INT`. */
const MAX_INT = 2 ** 31 - 3;

function isIndex(key: LuaValue): key is number {
  return typeof key === 'number' && key >= 1 && key <= 2 ** 26 && Number.isInteger(key);
}

/** The exponent of the smallest power of two that is not below `count`. */
function exponentOf(count: number): number {
  return 32 - Math.clz32(count - 1);
}

export class LuaTable {
  /** The meter of the running script. It is static so that a table needs no field for it. */
  static meter = new Meter();

  metatable: LuaTable | undefined = undefined;
  /** Of the library: it can be read only. */
  isReadonly = false;
  /** The array part: the value of key 1 comes first. */
  #list: LuaValue[];
  /** The hash part: position by key, and what is there. */
  #positions: Map<LuaValue, number> | undefined = undefined;
  #keys: LuaValue[] = [];
  #values: LuaValue[] = [];
  /** How many keys the hash part holds before the table must grow. */
  #room = 0;
  /** Keys that are longer than `MAX_HASHED_BYTES`. */
  #unhashedKeys = 0;

  /** `list`: becomes the array part. `keyed`: the number of other keys to make room for. */
  constructor(list: LuaValue[] = [], keyed = 0) {
    this.#list = list;
    if (keyed > 0) this.#room = 2 ** exponentOf(keyed);
  }

  /** Keys in the hash part. */
  get keyedCount(): number {
    return this.#keys.length;
  }

  get(key: LuaValue): LuaValue {
    if (typeof key === 'number') {
      const list = this.#list;
      if (key >= 1 && key <= list.length && Number.isInteger(key)) return list[key - 1];
    }
    const position = this.#find(key);
    return position === undefined ? undefined : this.#values[position];
  }

  #find(key: LuaValue): number | undefined {
    if (typeof key === 'string' && key.length > LONG_STRING_BYTES) {
      LuaTable.meter.flatten(key);
      LuaTable.meter.scan(key.length * (key.length > MAX_HASHED_BYTES ? 1 + this.#unhashedKeys / 16 : 1));
    }
    return this.#positions?.get(key);
  }

  /** The key is neither nil nor NaN. */
  set(key: LuaValue, value: LuaValue): void {
    if (typeof key === 'number') {
      const list = this.#list;
      if (key >= 1 && key <= list.length && Number.isInteger(key)) {
        list[key - 1] = value;
        return;
      }
    }
    const position = this.#find(key);
    if (position !== undefined) this.#values[position] = value;
    else if (value !== undefined) this.#add(key, value);
  }

  #add(key: LuaValue, value: LuaValue): void {
    if (this.#keys.length >= this.#room) {
      this.#grow(key);
      if (isIndex(key) && key <= this.#list.length) {
        this.#list[key - 1] = value;
        return;
      }
    }
    if (typeof key === 'string' && key.length > MAX_HASHED_BYTES) this.#unhashedKeys++;
    this.#positions ??= new Map();
    this.#positions.set(key, this.#keys.length);
    this.#keys.push(key);
    this.#values.push(value);
  }

  /** Makes room for one more key: the array part gets the largest size of which more than half is used. */
  #grow(added: LuaValue): void {
    const list = this.#list;
    const slots = list.length + this.#keys.length;
    if (slots > FREE_SLOTS) LuaTable.meter.work(slots >> 1, 24 * list.length + 96 * this.#keys.length);
    /** How many indices there are up to each power of two and above the one before. */
    const counts: number[] = [];
    let listed = 0;
    for (let exponent = 0, from = 0, to = 1; exponent < 28; exponent++, from = to, to *= 2) {
      let count = 0;
      for (let i = from; i < to && i < list.length; i++) if (list[i] !== undefined) count++;
      counts.push(count);
      listed += count;
    }
    let indices = listed;
    let keyed = 1;
    const count = (key: LuaValue): void => {
      if (!isIndex(key)) return;
      counts[exponentOf(key)]!++;
      indices++;
    };
    count(added);
    for (let i = 0; i < this.#keys.length; i++) {
      if (this.#values[i] === undefined) continue;
      count(this.#keys[i]);
      keyed++;
    }
    let listSize = 0;
    let inList = 0;
    let below = 0;
    for (let exponent = 0, size = 1; size / 2 < indices; exponent++, size *= 2) {
      below += counts[exponent]!;
      if (counts[exponent]! > 0 && below > size / 2) {
        listSize = size;
        inList = below;
      }
      if (below === indices) break;
    }
    const hashed = listed + keyed - inList;
    // Nothing moves between the parts, and no key has lost its value.
    if (listSize === list.length && hashed === this.#keys.length + 1) this.#room = 2 ** exponentOf(hashed);
    else this.#resize(listSize, hashed);
  }

  #resize(listSize: number, hashed: number): void {
    const [list, keys, values] = [this.#list, this.#keys, this.#values];
    const left = list.splice(listSize);
    while (list.length < listSize) list.push(undefined);
    this.#room = hashed === 0 ? 0 : 2 ** exponentOf(hashed);
    this.#positions = undefined;
    this.#unhashedKeys = 0;
    this.#keys = [];
    this.#values = [];
    LuaTable.meter.work(8 * keys.length);
    for (const [i, value] of left.entries()) if (value !== undefined) this.set(listSize + i + 1, value);
    for (let i = 0; i < keys.length; i++) if (values[i] !== undefined) this.set(keys[i], values[i]);
  }

  /** The length, as `#` gives it: a position with a value before one without. */
  length(): number {
    const list = this.#list;
    const size = list.length;
    if (size > 0 && list[size - 1] === undefined) {
      let [present, absent] = [0, size];
      while (absent - present > 1) {
        const middle = (present + absent) >>> 1;
        if (list[middle - 1] === undefined) absent = middle;
        else present = middle;
      }
      return present;
    }
    if (this.#positions === undefined) return size;
    return this.#lengthBeyond(size);
  }

  #lengthBeyond(size: number): number {
    const { meter } = LuaTable;
    // Level 1 goes on doubling as long as numbers allow it.
    const limit = meter.clusterLevel >= 2 ? MAX_INT : Number.MAX_VALUE;
    let present = size;
    let absent = size + 1;
    while (this.get(absent) !== undefined) {
      present = absent;
      absent *= 2;
      if (absent > limit) return this.#firstBorder();
      meter.work(8);
    }
    while (absent - present > 1) {
      const middle = Math.floor((present + absent) / 2);
      // Above 2^53 there may be no number between the two.
      if (!(present < middle && middle < absent)) return this.#firstBorder();
      if (this.get(middle) === undefined) absent = middle;
      else present = middle;
    }
    return present;
  }

  /** Lua falls back to this linear search for a table that defeats the binary one. */
  #firstBorder(): number {
    let length = 0;
    while (this.get(length + 1) !== undefined) length++;
    LuaTable.meter.work(length);
    return length;
  }

  /** The key after this one in a walk, which begins with nil, and its value; undefined at the end; null: there is no such key. */
  next(key: LuaValue): readonly [LuaValue, LuaValue] | undefined | null {
    const list = this.#list;
    let position = 0;
    if (isIndex(key) && key <= list.length) position = key;
    else if (key !== undefined) {
      const found = this.#find(key);
      if (found === undefined) return null;
      position = list.length + found + 1;
    }
    const start = position;
    const end = list.length + this.#keys.length;
    while (position < list.length && list[position] === undefined) position++;
    if (position >= list.length)
      while (position < end && this.#values[position - list.length] === undefined) position++;
    if (position - start > FREE_SLOTS) LuaTable.meter.work((position - start) >> 2);
    if (position < list.length) return [position + 1, list[position]];
    return position < end
      ? [this.#keys[position - list.length], this.#values[position - list.length]]
      : undefined;
  }

  /** Sets a field of a table that the engine itself makes. */
  with(key: string, value: LuaValue): this {
    this.set(key, value);
    return this;
  }

  /** A field of a constructor whose key is computed. */
  withKey(machine: Machine, key: LuaValue, value: LuaValue): this {
    // Values without keys come last.
    if (!(isIndex(key) && key <= this.#list.length)) machine.rawSet(this, key, value);
    return this;
  }

  /** Makes it a table that scripts can only read. */
  lock(): this {
    this.isReadonly = true;
    return this;
  }
}
