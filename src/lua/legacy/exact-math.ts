/**
 * Powers, logarithms and trigonometric functions that give the same result on every machine. JavaScript leaves their last digits
 * to the engine, and replicas may run different engines, so they are computed in high-precision fixed point and rounded once.
 *
 * Legacy: only scripts of level 1 (Quoin 0.3) run on every replica and need these digits. This file stays as long as logs of that
 * level are read. The search for the first key of a script is a counted run at any level, but could use `Math`.
 */
import { scale } from '../scale.js';

/** Bits after the point. */
const BITS = 192n;
const ONE = 1n << BITS;
/** Enough bits of pi to reduce the largest double modulo 2 pi. */
const PI_BITS = 1300n;

/** A finite number, as `mantissa * 2 ** exponent`. */
function parts(value: number): readonly [mantissa: bigint, exponent: number] {
  if (value === 0) return [0n, 0];
  let exponent = Math.max(-1074, getExponent(value) - 52);
  let mantissa = scale(value, -exponent);
  while (!Number.isInteger(mantissa)) {
    exponent--;
    mantissa *= 2;
  }
  return [BigInt(mantissa), exponent];
}

function getExponent(value: number): number {
  const view = new DataView(new ArrayBuffer(8));
  view.setFloat64(0, value);
  return ((view.getUint16(0) >>> 4) & 0x7ff) - 1023;
}

function fixed(value: number, bits = BITS): bigint {
  const [mantissa, exponent] = parts(value);
  const shift = BigInt(exponent) + bits;
  return shift >= 0n ? mantissa << shift : mantissa >> -shift;
}

function toNumber(value: bigint, exponent = 0): number {
  return scale(Number(value), exponent - Number(BITS));
}

/** Sum of `x ** (2n + 1) / (2n + 1)`, with alternating signs or not: the arc tangent of x or its hyperbolic one. */
function arcSeries(x: bigint, isAlternating: boolean, bits = BITS): bigint {
  const square = (x * x) >> bits;
  let power = x;
  let sum = 0n;
  for (let n = 1n; power !== 0n; n += 2n) {
    sum += power / n;
    power = (power * square) >> bits;
    if (isAlternating) power = -power;
  }
  return sum;
}

const LN2 = 2n * arcSeries(ONE / 3n, false);
let pi: bigint | undefined;

function piWithBits(): bigint {
  const one = 1n << PI_BITS;
  pi ??= 16n * arcSeries(one / 5n, true, PI_BITS) - 4n * arcSeries(one / 239n, true, PI_BITS);
  return pi;
}

const quarterTurn = (): bigint => piWithBits() >> (PI_BITS - BITS + 1n);

function logarithm(value: number): bigint {
  const [mantissa, exponent] = parts(value);
  const length = BigInt(mantissa.toString(2).length);
  // The mantissa, scaled to between 1 and 2.
  const part = mantissa << (BITS - length + 1n);
  return (
    2n * arcSeries(((part - ONE) << BITS) / (part + ONE), false) + LN2 * (BigInt(exponent) + length - 1n)
  );
}

function exponential(value: bigint): number {
  const doublings = value / LN2;
  const rest = value - doublings * LN2;
  let term = ONE;
  let sum = ONE;
  for (let n = 1n; term !== 0n; n++) {
    term = ((term * rest) >> BITS) / n;
    sum += term;
    if (term === -1n) break;
  }
  return toNumber(sum, Number(doublings));
}

export function exp(value: number): number {
  if (Number.isNaN(value)) return value;
  if (value > 710) return Number.POSITIVE_INFINITY;
  if (value < -746) return 0;
  return Math.abs(value) < 2 ** -60 ? 1 : exponential(fixed(value));
}

export function log(value: number): number {
  if (!(value > 0) || value === Number.POSITIVE_INFINITY) return specialLogarithm(value);
  return toNumber(logarithm(value));
}

function specialLogarithm(value: number): number {
  if (value === 0) return Number.NEGATIVE_INFINITY;
  return value > 0 ? value : Number.NaN;
}

export function log10(value: number): number {
  if (!(value > 0) || value === Number.POSITIVE_INFINITY) return specialLogarithm(value);
  return toNumber((logarithm(value) << BITS) / logarithm(10));
}

export function pow(base: number, exponent: number): number {
  if (exponent === 2) return base * base;
  const size = Math.abs(base);
  // These special cases have exact results: infinities, zeros and NaN.
  const isSpecial =
    !Number.isFinite(base) || !Number.isFinite(exponent) || base === 0 || exponent === 0 || size === 1;
  if (base === 1) return 1;
  if (isSpecial && !(size === 1 && Number.isFinite(exponent))) return base === -1 ? 1 : base ** exponent;
  const isWhole = Number.isInteger(exponent);
  if (base < 0 && !isWhole) return Number.NaN;
  const isNegative = base < 0 && Math.abs(exponent % 2) === 1;
  const result = size === 1 ? 1 : computePower(size, exponent);
  return isNegative ? -result : result;
}

function computePower(base: number, exponent: number): number {
  const [mantissa, shift] = parts(exponent);
  const product = logarithm(base) * mantissa;
  const power = shift >= 0 ? product << BigInt(shift) : product >> BigInt(-shift);
  const limit = 746n * ONE;
  if (power > limit) return Number.POSITIVE_INFINITY;
  return power < -limit ? 0 : exponential(power);
}

