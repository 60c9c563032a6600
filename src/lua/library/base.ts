/** The global functions of Lua 5.1 that Redis has. `load` and `loadstring` compile with the same compiler. */

import { forLongText } from '../../base/encoding/long-text-pattern.js';
import { followsRedis7 } from '../../base/legacy/entry-rules.js';
import { LIMITS } from '../../base/limits.js';
import { compile } from '../compile.js';
import type { Machine } from '../machine.js';
import { LuaSyntaxError } from '../parse.js';
import { LuaTable } from '../table.js';
import { first, isTruthy, LuaError, type LuaResult, type LuaValue, NOTHING, typeName } from '../values.js';
import {
  checkAny,
  checkInteger,
  checkNumber,
  checkTable,
  checkText,
  registerFunctions,
  wrongType,
} from './arguments.js';

/** What scripts get in place of the memory in use, which differs between replicas. */
const COLLECTED_KB = 64;
/** The steps charged for compiling each byte of source. */
const STEPS_TO_COMPILE = 64;

export function addBase(machine: Machine): void {
  const next = (...args: LuaValue[]): LuaResult => {
    const pair = checkTable(machine, args, 1).next(args[1]);
    if (pair === null) throw machine.error("invalid key to 'next'");
    return pair;
  };
  const nextIndex = (table: LuaValue, index: LuaValue): LuaResult => {
    const position = Number(index) + 1;
    const value = table instanceof LuaTable ? table.get(position) : undefined;
    return value === undefined ? undefined : [position, value];
  };
  const load = (source: string, name: string): LuaResult => {
    machine.spend((source.length + 100) * STEPS_TO_COMPILE);
    // The parser cannot be interrupted.
    if (source.length > LIMITS.maxLoadedChunkBytes) return [undefined, `${name}: chunk is too long`];
    const level = machine.clusterLevel;
    try {
      return machine.addChunk((firstSite) => compile(source, machine, { name, firstSite, level })).main;
    } catch (error) {
      if (error instanceof LuaSyntaxError) return [undefined, error.message];
      throw error;
    }
  };
  registerFunctions(machine.globals, {
    assert: (...args) => {
      if (isTruthy(checkAny(machine, args, 1))) return args;
      throw machine.error(
        args[1] === undefined ? 'assertion failed!' : machine.toCString(checkText(machine, args, 2)),
      );
    },
    collectgarbage: (option) => (option === 'count' ? COLLECTED_KB : 0),
    error: (value, level) => {
      const depth = level === undefined ? 1 : (machine.toNumber(level) ?? 1);
      const isText = typeof value === 'string' || typeof value === 'number';
      if (!(isText && depth > 0)) throw new LuaError(value);
      throw new LuaError(machine.noteRope(`${machine.where(depth)}${machine.toText(value)}`));
    },
    gcinfo: () => COLLECTED_KB,
    getmetatable: (...args) => {
      const metatable = machine.getMetatable(checkAny(machine, args, 1));
      return metatable?.get('__metatable') ?? metatable;
    },
    ipairs: (...args) => [nextIndex, checkTable(machine, args, 1), 0],
    load: (read, name) => {
      let source = '';
      for (;;) {
        const part = first(machine.call(read));
        if (part === undefined || part === '') break;
        if (typeof part !== 'string') throw machine.error('reader function must return a string');
        machine.checkLength(source.length + part.length);
        source += part;
      }
      return load(source, chunkName(machine, machine.toText(name) ?? '=(load)'));
    },
    loadstring: (...args) => {
      const source = checkText(machine, args, 1);
      return load(source, chunkName(machine, machine.toText(args[1]) ?? source));
    },
    next,
    pairs: (...args) => [next, checkTable(machine, args, 1), undefined],
    pcall: (...args) => {
      const called = checkAny(machine, args, 1);
      return machine.protect(
        () => [true, ...machine.values(machine.call(called, args.slice(1)))],
        // As in Redis, the error of a command is caught as its message text.
        (error) => [
          false,
          (error instanceof LuaTable ? machine.toText(error.get('err')) : undefined) ?? error,
        ],
      );
    },
    rawequal: (...args) => {
      if (followsRedis7(machine.clusterLevel)) checkAny(machine, args, Math.min(2, args.length + 1));
      return machine.rawEquals(args[0], args[1]);
    },
    rawget: (...args) =>
      checkTable(machine, args, 1).get(
        followsRedis7(machine.clusterLevel) ? checkAny(machine, args, 2) : args[1],
      ),
    rawset: (...args) => {
      const table = checkTable(machine, args, 1);
      checkAny(machine, args, 2);
      checkAny(machine, args, 3);
      machine.rawSet(table, args[1], args[2]);
      return table;
    },
    select: (...args) => {
      if (args[0] === '#') return args.length - 1;
      const position = checkInteger(machine, args, 1);
      if (position < 0 ? -position >= args.length : position === 0)
        throw machine.argumentError(1, 'index out of range');
      return position < 0 ? args.slice(position) : args.slice(position);
    },
    setmetatable: (...args) => {
      const table = checkTable(machine, args, 1);
      const metatable = args[1];
      if (args.length < 2 || !(metatable === undefined || metatable instanceof LuaTable))
        throw machine.argumentError(2, 'nil or table expected');
      if (table.metatable?.get('__metatable') !== undefined)
        throw machine.error('cannot change a protected metatable');
      if (table.isReadonly) throw machine.error('Attempt to modify a readonly table');
      table.metatable = metatable;
      return table;
    },
    tonumber: (...args) => {
      const base = checkInteger(machine, args, 2, 10);
      if (base === 10) return machine.toNumber(checkAny(machine, args, 1));
      const text = checkText(machine, args, 1);
      if (base < 2 || base > 36) throw machine.argumentError(2, 'base out of range');
      machine.work(4 * text.length);
      return parseWhole(machine.toCString(text), base);
    },
    tostring: (...args) => machine.describe(checkAny(machine, args, 1)),
    type: (...args) => typeName(checkAny(machine, args, 1)),
    unpack: (...args) => {
      const table = checkTable(machine, args, 1);
      const from = checkInteger(machine, args, 2, 1);
      const toNumber = followsRedis7(machine.clusterLevel) ? checkInteger : checkNumber;
      const to = args[2] === undefined ? table.length() : toNumber(machine, args, 3);
      if (from > to) return NOTHING;
      if (to - from >= machine.maxResults) throw machine.error('too many results to unpack');
      const values: LuaValue[] = [];
      for (let i = from; i <= to; i++) {
        // Past 2^53 the index would never advance.
        if (i + 1 === i) throw machine.error('too many results to unpack');
        values.push(table.get(i));
      }
      machine.spend(values.length);
      return values;
    },
    xpcall: (...args) => {
      if (args.length < 2) throw wrongType(machine, args, 2, 'value');
      return machine.protect(
        () => [true, ...machine.values(machine.call(args[0]))],
        (error) => [false, ...machine.values(machine.call(args[1], [error]))],
      );
    },
  });
  machine.globals.metatable = new LuaTable()
    .with('__index', (_, name) => {
      throw machine.error(
        `Script attempted to access nonexistent global variable '${machine.toText(name) ?? ''}'`,
      );
    })
    .lock();
  machine.globals.set('_G', machine.globals);
  machine.globals.set('_VERSION', 'Lua 5.1');
}

