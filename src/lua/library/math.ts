/**
 * The `math` library. Where JavaScript does not specify the last digit of a result, a counted run takes it from `lua/legacy/exact-math.ts`,
 * so that all replicas agree. A timed run happens once, and uses the much faster functions of `Math`.
 */
import { followsRedis7 } from '../../base/legacy/entry-rules.js';
import * as exact from '../legacy/exact-math.js';
import type { Machine } from '../machine.js';
import { scale } from '../scale.js';
import { LuaTable } from '../table.js';
import { type LuaFunction, NOTHING } from '../values.js';
import { checkInteger, checkNumber, registerFunctions } from './arguments.js';

/** The steps charged for a function of `lua/legacy/exact-math.ts`. */
const EXACT_STEPS = 2_000;
const LARGEST_RANDOM = 2 ** 31 - 1;
/** The constants of `drand48`, the generator that Redis uses. */
const MULTIPLIER = 0x5deece66dn;
const INCREMENT = 0xbn;

/** The random number generator of a script, which is determined by its seed. */
export class RandomNumbers {
  #state = 0n;

  seed(value: number): void {
    this.#state = (BigInt.asUintN(32, BigInt(Math.trunc(value))) << 16n) + 0x330en;
  }

  /** From 0 up to, but not including, 1. */
  next(): number {
    this.#state = BigInt.asUintN(48, this.#state * MULTIPLIER + INCREMENT);
    return (Number(this.#state >> 17n) % LARGEST_RANDOM) / LARGEST_RANDOM;
  }
}

export function addMath(machine: Machine, random: RandomNumbers): void {
  const plain = (apply: (value: number) => number): LuaFunction => {
    return (...args) => apply(checkNumber(machine, args, 1));
  };
  const computed = (exactly: (value: number) => number, natively: (value: number) => number): LuaFunction => {
    return (...args) => {
      const value = checkNumber(machine, args, 1);
      if (machine.isTimed) return natively(value);
      machine.spend(EXACT_STEPS);
      return exactly(value);
    };
  };
  machine.raise = (base, exponent) => {
    // JavaScript gives NaN where the base is 1 or -1 and the exponent is not finite.
    if (machine.isTimed) return Math.abs(base) === 1 && !Number.isFinite(exponent) ? 1 : base ** exponent;
    if (exponent !== 2) machine.spend(EXACT_STEPS);
    return exact.pow(base, exponent);
  };
  const fmod: LuaFunction = (...args) => checkNumber(machine, args, 1) % checkNumber(machine, args, 2);
  const library = registerFunctions(new LuaTable(), {
    abs: plain(Math.abs),
    acos: computed(exact.acos, Math.acos),
    asin: computed(exact.asin, Math.asin),
    atan: computed(exact.atan, Math.atan),
    atan2: (...args) => {
      if (machine.isTimed) return Math.atan2(checkNumber(machine, args, 1), checkNumber(machine, args, 2));
      machine.spend(EXACT_STEPS);
      return exact.atan2(checkNumber(machine, args, 1), checkNumber(machine, args, 2));
    },
    ceil: plain(Math.ceil),
    cos: computed(exact.cos, Math.cos),
    cosh: computed(exact.cosh, Math.cosh),
    deg: plain((value) => value / (Math.PI / 180)),
    exp: computed(exact.exp, Math.exp),
    floor: plain(Math.floor),
    fmod,
    frexp: (...args) => {
      const value = checkNumber(machine, args, 1);
      if (value === 0 || !Number.isFinite(value)) return [value, 0];
      let exponent = 0;
      let mantissa = value;
      for (; Math.abs(mantissa) >= 1; exponent++) mantissa /= 2;
      for (; Math.abs(mantissa) < 0.5; exponent--) mantissa *= 2;
      return [mantissa, exponent];
    },
    ldexp: (...args) => {
      const exponent = Math.max(-4000, Math.min(4000, checkInteger(machine, args, 2)));
      return scale(checkNumber(machine, args, 1), exponent);
    },
    log: computed(exact.log, Math.log),
    log10: computed(exact.log10, Math.log10),
    max: (...args) =>
      args.reduce<number>(
        (most, _, i) => Math.max(most, checkNumber(machine, args, i + 1)),
        checkNumber(machine, args, 1),
      ),
    min: (...args) =>
      args.reduce<number>(
        (least, _, i) => Math.min(least, checkNumber(machine, args, i + 1)),
        checkNumber(machine, args, 1),
      ),
    mod: fmod,
    modf: (...args) => {
      const value = checkNumber(machine, args, 1);
      const whole = Math.trunc(value);
      const fraction = Number.isFinite(value) ? value - whole : 0;
      // In C a zero fraction has the sign of the number.
      const isNegative = value < 0 || Object.is(value, -0);
      return [whole, followsRedis7(machine.clusterLevel) && fraction === 0 && isNegative ? -0 : fraction];
    },
    pow: (...args) => machine.raise(checkNumber(machine, args, 1), checkNumber(machine, args, 2)),
    rad: plain((value) => value * (Math.PI / 180)),
    random: (...args) => {
      const value = random.next();
      if (args.length === 0) return value;
      if (args.length > 2) throw machine.error('wrong number of arguments');
      const lowest = args.length === 1 ? 1 : checkInteger(machine, args, 1);
      const highest = checkInteger(machine, args, args.length);
      if (lowest > highest) throw machine.argumentError(args.length, 'interval is empty');
      return Math.floor(value * (highest - lowest + 1)) + lowest;
    },
    randomseed: (...args) => {
      random.seed(checkInteger(machine, args, 1));
      return NOTHING;
    },
    sin: computed(exact.sin, Math.sin),
    sinh: computed(exact.sinh, Math.sinh),
    sqrt: plain(Math.sqrt),
    tan: computed(exact.tan, Math.tan),
    tanh: computed(exact.tanh, Math.tanh),
  });
  machine.globals.set('math', library.with('pi', Math.PI).with('huge', Number.POSITIVE_INFINITY).lock());
}
