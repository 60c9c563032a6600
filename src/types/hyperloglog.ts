/**
 * HyperLogLog sketches, stored as strings with the bytes that Redis uses, so that both count each other's values alike.
 * Sources: Flajolet et al., "HyperLogLog" (2007); the estimator is from Ertl, "New cardinality estimation algorithms for HyperLogLog
 * sketches" (2017).
 *
 *   sketch = "HYLL" | encoding u8 | 3 unused bytes | cached count u64, whose top bit says that it is stale | registers
 *   dense  = 16,384 registers of 6 bits, the lowest bits first
 *   sparse = runs: 00nnnnnn of n + 1 zeros, 01nnnnnn nnnnnnnn of n + 1 zeros, 1vvvvvnn of n + 1 registers with the value v + 1
 *
 * Departure: counting is a read here, so it uses a cached count but never stores one.
 */

import { ErrorReply } from '../keyspace/reply.js';
import { CommandRejection } from './collections/command-rejection.js';
import { murmurHash64 } from './murmur-hash.js';

const INDEX_BITS = 14;
const REGISTERS = 2 ** INDEX_BITS;
/** The number of hash bits that do not select the register. A register's value is at most this plus one. */
const RANK_BITS = 64 - INDEX_BITS;
const REGISTER_BITS = 6;
const REGISTER_MASK = 2 ** REGISTER_BITS - 1;
const HASH_SEED = 0xadc83b19;

const MAGIC = Buffer.from('HYLL');
const ENCODING_AT = 4;
const DENSE = 0;
const SPARSE = 1;
const COUNT_AT = 8;
const HEADER_BYTES = 16;
const STALE = 0x80;
const DENSE_BYTES = HEADER_BYTES + (REGISTERS * REGISTER_BITS) / 8;

const LONG_ZEROS = 0x40;
const VALUES = 0x80;
const MAX_SHORT_ZEROS = 64;
const MAX_VALUE_RUN = 4;
const MAX_SPARSE_VALUE = 32;
/** The default of Redis's `hll-sparse-max-bytes`. */
const MAX_SPARSE_BYTES = 3000;

const NOT_A_SKETCH = new CommandRejection(
  new ErrorReply('WRONG_TYPE', 'WRONGTYPE Key is not a valid HyperLogLog string value.'),
);
const CORRUPTED = new CommandRejection(
  new ErrorReply('WRONG_TYPE', 'INVALIDOBJ Corrupted HLL object detected'),
);

/** One long run of zeros. */
export const EMPTY_SKETCH = Buffer.concat([
  MAGIC,
  Buffer.of(SPARSE),
  Buffer.alloc(11),
  Buffer.of(0x7f, 0xff),
]);

/** Throws `CommandRejection` unless the string is a sketch. The functions below accept only sketches that have passed this check. */
export function checkSketch(value: Buffer): Buffer {
  const hasHeader = value.length >= HEADER_BYTES && MAGIC.equals(value.subarray(0, MAGIC.length));
  if (!hasHeader || (isDense(value) ? value.length !== DENSE_BYTES : value[ENCODING_AT] !== SPARSE))
    throw NOT_A_SKETCH;
  return value;
}

function isDense(sketch: Buffer): boolean {
  return sketch[ENCODING_AT] === DENSE;
}

function readDense(sketch: Buffer, index: number): number {
  const bit = index * REGISTER_BITS;
  const at = HEADER_BYTES + (bit >> 3);
  // The last register ends within its first byte.
  const next = at + 1 < DENSE_BYTES ? sketch[at + 1]! : 0;
  return ((sketch[at]! | (next << 8)) >> (bit & 7)) & REGISTER_MASK;
}

function writeDense(sketch: Buffer, index: number, value: number): void {
  const bit = index * REGISTER_BITS;
  const at = HEADER_BYTES + (bit >> 3);
  const change = (readDense(sketch, index) ^ value) << (bit & 7);
  sketch[at]! ^= change & 0xff;
  if (change > 0xff) sketch[at + 1]! ^= change >> 8;
}

/** Raises each register to that of the sketch. Throws `CommandRejection` when sparse runs do not cover the registers exactly. */
function mergeInto(registers: Uint8Array, sketch: Buffer): void {
  if (isDense(sketch)) {
    for (let index = 0; index < REGISTERS; index++)
      registers[index] = Math.max(registers[index]!, readDense(sketch, index));
    return;
  }
  let index = 0;
  for (let at = HEADER_BYTES; at < sketch.length; at++) {
    if (index >= REGISTERS) throw CORRUPTED;
    const byte = sketch[at]!;
    if (byte < LONG_ZEROS) index += byte + 1;
    else if (byte < VALUES) index += (byte - LONG_ZEROS) * 256 + (sketch[++at] ?? REGISTERS) + 1;
    else
      for (const end = index + (byte & 3) + 1; index < end; index++)
        registers[index] = Math.max(registers[index] ?? 0, ((byte >> 2) & 0x1f) + 1);
  }
  if (index !== REGISTERS) throw CORRUPTED;
}

function readRegisters(sketches: Iterable<Buffer>): Uint8Array {
  const registers = new Uint8Array(REGISTERS);
  for (const sketch of sketches) mergeInto(registers, sketch);
  return registers;
}