/** The name of a chunk in errors: `=name`, `@file` or its source. */
function chunkName(machine: Machine, given: string): string {
  machine.flatten(given);
  if (/^[=@]/.test(given)) return given.slice(1, 60);
  const [line = ''] = given.slice(0, 64).split('\n');
  const isWhole = line.length === given.length && line.length < 45;
  return isWhole ? `[string "${line}"]` : `[string "${line.slice(0, 42)}..."]`;
}

const WHOLE = forLongText(/^[ \t-\r]*([+-]?)(?:0[xX](?=[0-9a-fA-F]))?([0-9a-zA-Z]+)[ \t-\r]*$/);
const DIGITS_WITH_PREFIX = forLongText(/^[ \t-\r]*[+-]?([0-9a-zA-Z]+)/);

function parseWhole(text: string, base: number): number | undefined {
  const [, sign, digits = ''] = WHOLE.exec(text) ?? [];
  const given = base === 16 ? digits : (DIGITS_WITH_PREFIX.exec(text)?.[1] ?? '');
  if (sign === undefined || given === '') return undefined;
  let value = 0;
  for (let i = 0; i < given.length; i++) {
    const code = given.charCodeAt(i);
    const worth = code <= 0x39 ? code - 0x30 : (code | 0x20) - 0x57;
    if (worth >= base) return undefined;
    value = value * base + worth;
  }
  return sign === '-' ? -value : value;
}
