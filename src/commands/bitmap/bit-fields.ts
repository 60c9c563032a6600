/**
 * BITFIELD and BITFIELD_RO: numbers of 1 to 64 bits anywhere in a value.
 *
 *   GET type offset | SET type offset value | INCRBY type offset increment | OVERFLOW WRAP | SAT | FAIL
 *
 * Numbers are bigints here: 64 bits are more than a number holds.
 */

import { LIMITS } from '../../base/limits.js';
import {
  isKeyword,
  NOT_AN_INTEGER,
  parseInteger,
  STRING_TOO_LARGE,
  SYNTAX_ERROR,
  toInteger,
} from '../../keyspace/arguments.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import { extended, parseBitOffset } from '../../types/bits.js';
import type { ExecutionContext } from '../definition.js';
import { noteEvents } from '../noted-events.js';

const BAD_TYPE = ErrorReply.of(
  'WRONG_ARGUMENTS',
  'Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.',
);
const BAD_OVERFLOW = ErrorReply.of('WRONG_ARGUMENTS', 'Invalid OVERFLOW type specified');
const READ_ONLY = ErrorReply.of('WRONG_ARGUMENTS', 'BITFIELD_RO only supports the GET subcommand');

interface FieldType {
  readonly signed: boolean;
  readonly width: number;
}

type Overflow = 'WRAP' | 'SAT' | 'FAIL';
const OVERFLOWS: readonly Overflow[] = ['WRAP', 'SAT', 'FAIL'];

interface Operation {
  readonly kind: 'GET' | 'SET' | 'INCRBY';
  readonly type: FieldType;
  readonly offset: number;
  /** The value of SET and the increment of INCRBY. */
  readonly operand: bigint;
  readonly overflow: Overflow;
}

function parseType(text: Buffer): FieldType | ErrorReply {
  const letter = String.fromCharCode(text[0] ?? 0);
  const width = parseInteger(text.subarray(1));
  const signed = letter === 'i';
  if ((!signed && letter !== 'u') || width === undefined || width < 1 || width > (signed ? 64 : 63))
    return BAD_TYPE;
  return { signed, width: Number(width) };
}

/** The operations after the key. */
function parseOperations(args: readonly Buffer[]): Operation[] | ErrorReply {
  const operations: Operation[] = [];
  let overflow: Overflow = 'WRAP';
  for (let at = 0; at < args.length;) {
    const arg = args[at]!;
    const left = args.length - at - 1;
    if (isKeyword(arg, 'OVERFLOW') && left >= 1) {
      const chosen = OVERFLOWS.find((name) => isKeyword(args[at + 1]!, name));
      if (chosen === undefined) return BAD_OVERFLOW;
      overflow = chosen;
      at += 2;
      continue;
    }
    const kind = (['GET', 'SET', 'INCRBY'] as const).find((name) => isKeyword(arg, name));
    const operands = kind === 'GET' ? 2 : 3;
    if (kind === undefined || left < operands) return SYNTAX_ERROR;
    const type = parseType(args[at + 1]!);
    if (type instanceof ErrorReply) return type;
    const offset = parseBitOffset(args[at + 2]!, type.width);
    if (offset instanceof ErrorReply) return offset;
    const operand = kind === 'GET' ? 0 : parseInteger(args[at + 3]!);
    if (operand === undefined) return NOT_AN_INTEGER;
    operations.push({ kind, type, offset, operand: BigInt(operand), overflow });
    at += 1 + operands;
  }
  return operations;
}

/** Returns the highest bit offset at which the command writes, or 0. */
export function findHighestWrite(args: readonly Buffer[]): number {
  const operations = parseOperations(args.slice(1));
  if (operations instanceof ErrorReply) return 0;
  return operations.reduce((most, { kind, offset }) => (kind === 'GET' ? most : Math.max(most, offset)), 0);
}

