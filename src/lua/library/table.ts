/**
 * The `table` library. Sorting follows the algorithm of the reference implementation, so that elements which compare as equal end
 * up in the same order.
 */
import type { Machine } from '../machine.js';
import { LuaTable } from '../table.js';
import { first, isTruthy, type LuaValue, NOTHING } from '../values.js';
import { checkInteger, checkTable, checkText, registerFunctions, wrongType } from './arguments.js';

export function addTable(machine: Machine): void {
  const forEach = (
    args: readonly LuaValue[],
    next: (table: LuaTable, key: LuaValue) => readonly LuaValue[] | undefined,
  ) => {
    const table = checkTable(machine, args, 1);
    if (typeof args[1] !== 'function') throw wrongType(machine, args, 2, 'function');
    let key: LuaValue;
    for (;;) {
      const pair = next(table, key);
      if (pair === undefined) return NOTHING;
      const result = first(machine.call(args[1], pair));
      if (result !== undefined) return result;
      key = pair[0];
    }
  };
  const library = registerFunctions(new LuaTable(), {
    concat: (...args) => {
      const table = checkTable(machine, args, 1);
      const separator = args[1] === undefined ? '' : checkText(machine, args, 2);
      const from = checkInteger(machine, args, 3, 1);
      const to = args[3] === undefined ? table.length() : checkInteger(machine, args, 4);
      let text = '';
      for (let i = from; i <= to; i++) {
        const value = table.get(i);
        const part = machine.toText(value);
        if (part === undefined)
          throw machine.error(`invalid value (${describe(value)}) at index ${i} in table for 'concat'`);
        machine.spendBytes(part.length + separator.length + 8);
        if (machine.isTimed) machine.checkLength(text.length + part.length);
        text += i === to ? part : part + separator;
      }
      return text;
    },
    foreach: (...args) => forEach(args, (table, key) => table.next(key) ?? undefined),
    foreachi: (...args) =>
      forEach(args, (table, key) => {
        const position = key === undefined ? 1 : Number(key) + 1;
        return position > table.length() ? undefined : [position, table.get(position)];
      }),
    getn: (...args) => checkTable(machine, args, 1).length(),
    insert: (...args) => {
      const table = checkTable(machine, args, 1);
      const end = table.length() + 1;
      if (args.length === 2) machine.rawSet(table, end, args[1]);
      else if (args.length === 3) {
        const position = checkInteger(machine, args, 2);
        for (let i = Math.max(end, position); i > position; i--) {
          machine.spend(1);
          machine.rawSet(table, i, table.get(i - 1));
        }
        machine.rawSet(table, position, args[2]);
      } else throw machine.error("wrong number of arguments to 'insert'");
      return NOTHING;
    },
    maxn: (...args) => {
      const table = checkTable(machine, args, 1);
      let largest = 0;
      for (let pair = table.next(undefined); pair; pair = table.next(pair[0])) {
        machine.spend(1);
        if (typeof pair[0] === 'number' && pair[0] > largest) largest = pair[0];
      }
      return largest;
    },
    remove: (...args) => {
      const table = checkTable(machine, args, 1);
      const end = table.length();
      const position = checkInteger(machine, args, 2, end);
      if (position < 1 || position > end) return NOTHING;
      const removed = table.get(position);
      for (let i = position; i < end; i++) {
        machine.spend(1);
        machine.rawSet(table, i, table.get(i + 1));
      }
      machine.rawSet(table, end, undefined);
      return removed;
    },
    setn: () => {
      throw machine.error("'setn' is obsolete");
    },
    sort: (...args) => {
      const table = checkTable(machine, args, 1);
      if (args[1] !== undefined && typeof args[1] !== 'function')
        throw wrongType(machine, args, 2, 'function');
      new Sorting(machine, table, args[1]).sort(1, table.length());
      return NOTHING;
    },
  });
  machine.globals.set('table', library.lock());
}

function describe(value: LuaValue): string {
  return value === undefined ? 'nil' : typeof value === 'object' ? 'table' : typeof value;
}

class Sorting {
  readonly #machine: Machine;
  readonly #table: LuaTable;
  readonly #comparator: LuaValue;

  constructor(machine: Machine, table: LuaTable, order: LuaValue) {
    this.#machine = machine;
    this.#table = table;
    this.#comparator = order;
  }

  #isLess(left: LuaValue, right: LuaValue): boolean {
    const machine = this.#machine;
    machine.spend(2);
    if (this.#comparator === undefined) return machine.isLess(left, right, -1);
    return isTruthy(first(machine.call(this.#comparator, [left, right])));
  }

  #set(position: number, value: LuaValue): void {
    this.#machine.rawSet(this.#table, position, value);
  }

  /** Puts two elements into order. */
  #arrange(left: number, right: number): void {
    const [leftValue, rightValue] = [this.#table.get(left), this.#table.get(right)];
    if (!this.#isLess(rightValue, leftValue)) return;
    this.#set(left, rightValue);
    this.#set(right, leftValue);
  }

  #swap(left: number, right: number): void {
    const value = this.#table.get(left);
    this.#set(left, this.#table.get(right));
    this.#set(right, value);
  }

  /** Quicksort around the median of three; the smaller part is sorted by recursion, the larger one in the next iteration. */
  sort(from: number, to: number): void {
    let [low, high] = [from, to];
    while (low < high) {
      this.#arrange(low, high);
      if (high - low === 1) return;
      const middle = Math.floor((low + high) / 2);
      if (this.#isLess(this.#table.get(middle), this.#table.get(low))) this.#swap(middle, low);
      else this.#arrange(middle, high);
      if (high - low === 2) return;
      const pivot = this.#table.get(middle);
      this.#swap(middle, high - 1);
      const border = this.#partition(low, high, pivot);
      this.#swap(high - 1, border);
      const [shortFrom, shortTo] = border - low < high - border ? [low, border - 1] : [border + 1, high];
      if (shortFrom === low) low = border + 1;
      else high = border - 1;
      this.sort(shortFrom, shortTo);
    }
  }

  #partition(low: number, high: number, pivot: LuaValue): number {
    let [left, right] = [low, high - 1];
    for (;;) {
      while (this.#isLess(this.#table.get(++left), pivot)) this.#checkOrder(left <= high);
      while (this.#isLess(pivot, this.#table.get(--right))) this.#checkOrder(right >= low);
      if (right < left) return left;
      this.#swap(left, right);
    }
  }

  #checkOrder(isWithin: boolean): void {
    if (!isWithin) throw this.#machine.error('invalid order function for sorting');
  }
}
