/**
 * The call stack of the running script, and the errors that it raises.
 *
 * Stack use is counted in *words*. The compiler keeps each JavaScript frame within a small multiple of its words
 * (`scope.ts`), so that a counted run overflows by this count, at the same depth on every replica, before V8's stack is full.
 *
 * Invariants: one script runs at a time; an error that is not a `LuaError` ends it, and `pcall` does not catch it.
 */
import { followsRedis7 } from '../base/legacy/entry-rules.js';
import { type Budget, Meter, type TimeLimit } from './meter.js';
import { LuaTable } from './table.js';
import { all, first, LuaError, type LuaFunction, type LuaResult, type LuaValue, typeName } from './values.js';

/** The stack size of a counted run, in words: about 400 kB of the megabyte or more that a thread has. */
const MAX_WORDS = 50_000;
/** A timed run may use all of V8's stack, up to the 20,000 calls that Lua allows. */
const MAX_TIMED_WORDS = 480_000;
/**
 * Level 1 counts no stack words for the arguments of a call made by the library, such as those of `pcall`. More arguments than
 * this overflow the stack in Quoin 0.3, so this limit changes no result.
 */
const MAX_CALLBACK_ARGUMENTS = 63_000;
/** Past this many words the stack is probed before a command runs. */
const WORDS_WITHOUT_PROBE = 8_000;
/** Passed as arguments, these take more of the stack than any command does. */
const PROBE = new Array<undefined>(10_000).fill(undefined);
/** The stack words charged when the library calls back into a script. */
const LIBRARY_WORDS = 100;
/** The steps charged for a call made by the library, or for a call of a metamethod. */
const STEPS_OF_CALLBACK = 10;
/** The steps charged for catching an error. */
const STEPS_OF_ERROR = 500;
/** At level 1, the maximum number of values that `unpack` returns and that a call takes from a list. */
const MAX_VALUES_AT_LEVEL_1 = 7_900;
/** From level 2 on `unpack` has Lua's limit, and a call can take its results beside other arguments. */
const MAX_RESULTS = 7_999;
const MAX_ARGUMENTS = 32_000;
/** The site number of calls that the library makes, which have no position in a script. */
export const IN_LIBRARY = -1;
const SITES_OF_CHUNK = 2 ** 20;

/** A site: the source position of an operation and the names of its operands, for error messages. */
export interface SourceSite {
  readonly line: number;
  readonly names: readonly (string | undefined)[];
}

export interface Chunk {
  readonly name: string;
  readonly sites: readonly SourceSite[];
}

/** The limits and the language of one run. */
export interface RunOptions {
  /** The cluster level whose behaviour the script gets. */
  readonly level: number;
  /** Applies when there is no time limit. */
  readonly budget: Budget;
  readonly timeLimit: TimeLimit | undefined;
}

export function isStackOverflow(error: unknown): boolean {
  return error instanceof RangeError && error.message === 'Maximum call stack size exceeded';
}

/** A function returns this instead of results when its caller is to make its tail call. */
const TAIL_CALL: readonly LuaValue[] = [];
const NO_LEVEL = -1;

interface PendingCall {
  readonly called: LuaFunction;
  readonly site: number;
  readonly args: readonly LuaValue[];
}

export class CallStack extends Meter {
  /** The stack words that are still free. */
  words = 0;
  /** Depth of calls between functions of scripts. */
  level = 0;
  strings: LuaTable | undefined;
  /** For each call depth, the site number of the latest call. Operations that have no site of their own use it. */
  readonly #sites: number[] = [];
  readonly #chunks: Chunk[] = [];

  #initialWords = 0;
  #callbackArguments = 0;
  /** The level of the function that `tailCall` has called directly, if it is still running. */
  #tailLevel = NO_LEVEL;
  #pending: PendingCall | undefined;

  /** Resets all state, so that nothing that the previous script did is visible to the next one. */
  restart(chunk: Chunk, { level, budget, timeLimit }: RunOptions): void {
    this.setLimits(budget, timeLimit);
    this.clusterLevel = level;
    this.words = timeLimit === undefined ? MAX_WORDS : MAX_TIMED_WORDS;
    this.#initialWords = this.words;
    this.#callbackArguments = 0;
    this.level = 0;
    this.#tailLevel = NO_LEVEL;
    this.#pending = undefined;
    this.#sites.length = 0;
    this.#chunks.length = 0;
    this.#chunks.push(chunk);
  }

