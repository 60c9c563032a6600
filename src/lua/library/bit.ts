/** The `bit` library: 32-bit operations with signed results. */
import { followsRedis7 } from '../../base/legacy/entry-rules.js';
import type { Machine } from '../machine.js';
import { LuaTable } from '../table.js';
import type { LuaFunction, LuaValue } from '../values.js';
import { checkNumber, registerFunctions } from './arguments.js';

/** Converts a number as the library does: rounds half to even, then truncates to 32 bits. */
function toBits(value: number): number {
  const floor = Math.floor(value);
  const rest = value - floor;
  const isUp = rest > 0.5 || (rest === 0.5 && floor % 2 !== 0);
  return (isUp ? floor + 1 : floor) | 0;
}

export function addBit(machine: Machine): void {
  const checkBits = (args: readonly LuaValue[], position: number): number =>
    toBits(checkNumber(machine, args, position));
  const folded = (apply: (left: number, right: number) => number): LuaFunction => {
    return (...args) => {
      let bits = checkBits(args, 1);
      for (let position = 2; position <= args.length; position++)
        bits = apply(bits, checkBits(args, position));
      return bits;
    };
  };
  const shifted = (apply: (bits: number, count: number) => number): LuaFunction => {
    return (...args) => apply(checkBits(args, 1), checkBits(args, 2) & 31) | 0;
  };
  const library = registerFunctions(new LuaTable(), {
    arshift: shifted((bits, count) => bits >> count),
    band: folded((left, right) => left & right),
    bnot: (...args) => ~checkBits(args, 1),
    bor: folded((left, right) => left | right),
    bswap: (...args) => {
      const bits = checkBits(args, 1);
      return (bits << 24) | ((bits & 0xff00) << 8) | ((bits >>> 8) & 0xff00) | (bits >>> 24);
    },
    bxor: folded((left, right) => left ^ right),
    lshift: shifted((bits, count) => bits << count),
    rol: shifted((bits, count) => (bits << count) | (bits >>> ((32 - count) & 31))),
    ror: shifted((bits, count) => (bits >>> count) | (bits << ((32 - count) & 31))),
    rshift: shifted((bits, count) => bits >>> count),
    tobit: (...args) => checkBits(args, 1),
    tohex: (...args) => {
      const isDefault = followsRedis7(machine.clusterLevel) ? args.length < 2 : args[1] === undefined;
      const digits = isDefault ? 8 : checkBits(args, 2);
      const text = (checkBits(args, 1) >>> 0)
        .toString(16)
        .padStart(8, '0')
        .slice(-Math.min(8, Math.abs(digits)) || 8);
      return digits < 0 ? text.toUpperCase() : text;
    },
  });
  machine.globals.set('bit', library.lock());
}
