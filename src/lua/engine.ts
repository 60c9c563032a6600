/**
 * Runs scripts as Redis 7.0 does. A script sees Lua 5.1, Redis's libraries, `KEYS`, `ARGV`, and commands through its `ScriptHost`.
 *
 * Invariants: a counted run (`meter.ts`) depends on its source, its arguments and its host alone, so that every replica gets the
 * same result; whatever a script does, the engine throws only `ScriptFailure`, `LuaSyntaxError`, `ScriptEnded` and errors of the
 * host.
 */

import { followsRedis7 } from '../base/legacy/entry-rules.js';
import { copyUnpooled } from '../base/memory/retained-bytes.js';
import { isStackOverflow, type RunOptions } from './call-stack.js';
import { listCalledCommands } from './called-commands.js';
import { type CompiledChunk, compile } from './compile.js';
import { addBase } from './library/base.js';
import { addBit } from './library/bit.js';
import { createJson, DEFAULT_JSON } from './library/json.js';
import { addMath, RandomNumbers } from './library/math.js';
import { addMessagePack } from './library/message-pack.js';
import { addRedis, type HostCommand, type RunState, type ScriptHost } from './library/redis.js';
import { addString } from './library/string.js';
import { addStruct } from './library/struct.js';
import { addTable } from './library/table.js';
import { Machine } from './machine.js';
import { type Budget, type Meter, ScriptEnded, TOO_MUCH_MEMORY } from './meter.js';
import { LuaSyntaxError, resetParser } from './parse.js';
import { LuaTable } from './table.js';
import { first, LuaError, type LuaFunction, type LuaValue } from './values.js';

/** The capacity of the LRU cache of compiled scripts. */
const MAX_COMPILED = 500;

const CHUNK_NAME = 'user_script';

export interface ScriptInvocation extends RunOptions {
  /** The SHA-1 of the source, in hex digits. */
  readonly hash: string;
  readonly source: Buffer;
  readonly keys: readonly Buffer[];
  readonly args: readonly Buffer[];
  readonly host: ScriptHost;
  /** Seed for `math.random`. */
  readonly seed: number;
}

/** Thrown when a script fails. The message is the error text for the client. */
export class ScriptFailure extends Error {}

/** Carries an error of the host past the handlers of the engine, which would take it for a failure of the script. */
class HostError extends Error {}

function toHostError(error: unknown): Error {
  return error instanceof ScriptEnded ? error : new HostError('the host has failed', { cause: error });
}

/** Calls the host only with enough stack left, and marks its errors. */
class GuardedHost implements ScriptHost {
  readonly #host: ScriptHost;
  readonly #machine: Machine;

  constructor(host: ScriptHost, machine: Machine) {
    this.#host = host;
    this.#machine = machine;
  }

  call(command: HostCommand, protocol: 2 | 3): LuaValue {
    this.#machine.probeStack();
    try {
      return this.#host.call(command, protocol);
    } catch (error) {
      throw toHostError(error);
    }
  }

  allows(command: HostCommand): boolean | undefined {
    this.#machine.probeStack();
    try {
      return this.#host.allows(command);
    } catch (error) {
      throw toHostError(error);
    }
  }
}

interface PreparedScript extends CompiledChunk {
  /** The first line with its newline if it is a shebang, and otherwise empty. */
  readonly shebang: Buffer;
  /** All commands that the script can call, or undefined if its source does not show them. */
  readonly commands: readonly string[] | undefined;
}

export class ScriptEngine {
  readonly #machine = new Machine();
  readonly #random = new RandomNumbers();
  readonly #json = { ...DEFAULT_JSON };
  readonly #oldJsonLibrary: LuaTable;
  readonly #jsonLibrary: LuaTable;
  readonly #runState: RunState = { host: undefined, protocol: 2 };
  readonly #compiled = new Map<string, PreparedScript>();
  /** The newest entry of `#compiled`. Calls of one script mostly come in a row. */
  #latest: { readonly hash: string; readonly level: number; readonly compiled: PreparedScript } | undefined;

