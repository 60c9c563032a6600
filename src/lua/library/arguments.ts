/** Checks the arguments of library functions, which count from 1, with the errors of Lua. */
import type { Machine } from '../machine.js';
import { LuaTable } from '../table.js';
import { type LuaFunction, type LuaValue, typeName } from '../values.js';

export function wrongType(
  machine: Machine,
  args: readonly LuaValue[],
  position: number,
  expected: string,
): Error {
  const got = position > args.length ? 'no value' : typeName(args[position - 1]);
  return machine.argumentError(position, `${expected} expected, got ${got}`);
}

export function checkAny(machine: Machine, args: readonly LuaValue[], position: number): LuaValue {
  if (position > args.length) throw machine.argumentError(position, 'value expected');
  return args[position - 1];
}

export function checkTable(machine: Machine, args: readonly LuaValue[], position: number): LuaTable {
  const value = args[position - 1];
  if (value instanceof LuaTable) return value;
  throw wrongType(machine, args, position, 'table');
}

/** Returns a string argument whose bytes the caller is about to read. */
export function checkText(machine: Machine, args: readonly LuaValue[], position: number): string {
  const text = checkString(machine, args, position);
  machine.flatten(text);
  return text;
}

export function checkString(machine: Machine, args: readonly LuaValue[], position: number): string {
  const text = machine.toText(args[position - 1]);
  if (text === undefined) throw wrongType(machine, args, position, 'string');
  return text;
}

export function checkNumber(
  machine: Machine,
  args: readonly LuaValue[],
  position: number,
  fallback?: number,
): number {
  const value = args[position - 1];
  if (value === undefined && fallback !== undefined) return fallback;
  const number = machine.toNumber(value);
  if (number === undefined) throw wrongType(machine, args, position, 'number');
  return number;
}

/** Returns an integer argument, truncated as by a C cast. */
export function checkInteger(
  machine: Machine,
  args: readonly LuaValue[],
  position: number,
  fallback?: number,
): number {
  const number = Math.trunc(checkNumber(machine, args, position, fallback));
  return Number.isFinite(number) ? number + 0 : -(2 ** 63);
}

/** Adds functions to a table of the library. */
export function registerFunctions(
  table: LuaTable,
  functions: Readonly<Record<string, LuaFunction>>,
): LuaTable {
  for (const [name, value] of Object.entries(functions)) table.set(name, value);
  return table;
}