/** Returns the bytes of the runs, or undefined when the registers need the dense encoding. */
function encodeRuns(registers: Uint8Array): number[] | undefined {
  const runs: number[] = [];
  for (let index = 0; index < REGISTERS;) {
    const value = registers[index]!;
    if (value > MAX_SPARSE_VALUE) return undefined;
    const limit = value === 0 ? REGISTERS : Math.min(REGISTERS, index + MAX_VALUE_RUN);
    const first = index++;
    while (index < limit && registers[index] === value) index++;
    const more = index - first - 1;
    if (value > 0) runs.push(VALUES | ((value - 1) << 2) | more);
    else if (more < MAX_SHORT_ZEROS) runs.push(more);
    else runs.push(LONG_ZEROS | (more >> 8), more & 0xff);
  }
  return HEADER_BYTES + runs.length > MAX_SPARSE_BYTES ? undefined : runs;
}

/** Returns a new sketch with the header of `former`, and marks its count as stale. */
function encodeSketch(former: Buffer, registers: Uint8Array, mayBeSparse: boolean): Buffer {
  const runs = mayBeSparse ? encodeRuns(registers) : undefined;
  const sketch = Buffer.alloc(runs === undefined ? DENSE_BYTES : HEADER_BYTES + runs.length);
  former.copy(sketch, 0, 0, HEADER_BYTES);
  sketch[ENCODING_AT] = runs === undefined ? DENSE : SPARSE;
  sketch[HEADER_BYTES - 1]! |= STALE;
  if (runs !== undefined) sketch.set(runs, HEADER_BYTES);
  else for (let index = 0; index < REGISTERS; index++) writeDense(sketch, index, registers[index]!);
  return sketch;
}

/** Returns the register of an element, and the position of the lowest set bit in the rest of its hash. */
function locate(element: Buffer): { readonly index: number; readonly rank: number } {
  const { high, low } = murmurHash64(element, HASH_SEED);
  const lowestBit = (bits: number): number => 32 - Math.clz32(bits & -bits);
  const index = low % REGISTERS;
  if (low >>> INDEX_BITS !== 0) return { index, rank: lowestBit(low >>> INDEX_BITS) };
  return { index, rank: high === 0 ? RANK_BITS + 1 : 32 - INDEX_BITS + lowestBit(high) };
}

/** Returns a new sketch, or undefined when the elements change no register. */
export function addElements(sketch: Buffer, elements: readonly Buffer[]): Buffer | undefined {
  if (isDense(sketch)) {
    let changed: Buffer | undefined;
    for (const element of elements) {
      const { index, rank } = locate(element);
      if (rank <= readDense(changed ?? sketch, index)) continue;
      changed ??= Buffer.from(sketch);
      changed[HEADER_BYTES - 1]! |= STALE;
      writeDense(changed, index, rank);
    }
    return changed;
  }
  if (elements.length === 0) return undefined;
  const registers = readRegisters([sketch]);
  let isChanged = false;
  for (const element of elements) {
    const { index, rank } = locate(element);
    if (rank <= registers[index]!) continue;
    registers[index] = rank;
    isChanged = true;
  }
  return isChanged ? encodeSketch(sketch, registers, true) : undefined;
}

/** Returns the union of `target` and the others, which is dense if any of them is. */
export function mergeSketches(target: Buffer, others: Iterable<Buffer>): Buffer {
  const registers = readRegisters([target]);
  let mayBeSparse = !isDense(target);
  for (const sketch of others) {
    mergeInto(registers, sketch);
    if (isDense(sketch)) mayBeSparse = false;
  }
  return encodeSketch(target, registers, mayBeSparse);
}

/** Returns undefined when the count in the header is stale. */
export function readCachedCount(sketch: Buffer): bigint | undefined {
  return (sketch[HEADER_BYTES - 1]! & STALE) === 0 ? sketch.readBigUInt64LE(COUNT_AT) : undefined;
}

/** Estimates the number of distinct elements in the union. It uses only operations that IEEE 754 defines exactly, so all replicas agree. */
export function estimateCount(sketches: Iterable<Buffer>): number {
  const histogram = new Uint32Array(REGISTER_MASK + 1);
  for (const register of readRegisters(sketches)) histogram[register]!++;
  let sum = REGISTERS * tau(1 - histogram[RANK_BITS + 1]! / REGISTERS);
  for (let rank = RANK_BITS; rank >= 1; rank--) sum = (sum + histogram[rank]!) / 2;
  sum += REGISTERS * sigma(histogram[0]! / REGISTERS);
  return Math.round(((Math.LOG2E / 2) * REGISTERS * REGISTERS) / sum);
}

/** Ertl's correction for the fraction of registers that are zero. */
function sigma(fraction: number): number {
  if (fraction === 1) return Infinity;
  let sum = fraction;
  for (let power = fraction * fraction, weight = 1; ; power *= power, weight *= 2) {
    const next = sum + power * weight;
    if (next === sum) return sum;
    sum = next;
  }
}

/** Ertl's correction for the fraction of registers that are not at their greatest value. */
function tau(fraction: number): number {
  if (fraction === 0 || fraction === 1) return 0;
  let sum = 1 - fraction;
  for (let root = Math.sqrt(fraction), weight = 0.5; ; root = Math.sqrt(root), weight /= 2) {
    const next = sum - (1 - root) * (1 - root) * weight;
    if (next === sum) return sum / 3;
    sum = next;
  }
}