  /** Adds a chunk for `load`. `compile` gets the number of the chunk's first site. */
  addChunk<Compiled extends { readonly chunk: Chunk }>(compile: (firstSite: number) => Compiled): Compiled {
    const compiled = compile(this.#chunks.length * SITES_OF_CHUNK);
    this.#chunks.push(compiled.chunk);
    return compiled;
  }

  // Limits

  get maxResults(): number {
    return followsRedis7(this.clusterLevel) ? MAX_RESULTS : MAX_VALUES_AT_LEVEL_1;
  }

  /** Overflows now if the stack is nearly full, so that it cannot overflow in the middle of a change to the store. */
  probeStack(): void {
    if (this.#initialWords - this.words + this.#callbackArguments > WORDS_WITHOUT_PROBE)
      Reflect.apply(Function.prototype, undefined, PROBE);
  }

  /** Returns all values of a call, for a list that copies them. */
  values(result: LuaResult): readonly LuaValue[] {
    const values = all(result);
    if (values.length > 16) this.work(2 * values.length, 8 * values.length);
    return values;
  }

  overflow(): never {
    throw this.error('stack overflow');
  }

  /** Returns from a function of a script. */
  leave(words: number, result: LuaResult): LuaResult {
    this.words += words;
    this.level--;
    return result;
  }

  // Errors

  #findSite(number: number): { readonly chunk: Chunk; readonly site: SourceSite } | undefined {
    const chunk = this.#chunks[Math.floor(number / SITES_OF_CHUNK)];
    const site = chunk?.sites[number % SITES_OF_CHUNK];
    return chunk === undefined || site === undefined ? undefined : { chunk, site };
  }

  /** Returns a position such as `user_script:12: `, of the function that called the library (level 1) or of one of its callers. */
  where(level: number): string {
    // As in Lua, a function that has made a tail call has no position any more.
    if (level === 2 && this.level === this.#tailLevel) return '';
    const number = this.#sites[this.level - level + 1] ?? IN_LIBRARY;
    return number === IN_LIBRARY ? '' : this.#position(number);
  }

  #position(number: number): string {
    const found = this.#findSite(number);
    return found === undefined ? '' : `${found.chunk.name}:${found.site.line}: `;
  }

  /** The line that was running when an error was raised. */
  get line(): number {
    return this.#findSite(this.#sites[this.level] ?? IN_LIBRARY)?.site.line ?? 1;
  }

  /** Creates an error for a library function, prefixed with the position of its caller. */
  error(message: string): LuaError {
    return new LuaError(this.noteRope(`${this.where(1)}${message}`));
  }

  /** Creates the error for a bad argument of the running library function. `position` counts from 1. */
  argumentError(position: number, problem: string): LuaError {
    const name = this.#findSite(this.#sites[this.level] ?? IN_LIBRARY)?.site.names[0];
    const [, kind, callee = '?'] = /^(\w+) '([\s\S]*)'$/.exec(name ?? '') ?? [];
    // A method counts its arguments without the object.
    const shown = kind === 'method' ? position - 1 : position;
    return this.error(
      shown === 0 && kind === 'method'
        ? `calling '${callee}' on bad self (${problem})`
        : `bad argument #${shown} to '${callee}' (${problem})`,
    );
  }

  protected errorAt(site: number, message: string): LuaError {
    this.#sites[this.level] = site;
    return new LuaError(`${this.#position(site)}${message}`);
  }

  protected wrongType(site: number, doing: string, value: LuaValue, operand: number): LuaError {
    const name = this.#findSite(site)?.site.names[operand];
    const subject =
      name === undefined ? `a ${typeName(value)} value` : `${name} (a ${typeName(value)} value)`;
    return this.errorAt(site, `attempt to ${doing} ${subject}`);
  }

  // Calls

  getMetatable(value: LuaValue): LuaTable | undefined {
    if (value instanceof LuaTable) return value.metatable;
    return typeof value === 'string' ? this.strings : undefined;
  }

  protected metamethod(value: LuaValue, event: string): LuaValue {
    return this.getMetatable(value)?.get(event);
  }

  /**
   * Resolves the function that compiled code calls. If the value is not callable, the error is raised by the call itself, after
   * the arguments are evaluated.
   */
  callee(value: LuaValue, site: number): LuaFunction {
    this.#sites[this.level] = site;
    if (typeof value === 'function') return value;
    const handler = this.metamethod(value, '__call');
    if (typeof handler === 'function') return (...args) => handler(value, ...args);
    return () => {
      throw this.wrongType(site, 'call', value, 0);
    };
  }

  /** Records the site of a call again, after an argument that contains calls. */
  at<Value>(site: number, value: Value): Value {
    this.#sites[this.level] = site;
    return value;
  }

  /** Calls a function with an argument list whose length is known only at run time. */
  spread(called: LuaFunction, site: number, args: readonly LuaValue[]): LuaResult {
    this.#sites[this.level] = site;
    const maxArguments = followsRedis7(this.clusterLevel) ? MAX_ARGUMENTS : MAX_VALUES_AT_LEVEL_1;
    if (args.length > maxArguments || this.words < args.length) this.overflow();
    this.spend(args.length >> 2);
    this.words -= args.length;
    const result = called(...args);
    this.words += args.length;
    return result;
  }

  /**
   * Makes the call of `return f(...)`. The first tail call of a chain runs a loop, and the functions that this loop calls hand
   * their own tail calls back to it, so that the stack does not grow.
   */
  tailCall(called: LuaFunction, site: number, args: readonly LuaValue[]): LuaResult {
    const outer = this.#tailLevel;
    if (outer === this.level) {
      this.#pending = { called, site, args };
      return TAIL_CALL;
    }
    this.#tailLevel = this.level + 1;
    let result = this.spread(called, site, args);
    while (result === TAIL_CALL) {
      const next = this.#pending!;
      result = this.spread(next.called, next.site, next.args);
    }
    this.#tailLevel = outer;
    return result;
  }

  /** Calls a value on behalf of a library function. */
  call(called: LuaValue, args: readonly LuaValue[] = []): LuaResult {
    return this.#callFrom(IN_LIBRARY, called, args);
  }

  /** Calls the metamethod that replaces an operation. */
  protected handle(site: number, handler: LuaValue, ...args: LuaValue[]): LuaValue {
    return first(this.#callFrom(site, handler, args));
  }

  #callFrom(site: number, called: LuaValue, args: readonly LuaValue[]): LuaResult {
    const { level } = this;
    const tailLevel = this.#tailLevel;
    const before = this.#sites[level] ?? IN_LIBRARY;
    const callable = this.callee(called, site);
    if (this.words < LIBRARY_WORDS) this.overflow();
    this.words -= LIBRARY_WORDS;
    this.spend(STEPS_OF_CALLBACK);
    this.#callbackArguments += args.length;
    if (this.#callbackArguments > MAX_CALLBACK_ARGUMENTS) this.overflow();
    if (args.length > 16) this.work(args.length);
    this.#tailLevel = NO_LEVEL;
    const result = callable(...args);
    this.#tailLevel = tailLevel;
    this.#callbackArguments -= args.length;
    this.words += LIBRARY_WORDS;
    this.#sites[level] = before;
    return result;
  }

  /** Runs `call`, and passes a Lua error that it raises to `caught`. */
  protect(call: () => LuaResult, caught: (error: LuaValue) => LuaResult): LuaResult {
    const { words, level } = this;
    const site = this.#sites[level] ?? IN_LIBRARY;
    const tailLevel = this.#tailLevel;
    const callbackArguments = this.#callbackArguments;
    try {
      return call();
    } catch (error) {
      // V8's stack limit differs between replicas, so only a timed run may catch its overflow.
      const isOverflow = this.isTimed && isStackOverflow(error);
      if (!(isOverflow || error instanceof LuaError)) throw error;
      const value =
        error instanceof LuaError ? error.value : `${this.where(1) || this.where(2)}stack overflow`;
      this.words = words;
      this.level = level;
      this.#sites[level] = site;
      this.#tailLevel = tailLevel;
      this.#callbackArguments = callbackArguments;
      this.spend(STEPS_OF_ERROR);
      return caught(value);
    }
  }
}
