/** The operators of Lua 5.1, on which compiled scripts run. */
import { followsRedis7 } from '../base/legacy/entry-rules.js';
import { CallStack, type Chunk, IN_LIBRARY, type RunOptions } from './call-stack.js';
import { STEP_BYTES } from './meter.js';
import { formatNumber, parseNumber } from './number-text.js';
import { LuaTable } from './table.js';
import { all, isTruthy, type LuaResult, type LuaValue, typeName } from './values.js';

/** The significant digits of a number that is converted to a string. */
const DIGITS = 14;
/** The steps charged for converting a non-integer number to a string. */
const STEPS_OF_FRACTION = 30;
/** The steps charged for adding a key to the hash part of a table. */
const STEPS_OF_KEY = 15;

type Comparison = (left: number | string, right: number | string) => boolean;

export class Machine extends CallStack {
  readonly globals = new LuaTable();
  readonly #addresses = new Map<object, number>();

  override restart(chunk: Chunk, options: RunOptions): void {
    super.restart(chunk, options);
    this.#addresses.clear();
  }

  // Tables

  /** Charges for the bytes of a long string that is looked up or compared. */
  #payFor(key: LuaValue): void {
    if (typeof key === 'string' && key.length > STEP_BYTES) this.spendBytes(key.length);
  }

  index(table: LuaValue, key: LuaValue, site: number): LuaValue {
    if (typeof key === 'string' && key.length > STEP_BYTES) this.#payFor(key);
    if (table instanceof LuaTable) {
      const value = table.get(key);
      if (value !== undefined || table.metatable === undefined) return value;
    }
    return this.#indexThrough(table, key, site);
  }

  #indexThrough(table: LuaValue, key: LuaValue, site: number): LuaValue {
    let subject = table;
    for (let hops = 0; hops < 100; hops++) {
      this.spend(1);
      if (subject instanceof LuaTable) {
        const value = subject.get(key);
        if (value !== undefined) return value;
        const handler = subject.metatable?.get('__index');
        if (handler === undefined) return undefined;
        if (typeof handler === 'function') return this.handle(site, handler, subject, key);
        subject = handler;
      } else {
        const handler = this.metamethod(subject, '__index');
        if (handler === undefined) throw this.wrongType(site, 'index', subject, hops === 0 ? 0 : -1);
        if (typeof handler === 'function') return this.handle(site, handler, subject, key);
        subject = handler;
      }
    }
    throw this.errorAt(site, 'loop in gettable');
  }

  setIndex(table: LuaValue, key: LuaValue, value: LuaValue, site: number): void {
    this.#payFor(key);
    let subject = table;
    for (let hops = 0; hops < 100; hops++) {
      let handler: LuaValue;
      if (subject instanceof LuaTable) {
        handler = subject.metatable === undefined ? undefined : subject.metatable.get('__newindex');
        if (handler === undefined || subject.get(key) !== undefined) {
          this.at(site, undefined);
          this.rawSet(subject, key, value);
          return;
        }
      } else {
        handler = this.metamethod(subject, '__newindex');
        if (handler === undefined) throw this.wrongType(site, 'index', subject, hops === 0 ? 0 : -1);
      }
      if (typeof handler === 'function') {
        this.handle(site, handler, subject, key, value);
        return;
      }
      this.spend(1);
      subject = handler;
    }
    throw this.errorAt(site, 'loop in settable');
  }

  rawSet(table: LuaTable, key: LuaValue, value: LuaValue): void {
    if (table.isReadonly) throw this.error('Attempt to modify a readonly table');
    if (key === undefined) throw this.error('table index is nil');
    if (Number.isNaN(key)) throw this.error('table index is NaN');
    const { keyedCount } = table;
    table.set(key, value);
    if (table.keyedCount > keyedCount) this.spend(STEPS_OF_KEY);
  }

  global(name: string, site: number): LuaValue {
    const value = this.globals.get(name);
    if (value !== undefined) return value;
    this.at(site, undefined);
    return this.index(this.globals, name, site);
  }

  /** Creates the table of a constructor whose last expression yields several values (`rest`). */
  tableOf(values: readonly LuaValue[], rest: LuaResult, keyed: number): LuaTable {
    const further = all(rest);
    this.spend(further.length);
    return new LuaTable([...values, ...further], keyed);
  }

  // Operators

  toNumber(value: LuaValue): number | undefined {
    if (typeof value === 'number') return value;
    if (typeof value !== 'string') return undefined;
    this.#payFor(value);
    return parseNumber(this.toCString(value));
  }

  /** Truncates a string at its first NUL byte, as the C code of Redis does. Level 1 does not truncate. */
  toCString(text: string): string {
    const end = followsRedis7(this.clusterLevel) ? text.indexOf('\0') : -1;
    return end === -1 ? text : text.slice(0, end);
  }

  /** Converts a string or a number to a string. Returns undefined for any other value. */
  toText(value: LuaValue): string | undefined {
    if (typeof value === 'string') return value;
    if (typeof value !== 'number') return undefined;
    if (!Number.isInteger(value)) this.spend(STEPS_OF_FRACTION);
    return formatNumber(value, DIGITS);
  }

  #arithmetic(
    left: LuaValue,
    right: LuaValue,
    site: number,
    event: string,
    apply: (left: number, right: number) => number,
  ): LuaValue {
    const [leftNumber, rightNumber] = [this.toNumber(left), this.toNumber(right)];
    if (leftNumber !== undefined && rightNumber !== undefined) return apply(leftNumber, rightNumber);
    const handler = this.metamethod(left, event) ?? this.metamethod(right, event);
    if (handler !== undefined) return this.handle(site, handler, left, right);
    const operand = leftNumber === undefined ? 0 : 1;
    throw this.wrongType(site, 'perform arithmetic on', operand === 0 ? left : right, operand);
  }

  add(left: LuaValue, right: LuaValue, site: number): LuaValue {
    if (typeof left === 'number' && typeof right === 'number') return left + right;
    return this.#arithmetic(left, right, site, '__add', (a, b) => a + b);
  }

  subtract(left: LuaValue, right: LuaValue, site: number): LuaValue {
    if (typeof left === 'number' && typeof right === 'number') return left - right;
    return this.#arithmetic(left, right, site, '__sub', (a, b) => a - b);
  }

  multiply(left: LuaValue, right: LuaValue, site: number): LuaValue {
    if (typeof left === 'number' && typeof right === 'number') return left * right;
    return this.#arithmetic(left, right, site, '__mul', (a, b) => a * b);
  }

  divide(left: LuaValue, right: LuaValue, site: number): LuaValue {
    if (typeof left === 'number' && typeof right === 'number') return left / right;
    return this.#arithmetic(left, right, site, '__div', (a, b) => a / b);
  }

  modulo(left: LuaValue, right: LuaValue, site: number): LuaValue {
    return this.#arithmetic(left, right, site, '__mod', modulo);
  }

  power(left: LuaValue, right: LuaValue, site: number): LuaValue {
    this.spend(1);
    return this.#arithmetic(left, right, site, '__pow', (a, b) => this.raise(a, b));
  }

  /** Computes a power. The `math` library sets this function. */
  raise: (base: number, exponent: number) => number = () => Number.NaN;

  negate(value: LuaValue, site: number): LuaValue {
    if (typeof value === 'number') return -value;
    return this.#arithmetic(value, value, site, '__unm', (a) => -a);
  }

  length(value: LuaValue, site: number): LuaValue {
    if (typeof value === 'string') return value.length;
    if (value instanceof LuaTable) return value.length();
    throw this.wrongType(site, 'get length of', value, 0);
  }

  concatenate(left: LuaValue, right: LuaValue, site: number): LuaValue {
    const [leftText, rightText] = [this.toText(left), this.toText(right)];
    if (leftText !== undefined && rightText !== undefined) {
      this.checkLength(leftText.length + rightText.length);
      return this.noteRope(leftText + rightText);
    }
    const handler = this.metamethod(left, '__concat') ?? this.metamethod(right, '__concat');
    if (handler !== undefined) return this.handle(site, handler, left, right);
    const operand = leftText === undefined ? 0 : 1;
    throw this.wrongType(site, 'concatenate', operand === 0 ? left : right, operand);
  }

  /** Compares without metamethods. */
  rawEquals(left: LuaValue, right: LuaValue): boolean {
    if (typeof left === 'string' && typeof right === 'string' && left.length === right.length)
      this.scan(left.length);
    return left === right;
  }

  equals(left: LuaValue, right: LuaValue): boolean {
    if (typeof left === 'string' && typeof right === 'string') {
      if (left.length !== right.length) return false;
      this.#payFor(left);
    }
    if (left === right) return true;
    if (!(left instanceof LuaTable && right instanceof LuaTable)) return false;
    const handler = left.metatable?.get('__eq');
    if (handler === undefined || handler !== right.metatable?.get('__eq')) return false;
    return isTruthy(this.handle(IN_LIBRARY, handler, left, right));
  }

  #compare(left: LuaValue, right: LuaValue, site: number, event: string, compare: Comparison): boolean {
    if (typeof left === 'number' && typeof right === 'number') return compare(left, right);
    if (typeof left === 'string' && typeof right === 'string') {
      if (left.length > STEP_BYTES && right.length > STEP_BYTES)
        this.spendBytes(Math.min(left.length, right.length));
      this.flatten(left);
      this.flatten(right);
      return compare(left, right);
    }
    const outcome = this.#compareByHandler(left, right, event);
    if (outcome !== undefined) return outcome;
    const [leftType, rightType] = [typeName(left), typeName(right)];
    throw this.errorAt(
      site,
      leftType === rightType
        ? `attempt to compare two ${leftType} values`
        : `attempt to compare ${leftType} with ${rightType}`,
    );
  }

  #compareByHandler(left: LuaValue, right: LuaValue, event: string): boolean | undefined {
    if (typeName(left) !== typeName(right)) return undefined;
    const handler = this.metamethod(left, event);
    if (handler !== undefined && handler === this.metamethod(right, event))
      return isTruthy(this.handle(IN_LIBRARY, handler, left, right));
    // Without `__le`, `a <= b` is `not (b < a)`.
    if (event !== '__le') return undefined;
    const isLess = this.#compareByHandler(right, left, '__lt');
    return isLess === undefined ? undefined : !isLess;
  }

  isLess(left: LuaValue, right: LuaValue, site: number): boolean {
    if (typeof left === 'number' && typeof right === 'number') return left < right;
    return this.#compare(left, right, site, '__lt', (a, b) => a < b);
  }

  isAtMost(left: LuaValue, right: LuaValue, site: number): boolean {
    if (typeof left === 'number' && typeof right === 'number') return left <= right;
    return this.#compare(left, right, site, '__le', (a, b) => a <= b);
  }

  /** `a > b` is `b < a`, also for metatables and errors. */
  isMore(left: LuaValue, right: LuaValue, site: number): boolean {
    return this.isLess(right, left, site);
  }

  isAtLeast(left: LuaValue, right: LuaValue, site: number): boolean {
    return this.isAtMost(right, left, site);
  }

  /** Converts the initial value, limit or step of a numeric `for` to a number. */
  bound(value: LuaValue, role: string, site: number): number {
    const number = this.toNumber(value);
    if (number === undefined) throw this.errorAt(site, `'for' ${role} must be a number`);
    return number;
  }

  /** Converts a value to a string, as `tostring` does. */
  describe(value: LuaValue): string {
    const handler = this.metamethod(value, '__tostring');
    if (handler !== undefined && typeof value !== 'string') {
      const text = this.handle(IN_LIBRARY, handler, value);
      if (typeof text !== 'string') throw this.error("'tostring' must return a string to 'print'");
      return text;
    }
    const text = this.toText(value);
    if (text !== undefined) return text;
    if (typeof value === 'boolean') return String(value);
    if (value instanceof LuaTable || typeof value === 'function')
      return `${typeName(value)}: 0x${this.#getAddress(value).toString(16).padStart(12, '0')}`;
    return value === undefined ? 'nil' : 'userdata: (nil)';
  }

  /** Returns a fake address that tells objects apart and is the same on every replica. */
  #getAddress(value: object): number {
    let address = this.#addresses.get(value);
    if (address === undefined) {
      address = 0x7f0000000000 + 64 * (this.#addresses.size + 1);
      this.#addresses.set(value, address);
    }
    return address;
  }
}

/** The result has the sign of the divisor. */
function modulo(left: number, right: number): number {
  return left - Math.floor(left / right) * right;
}