/** Returns the sine of `value` if `quarters` is 0, and its cosine if it is 1. */
function wave(value: number, quarters: number): number {
  if (!Number.isFinite(value)) return Number.NaN;
  const quarter = piWithBits() >> 1n;
  const full = fixed(value, PI_BITS);
  const nearest = (2n * full + quarter) / (2n * quarter) - (2n * full + quarter < 0n ? 1n : 0n);
  const rest = (full - nearest * quarter) >> (PI_BITS - BITS);
  const phase = Number((((nearest + BigInt(quarters)) % 4n) + 4n) % 4n);
  const isSine = phase % 2 === 0;
  const square = (rest * rest) >> BITS;
  let term = isSine ? rest : ONE;
  let sum = 0n;
  for (let n = isSine ? 1n : 0n; term !== 0n && term !== -1n; n += 2n) {
    sum += term;
    term = -((term * square) >> BITS) / ((n + 1n) * (n + 2n));
  }
  return toNumber(phase >= 2 ? -sum : sum);
}

/** Below this magnitude, the first term of a function's series is accurate enough. */
const TINY = 2 ** -40;

export function sin(value: number): number {
  return Math.abs(value) < TINY ? value - value ** 3 / 6 : wave(value, 0);
}

export function cos(value: number): number {
  return wave(value, 1);
}

export function tan(value: number): number {
  return Math.abs(value) < TINY ? value : sin(value) / cos(value);
}

/** Returns the arc tangent of the quotient of two non-negative numbers, in fixed point. */
function arcTangent(numerator: bigint, denominator: bigint): bigint {
  if (numerator > denominator) return quarterTurn() - arcTangent(denominator, numerator);
  let x = (numerator << BITS) / denominator;
  // Halve the angle three times, so that the series converges quickly.
  for (let i = 0; i < 3; i++) x = (x << BITS) / (ONE + squareRoot((ONE << BITS) + x * x));
  return 8n * arcSeries(x, true);
}

function squareRoot(value: bigint): bigint {
  if (value < 2n) return value;
  let root = 1n << BigInt((value.toString(2).length + 1) >> 1);
  for (;;) {
    const next = (root + value / root) >> 1n;
    if (next >= root) return root;
    root = next;
  }
}

export function atan2(y: number, x: number): number {
  if (Number.isNaN(x) || Number.isNaN(y)) return Number.NaN;
  const [height, width] = [Math.abs(y), Math.abs(x)];
  const isLeft = x < 0 || Object.is(x, -0);
  let angle: bigint;
  if (height === 0) angle = 0n;
  else if (width === 0 || height / width > 2 ** 100) angle = quarterTurn();
  else if (height / width < 2 ** -60) {
    if (!isLeft) return y / width;
    angle = 0n;
  } else if (height === Number.POSITIVE_INFINITY) angle = quarterTurn() / 2n;
  else {
    const [top, topShift] = parts(height);
    const [bottom, bottomShift] = parts(width);
    const shift = BigInt(topShift - bottomShift);
    angle = shift >= 0n ? arcTangent(top << shift, bottom) : arcTangent(top, bottom << -shift);
  }
  const result = toNumber(isLeft ? 2n * quarterTurn() - angle : angle);
  return y < 0 || Object.is(y, -0) ? -result : result;
}

export function atan(value: number): number {
  return atan2(value, 1);
}

export function asin(value: number): number {
  if (Math.abs(value) > 1) return Number.NaN;
  if (Math.abs(value) < TINY || Number.isNaN(value)) return value;
  const x = fixed(Math.abs(value));
  const angle = toNumber(arcTangent(x, squareRoot((ONE << BITS) - x * x) || 1n));
  return value < 0 ? -angle : angle;
}

export function acos(value: number): number {
  if (!(Math.abs(value) <= 1)) return Number.NaN;
  const x = fixed(Math.abs(value));
  const root = squareRoot((ONE << BITS) - x * x);
  const angle = x === 0n ? quarterTurn() : arcTangent(root, x);
  return toNumber(value < 0 ? 2n * quarterTurn() - angle : angle);
}

export function sinh(value: number): number {
  if (Math.abs(value) < TINY || !Number.isFinite(value)) return value;
  if (Math.abs(value) < 1) return hyperbolicSine(value);
  return value > 0 ? (exp(value) - exp(-value)) / 2 : -sinh(-value);
}

/** Uses a series, because subtracting two nearly equal powers of e would lose precision. */
function hyperbolicSine(value: number): number {
  const x = fixed(value);
  const square = (x * x) >> BITS;
  let term = x;
  let sum = 0n;
  for (let n = 1n; term !== 0n && term !== -1n; n += 2n) {
    sum += term;
    term = ((term * square) >> BITS) / ((n + 1n) * (n + 2n));
  }
  return toNumber(sum);
}

export function cosh(value: number): number {
  return (exp(value) + exp(-value)) / 2;
}

export function tanh(value: number): number {
  if (Math.abs(value) > 20) return Math.sign(value);
  return Math.abs(value) < TINY ? value : sinh(value) / cosh(value);
}