  constructor() {
    const machine = this.#machine;
    LuaTable.meter = machine;
    this.#oldJsonLibrary = createJson(machine, this.#json, 1).lock();
    this.#jsonLibrary = createJson(machine, this.#json, 2).lock();
    addBase(machine);
    addString(machine);
    addTable(machine);
    addMath(machine, this.#random);
    addBit(machine);
    machine.globals.set('cjson', this.#oldJsonLibrary);
    addMessagePack(machine);
    addStruct(machine);
    addRedis(machine, this.#runState);
    machine.globals.lock();
  }

  /** The budget that the last script left unused, if its run was counted. */
  get budgetLeft(): Budget {
    return this.#machine.budgetLeft;
  }

  /** The meter of the running script. */
  get meter(): Meter {
    return this.#machine;
  }

  get preparedCount(): number {
    return this.#compiled.size;
  }

  findPrepared(hash: string, level: number): PreparedScript | undefined {
    return this.#compiled.get(hash + level);
  }

  /** Compiles a script, or takes it from the cache. Throws `LuaSyntaxError`. */
  prepare(hash: string, source: Buffer, level: number): PreparedScript {
    if (this.#latest?.hash === hash && this.#latest.level === level) return this.#latest.compiled;
    const key = hash + level;
    const compiled = this.#compiled.get(key) ?? this.#compile(source, level);
    this.#latest = { hash, level, compiled };
    this.#compiled.delete(key);
    this.#compiled.set(key, compiled);
    const [oldest] = this.#compiled.keys();
    if (this.#compiled.size > MAX_COMPILED && oldest !== undefined) this.#compiled.delete(oldest);
    return compiled;
  }

  #compile(source: Buffer, level: number): PreparedScript {
    try {
      resetParser();
      const text = source.toString('latin1');
      // The store reads the flags of a shebang line. Its newline is kept, so that line numbers do not shift.
      const { chunk, main, tree } = compile(
        followsRedis7(level) ? text.replace(/^#![^\n]*/, '') : text,
        this.#machine,
        {
          name: CHUNK_NAME,
          firstSite: 0,
          level,
        },
      );
      const shebang = copyUnpooled(source.subarray(0, text.startsWith('#!') ? text.indexOf('\n') + 1 : 0));
      return { chunk, main, shebang, commands: listCalledCommands(tree) };
    } catch (error) {
      if (error instanceof LuaSyntaxError) throw error;
      const problem = isStackOverflow(error) ? 'chunk has too many syntax levels' : String(error);
      throw new LuaSyntaxError(`${CHUNK_NAME}:1: ${problem}`, { cause: error });
    }
  }

  /**
   * Runs a script, and returns what `convert` makes of its first result within the script's limits. Throws `ScriptFailure`,
   * `LuaSyntaxError`, `ScriptEnded`, or what the host has thrown.
   */
  run<Result>(call: ScriptInvocation, convert: (value: LuaValue, protocol: 2 | 3) => Result): Result {
    const { chunk, main } = this.prepare(call.hash, call.source, call.level);
    const machine = this.#machine;
    const { globals } = machine;
    LuaTable.meter = machine;
    machine.restart(chunk, call);
    resetParser();
    this.#random.seed(call.seed);
    Object.assign(this.#json, DEFAULT_JSON);
    this.#runState.host = new GuardedHost(call.host, machine);
    this.#runState.protocol = 2;
    try {
      globals.set('cjson', followsRedis7(call.level) ? this.#jsonLibrary : this.#oldJsonLibrary);
      globals.set('KEYS', toLuaTable(call.keys));
      globals.set('ARGV', toLuaTable(call.args));
      return convert(this.#callMain(main, call.hash), this.#runState.protocol);
    } catch (error) {
      if (error instanceof HostError) throw error.cause;
      if (error instanceof ScriptFailure || error instanceof ScriptEnded) throw error;
      return machine.end(describeCrash(error));
    } finally {
      this.#runState.host = undefined;
      // Release the arguments, which may be large.
      globals.set('KEYS', false);
      globals.set('ARGV', false);
    }
  }

  #callMain(main: LuaFunction, hash: string): LuaValue {
    try {
      return first(main());
    } catch (error) {
      if (!(error instanceof LuaError)) throw error;
      const { line } = this.#machine;
      throw new ScriptFailure(`${this.#describe(error.value)} script: ${hash}, on @${CHUNK_NAME}:${line}.`);
    }
  }

  #describe(value: LuaValue): string {
    const given = value instanceof LuaTable ? value.get('err') : undefined;
    if (typeof given === 'string') return given;
    try {
      return `ERR ${this.#machine.describe(value)}`;
    } catch (error) {
      // The `__tostring` of the error value has failed.
      if (error instanceof LuaError) return 'ERR unknown error';
      throw error;
    }
  }
}

/** Returns the reason for ending a script after the runtime has thrown a JavaScript error. The text is the same on every replica. */
function describeCrash(error: unknown): string {
  if (isStackOverflow(error)) return 'of a stack overflow';
  const isTooLarge = error instanceof RangeError && /^Invalid \w+ length|maximum size/.test(error.message);
  return isTooLarge ? TOO_MUCH_MEMORY : 'the Lua runtime has failed';
}

function toLuaTable(values: readonly Buffer[]): LuaTable {
  return new LuaTable(values.map((value) => value.toString('latin1')));
}
