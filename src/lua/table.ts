/**
 * A table of Lua 5.1: an array part, and a hash part that keeps insertion order.
 *
 * Both grow when and as those of the reference implementation do, because the length of an array with holes depends on it:
 * `#{1, nil, 3}` is 3.
 *
 * Invariants: a key keeps its position until the table grows, even without a value, so that a traversal can remove the entries
 * that it visits; the traversal order depends only on the operations done on the table.
 */
import { followsRedis7 } from '../base/legacy/entry-rules.js';
import { METERED_STRING_BYTES, Meter } from './meter.js';
import type { LuaPointer } from './pointer.js';

// A table holds values and is itself one, so the types of values (`values.ts`) are declared beside it.
export type LuaFunction = (...args: LuaValue[]) => LuaResult;
export type LuaValue = undefined | boolean | number | string | LuaTable | LuaFunction | LuaPointer;
export type LuaResult = LuaValue | readonly LuaValue[];

/** Sets a key after checking that it is valid, as `Machine` does. */
interface RawSetter {
  rawSet(table: LuaTable, key: LuaValue, value: LuaValue): void;
}

/** V8 hashes longer strings by their length alone, so a lookup may compare the key with all others of that length. */
const MAX_HASHED_BYTES = 16_383;
/** Scans of up to this many slots of a table are not metered. */
const FREE_SLOTS = 16;
/** Lua's `MAX_INT`. */
const MAX_INT = 2 ** 31 - 3;

function isIndex(key: LuaValue): key is number {
  return typeof key === 'number' && key >= 1 && key <= 2 ** 26 && Number.isInteger(key);
}

/** The exponent of the smallest power of two that is not below `count`. */
function ceilLog2(count: number): number {
  return 32 - Math.clz32(count - 1);
}

export class LuaTable {
  /** The meter of the running script. It is static so that a table needs no field for it. */
  static meter = new Meter();

  metatable: LuaTable | undefined = undefined;
  /** Set for library tables, which scripts cannot modify. */
  isReadonly = false;
  /** The array part: the value of key 1 comes first. */
  #list: LuaValue[];
  /** The hash part: maps each key to its position in `#keys` and `#values`. */
  #positions: Map<LuaValue, number> | undefined = undefined;
  #keys: LuaValue[] = [];
  #values: LuaValue[] = [];
  /** How many keys the hash part holds before the table must grow. */
  #hashCapacity = 0;
  /** Keys that are longer than `MAX_HASHED_BYTES`. */
  #unhashedKeys = 0;

  /** `list` becomes the array part. `keyed` is the number of other keys to reserve capacity for. */
  constructor(list: LuaValue[] = [], keyed = 0) {
    this.#list = list;
    if (keyed > 0) this.#hashCapacity = 2 ** ceilLog2(keyed);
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
    if (typeof key === 'string' && key.length > METERED_STRING_BYTES) {
      LuaTable.meter.flatten(key);
      LuaTable.meter.scan(key.length * (key.length > MAX_HASHED_BYTES ? 1 + this.#unhashedKeys / 16 : 1));
    }
    return this.#positions?.get(key);
  }

  /** The key must be neither nil nor NaN. */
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
    if (this.#keys.length >= this.#hashCapacity) {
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

  /** Grows the table for one more key. The array part gets the largest size of which more than half is used. */
  #grow(added: LuaValue): void {
    const list = this.#list;
    const slots = list.length + this.#keys.length;
    if (slots > FREE_SLOTS) LuaTable.meter.work(slots >> 1, 24 * list.length + 96 * this.#keys.length);
    /** `counts[n]` is the number of integer keys above 2^(n-1) and up to 2^n. */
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
      counts[ceilLog2(key)]!++;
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
    // No rehash is needed if nothing moves between the parts and no key has lost its value.
    if (listSize === list.length && hashed === this.#keys.length + 1)
      this.#hashCapacity = 2 ** ceilLog2(hashed);
    else this.#resize(listSize, hashed);
  }

  #resize(listSize: number, hashed: number): void {
    const [list, keys, values] = [this.#list, this.#keys, this.#values];
    const left = list.splice(listSize);
    while (list.length < listSize) list.push(undefined);
    this.#hashCapacity = hashed === 0 ? 0 : 2 ** ceilLog2(hashed);
    this.#positions = undefined;
    this.#unhashedKeys = 0;
    this.#keys = [];
    this.#values = [];
    LuaTable.meter.work(8 * keys.length);
    for (const [i, value] of left.entries()) if (value !== undefined) this.set(listSize + i + 1, value);
    for (let i = 0; i < keys.length; i++) if (values[i] !== undefined) this.set(keys[i], values[i]);
  }

  /** Returns the length as `#` does: an index that has a value and is followed by one that has none. */
  length(): number {
    const list = this.#list;
    const size = list.length;
    if (size > 0 && list[size - 1] === undefined) {
      let [filled, absent] = [0, size];
      while (absent - filled > 1) {
        const middle = (filled + absent) >>> 1;
        if (list[middle - 1] === undefined) absent = middle;
        else filled = middle;
      }
      return filled;
    }
    if (this.#positions === undefined) return size;
    return this.#lengthBeyond(size);
  }

  #lengthBeyond(size: number): number {
    const { meter } = LuaTable;
    // Level 1 goes on doubling as long as numbers allow it.
    const limit = followsRedis7(meter.clusterLevel) ? MAX_INT : Number.MAX_VALUE;
    let filled = size;
    let absent = size + 1;
    while (this.get(absent) !== undefined) {
      filled = absent;
      absent *= 2;
      if (absent > limit) return this.#firstBorder();
      meter.work(8);
    }
    while (absent - filled > 1) {
      const middle = Math.floor((filled + absent) / 2);
      // Above 2^53 there may be no number between the two.
      if (!(filled < middle && middle < absent)) return this.#firstBorder();
      if (this.get(middle) === undefined) absent = middle;
      else filled = middle;
    }
    return filled;
  }

  /** Lua falls back to this linear search for a table that defeats the binary one. */
  #firstBorder(): number {
    let length = 0;
    while (this.get(length + 1) !== undefined) length++;
    LuaTable.meter.work(length);
    return length;
  }

  /**
   * Returns the key and value that follow `key` in a traversal, which starts with nil. Returns undefined at the end, and null if
   * `key` is not in the table.
   */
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

  /** Sets a constructor field whose key is computed. */
  withKey(machine: RawSetter, key: LuaValue, value: LuaValue): this {
    // Positional values count as assigned last, so they win over an explicit key.
    if (!(isIndex(key) && key <= this.#list.length)) machine.rawSet(this, key, value);
    return this;
  }

  /** Makes the table read-only for scripts. */
  lock(): this {
    this.isReadonly = true;
    return this;
  }
}
