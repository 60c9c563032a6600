/**
 * Numbers as text and back, as C's `printf` and `strtod` do it: numbers are printed with `%.14g`, and results are exact decimals of the
 * binary number, halves rounded to the even digit.
 */
import { forLongText } from '../base/encoding/long-text-pattern.js';

/** Returns the first `count` digits, rounded, of a finite positive number, and the exponent of the first digit. */
function computeDigits(value: number, count: number): { readonly digits: string; readonly exponent: number } {
  const [mantissa = '', exponent = '0'] = value.toExponential(Math.min(count, 101) - 1).split('e');
  let digits = mantissa.replace('.', '');
  // JavaScript rounds halves up, C to even. At a tie, the exact number has just one more digit, a 5.
  if (count <= 90 && isOdd(digits) && value.toExponential(count).split('e')[0]!.endsWith('5')) {
    const [exact = ''] = value.toExponential(100).split('e');
    const rest = exact.replace('.', '').slice(count);
    if (/^50*$/.test(rest)) digits = exact.replace('.', '').slice(0, count);
  }
  return { digits: digits.padEnd(count, '0'), exponent: Number(exponent) };
}

function isOdd(digits: string): boolean {
  return (digits.charCodeAt(digits.length - 1) & 1) === 1;
}

function exponentText(exponent: number): string {
  return `e${exponent < 0 ? '-' : '+'}${String(Math.abs(exponent)).padStart(2, '0')}`;
}

/** `%.{precision}e` of a number that is finite and not negative. */
export function formatScientific(value: number, precision: number, keepsPoint = false): string {
  const { digits, exponent } =
    value === 0 ? { digits: '0'.repeat(precision + 1), exponent: 0 } : computeDigits(value, precision + 1);
  const point = precision > 0 || keepsPoint ? '.' : '';
  return `${digits.slice(0, 1)}${point}${digits.slice(1)}${exponentText(exponent)}`;
}

/** `%.{precision}f` of a number that is finite and not negative. */
export function formatDecimal(value: number, precision: number, keepsPoint = false): string {
  const point = precision > 0 || keepsPoint ? '.' : '';
  if (value >= 1e21) return `${BigInt(value)}${point}${'0'.repeat(precision)}`;
  const exact = exactDecimal(value);
  const [whole = '0', fraction = ''] = exact.split('.');
  if (fraction.length <= precision) return `${whole}${point}${fraction.padEnd(precision, '0')}`;
  const kept = `${whole}${fraction.slice(0, precision)}`;
  const rest = fraction.slice(precision);
  const roundsUp = /^50*$/.test(rest) ? isOdd(kept) : rest >= '5';
  const digits = (roundsUp ? String(BigInt(kept) + 1n) : kept).padStart(kept.length, '0');
  const at = digits.length - precision;
  return `${digits.slice(0, at)}${point}${digits.slice(at)}`;
}

/** Returns the exact decimal expansion of a number. A binary fraction has as many decimal digits as it has bits. */
function exactDecimal(value: number): string {
  if (Number.isInteger(value)) return value.toFixed(0);
  let bits = 0;
  let scaled = value;
  while (!Number.isInteger(scaled)) {
    scaled *= 2;
    bits++;
  }
  const digits = (BigInt(scaled) * 5n ** BigInt(bits)).toString().padStart(bits + 1, '0');
  return `${digits.slice(0, -bits)}.${digits.slice(-bits)}`;
}

/** `%.{precision}g` of a number that is finite and not negative. `keepsZeros` stands for the flag `#`. */
export function formatGeneral(value: number, precision: number, keepsZeros = false): string {
  const count = precision === 0 ? 1 : precision;
  const { digits, exponent } =
    value === 0 ? { digits: '0'.repeat(count), exponent: 0 } : computeDigits(value, count);
  const kept = keepsZeros ? digits : digits.replace(/0+$/, '');
  if (exponent < -4 || exponent >= count) {
    const fraction = kept.slice(1);
    const point = fraction !== '' || keepsZeros ? '.' : '';
    return `${digits.slice(0, 1)}${point}${fraction}${exponentText(exponent)}`;
  }
  if (exponent < 0) return `0.${'0'.repeat(-exponent - 1)}${kept}`;
  const whole = digits.slice(0, exponent + 1);
  const fraction = kept.slice(exponent + 1);
  return fraction === '' && !keepsZeros ? whole : `${whole}.${fraction}`;
}

/** What C prints for numbers that are not finite. */
export function formatNonFinite(value: number): string | undefined {
  if (Number.isFinite(value)) return undefined;
  // An invalid operation gives a negative NaN on today's processors.
  if (Number.isNaN(value)) return '-nan';
  return value > 0 ? 'inf' : '-inf';
}

/** `%.{precision}g` of any number. */
export function formatNumber(value: number, precision: number): string {
  if (Object.is(value, -0)) return '-0';
  if (Number.isSafeInteger(value)) {
    const digits = String(value);
    if (digits.length <= precision) return digits;
  }
  const unusual = formatNonFinite(value);
  if (unusual !== undefined) return unusual;
  return value < 0 ? `-${formatGeneral(-value, precision)}` : formatGeneral(value, precision);
}

const DECIMAL = forLongText(/^[ \t-\r]*([+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?)[ \t-\r]*$/);
const HEXADECIMAL = forLongText(
  /^[ \t-\r]*([+-]?)0[xX]([0-9a-fA-F]*)(?:\.([0-9a-fA-F]*))?(?:[pP]([+-]?\d+))?[ \t-\r]*$/,
);
const WORD = /^[ \t-\r]*([+-]?)(inf|infinity|nan)[ \t-\r]*$/i;

/** Parses a number. Returns undefined if the text is not one. */
export function parseNumber(text: string): number | undefined {
  const last = text.charCodeAt(text.length - 1);
  const isPlain = text.length < 16 && last >= 0x30 && last <= 0x39 && /^\d+$/.test(text);
  if (isPlain) return Number(text);
  const found = DECIMAL.exec(text);
  if (found !== null) return Number(found[1]);
  return parseUnusual(text);
}

function parseUnusual(text: string): number | undefined {
  const word = WORD.exec(text);
  if (word !== null) {
    if (word[2]!.toLowerCase() === 'nan') return Number.NaN;
    return word[1] === '-' ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  }
  const [, sign, whole = '', fraction = '', exponent = '0'] = HEXADECIMAL.exec(text) ?? [];
  if (sign === undefined || whole.length + fraction.length === 0) return undefined;
  const digits = Number(`0x${whole}${fraction}`);
  const value = digits * 2 ** (Number(exponent) - 4 * fraction.length);
  return sign === '-' ? -value : value;
}
