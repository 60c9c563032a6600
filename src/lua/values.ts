/**
 * The values of scripts. Nothing else ever reaches a script, so that it cannot get hold of anything of JavaScript:
 *
 *   nil undefined | boolean | number | string: one character for each byte, below 256 | `LuaTable` | function: compiled by this
 *   folder, or of its library | `LuaPointer`
 *
 * A call returns one value, or an array of values when there are none or several. A Lua value itself is never an array.
 */

import { LuaPointer } from './pointer.js';
import type { LuaResult, LuaValue } from './table.js';

export type { LuaFunction, LuaResult, LuaValue } from './table.js';

export const NOTHING: readonly LuaValue[] = [];

function isSeveral(result: LuaResult): result is readonly LuaValue[] {
  return Array.isArray(result);
}

/** The first value that a call returned. */
export function first(result: LuaResult): LuaValue {
  return isSeveral(result) ? result[0] : result;
}

/** All values that a call returned. */
export function all(result: LuaResult): readonly LuaValue[] {
  return isSeveral(result) ? result : [result];
}

export function typeName(value: LuaValue): string {
  switch (typeof value) {
    case 'undefined':
      return 'nil';
    case 'object':
      return value instanceof LuaPointer ? 'userdata' : 'table';
    default:
      return typeof value;
  }
}

export function isTruthy(value: LuaValue): boolean {
  return value !== undefined && value !== false;
}

/** An error of a script, which `pcall` catches. */
export class LuaError extends Error {
  declare readonly value: LuaValue;

  constructor(value: LuaValue) {
    // A stack trace would be most of the cost of `pcall`, and a message would copy a value that may be huge.
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = 0;
    try {
      super('a script has raised an error');
    } finally {
      Error.stackTraceLimit = stackTraceLimit;
    }
    this.value = value;
  }
}