export function checkBitField(args: readonly Buffer[], readOnly: boolean): ErrorReply | undefined {
  const operations = parseOperations(args.slice(1));
  if (operations instanceof ErrorReply) return operations;
  return readOnly && operations.some(({ kind }) => kind !== 'GET') ? READ_ONLY : undefined;
}

function getEndBit({ offset, type }: Operation): number {
  return offset + type.width;
}

/** The position of a field: its first and last byte, and the number of bits after it in the last byte. */
function locateField({ offset, type }: Operation): { first: number; last: number; following: bigint } {
  const end = offset + type.width;
  const last = Math.ceil(end / 8) - 1;
  return { first: Math.floor(offset / 8), last, following: BigInt((last + 1) * 8 - end) };
}

/** Reads the bytes from `first` to `last` as one big-endian number. */
function join(value: Buffer, first: number, last: number): bigint {
  let bits = 0n;
  for (let at = first; at <= last; at++) bits = (bits << 8n) | BigInt(value[at] ?? 0);
  return bits;
}

function read(value: Buffer, operation: Operation): bigint {
  const { signed, width } = operation.type;
  const { first, last, following } = locateField(operation);
  const field = join(value, first, last) >> following;
  return signed ? BigInt.asIntN(width, field) : BigInt.asUintN(width, field);
}

function write(value: Buffer, operation: Operation, field: bigint): void {
  const { width } = operation.type;
  const { first, last, following } = locateField(operation);
  const former = BigInt.asUintN(width, read(value, operation));
  // The changed bits, at their position.
  let changed = (former ^ BigInt.asUintN(width, field)) << following;
  for (let at = last; at >= first; at--, changed >>= 8n) value[at] = value[at]! ^ Number(changed & 0xffn);
}

/** Applies the overflow mode to a number. Returns the value to store, or undefined if it does not fit and the field must not change. */
function applyOverflow(number: bigint, { type: { signed, width }, overflow }: Operation): bigint | undefined {
  const bits = BigInt(width);
  const greatest = (1n << (signed ? bits - 1n : bits)) - 1n;
  const least = signed ? -greatest - 1n : 0n;
  if (number >= least && number <= greatest) return number;
  if (overflow === 'FAIL') return undefined;
  if (overflow === 'SAT') return number > greatest ? greatest : least;
  return signed ? BigInt.asIntN(width, number) : BigInt.asUintN(width, number);
}

function applyOperation(value: Buffer, operation: Operation): Reply {
  const old = read(value, operation);
  if (operation.kind === 'GET') return toInteger(old);
  const { kind, operand, type } = operation;
  // As in Redis: a negative value for an unsigned field is read as a large number.
  const given = kind === 'SET' && !type.signed ? BigInt.asUintN(64, operand) : operand;
  const next = applyOverflow(kind === 'SET' ? given : old + given, operation);
  if (next === undefined) return null;
  write(value, operation, next);
  return toInteger(kind === 'SET' ? old : next);
}

export function runBitField(context: ExecutionContext, args: readonly Buffer[]): Reply {
  const { keyspace } = context;
  const operations = parseOperations(args.slice(1));
  if (operations instanceof ErrorReply) return operations;
  const old = keyspace.get(args[0]!);
  const writes = operations.filter(({ kind }) => kind !== 'GET');
  const length = Math.ceil(writes.reduce((end, write) => Math.max(end, getEndBit(write)), 0) / 8);
  if (length > LIMITS.maxValueBytes) return STRING_TOO_LARGE;
  const value = writes.length === 0 ? (old?.value ?? Buffer.alloc(0)) : extended(old?.value, length);
  const replies = operations.map((operation) => applyOperation(value, operation));
  if (writes.length > 0 && old?.value.equals(value) === true) noteEvents(context, '');
  if (writes.length > 0)
    keyspace.put(args[0]!, value, old === undefined ? keyspace.defaultExpiryMs() : old.expiresAtMs);
  return replies;
}
