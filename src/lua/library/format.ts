/** `string.format`: the directives of C that Lua 5.1 has. */
import type { Machine } from '../machine.js';
import { formatDecimal, formatGeneral, formatNonFinite, formatScientific } from '../number-text.js';
import type { LuaValue } from '../values.js';
import { checkNumber, checkText } from './arguments.js';
import { ByteReplacer } from './string-builder.js';

interface Directive {
  readonly flags: string;
  readonly width: number;
  readonly precision: number | undefined;
  readonly letter: string;
}

const STEPS_OF_DIRECTIVE = 50;
const DIRECTIVE = /^([-+ #0]*)(\d*)(?:\.(\d*))?([\s\S]?)/;
/** Without a precision, `%s` copies strings of this length whole; shorter ones end at a zero, as in C. */
const COPIED_LENGTH = 100;
const QUOTING = new ByteReplacer(/["\\\n\r\0]/, (character) =>
  character === '\r' ? '\\r' : character === '\0' ? '\\000' : `\\${character}`,
);

export function format(machine: Machine, args: readonly LuaValue[]): string {
  const template = checkText(machine, args, 1);
  machine.spendBytes(template.length);
  let text = '';
  let position = 1;
  for (let at = 0; at < template.length;) {
    const percent = template.indexOf('%', at);
    if (percent === -1) return text + template.slice(at);
    text += template.slice(at, percent);
    if (template[percent + 1] === '%') {
      machine.work(8);
      text += '%';
      at = percent + 2;
      continue;
    }
    const [whole, flags = '', width = '', precision, letter = ''] = DIRECTIVE.exec(
      template.slice(percent + 1, percent + 32),
    )!;
    if (flags.length > 5) throw machine.error('invalid format (repeated flags)');
    if (width.length > 2 || (precision?.length ?? 0) > 2)
      throw machine.error('invalid format (width or precision too long)');
    const directive = {
      flags,
      width: Number(width),
      precision: precision === undefined ? undefined : Number(precision),
      letter,
    };
    position++;
    if (position > args.length) throw machine.argumentError(position, 'no value');
    const part = print(machine, args, position, directive);
    machine.spendBytes(part.length);
    machine.spend(STEPS_OF_DIRECTIVE);
    text += part;
    at = percent + 1 + whole.length;
  }
  return text;
}

function print(machine: Machine, args: readonly LuaValue[], position: number, directive: Directive): string {
  const { letter, precision } = directive;
  switch (letter) {
    case 'c':
      return machine.toCString(
        pad(String.fromCharCode(checkNumber(machine, args, position) & 255), directive),
      );
    case 'd':
    case 'i':
      return whole(toLong(checkNumber(machine, args, position)), directive);
    case 'o':
    case 'u':
    case 'x':
    case 'X':
      return unsigned(toUnsigned(checkNumber(machine, args, position)), directive);
    case 'e':
    case 'E':
    case 'f':
    case 'g':
    case 'G':
      return fraction(checkNumber(machine, args, position), directive);
    case 'q':
      return `"${QUOTING.apply(machine, checkText(machine, args, position))}"`;
    case 's': {
      const text = machine.toText(args[position - 1]) ?? checkText(machine, args, position);
      if (precision === undefined && text.length >= COPIED_LENGTH) return text;
      machine.flatten(text);
      const [ended = ''] = text.slice(0, COPIED_LENGTH).split('\0', 1);
      return pad(ended.slice(0, precision), directive);
    }
    default:
      throw machine.error(`invalid option '%${letter}' to 'format'`);
  }
}

/** Converts to a 64-bit integer as processors do: a value out of range becomes the lowest integer. */
function toLong(value: number): bigint {
  const cut = Math.trunc(value);
  return Math.abs(cut) < 2 ** 63 ? BigInt(cut) : -(2n ** 63n);
}

function toUnsigned(value: number): bigint {
  if (!(value >= 2 ** 63)) return BigInt.asUintN(64, toLong(value));
  return BigInt.asUintN(64, toLong(value - 2 ** 63)) ^ (1n << 63n);
}

function pad(text: string, { flags, width }: Directive): string {
  return flags.includes('-') ? text.padEnd(width) : text.padStart(width);
}

/** Adds the sign, and zeros up to the width. */
function padNumber(sign: string, digits: string, directive: Directive, mayFill: boolean): string {
  const { flags, width } = directive;
  if (!mayFill || !flags.includes('0') || flags.includes('-')) return pad(sign + digits, directive);
  return sign + digits.padStart(width - sign.length, '0');
}

function formatSign(isNegative: boolean, flags: string): string {
  if (isNegative) return '-';
  return flags.includes('+') ? '+' : flags.includes(' ') ? ' ' : '';
}

function padDigits(text: string, precision: number | undefined): string {
  return precision === 0 && text === '0' ? '' : text.padStart(precision ?? 0, '0');
}

function whole(value: bigint, directive: Directive): string {
  const { flags, precision } = directive;
  const digits = padDigits(String(value < 0n ? -value : value), precision);
  return padNumber(formatSign(value < 0n, flags), digits, directive, precision === undefined);
}

const BASES: Readonly<Record<string, number>> = { o: 8, u: 10, x: 16, X: 16 };

function unsigned(value: bigint, directive: Directive): string {
  const { flags, letter, precision } = directive;
  let digits = padDigits(value.toString(BASES[letter]), precision);
  const isMarked = flags.includes('#');
  if (isMarked && letter === 'o' && !digits.startsWith('0')) digits = `0${digits}`;
  const prefix = isMarked && letter.toLowerCase() === 'x' && value !== 0n ? '0x' : '';
  const text = padNumber(prefix, digits, directive, precision === undefined);
  return letter === 'X' ? text.toUpperCase() : text;
}

function fraction(value: number, directive: Directive): string {
  const { flags, letter, precision = 6 } = directive;
  const isNegative = value < 0 || Object.is(value, -0) || Number.isNaN(value);
  const unusual = formatNonFinite(value)?.replace('-', '');
  const size = Math.abs(value);
  const keeps = flags.includes('#');
  const print = { e: formatScientific, f: formatDecimal, g: formatGeneral }[letter.toLowerCase()]!;
  const digits = unusual ?? print(size, precision, keeps);
  const text = padNumber(formatSign(isNegative, flags), digits, directive, unusual === undefined);
  return letter === letter.toUpperCase() ? text.toUpperCase() : text;
}
