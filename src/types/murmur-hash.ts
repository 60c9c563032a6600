/** Austin Appleby's MurmurHash64A. It is computed in halves of 32 bits, because a bigint would be allocated at each step. */

const FACTOR_HIGH = 0xc6a4a793;
const FACTOR_LOW = 0x5bd1e995;
/** A shift by 47 bits moves the high half into the low one, and then by this much. */
const SHIFT = 47 - 32;

class Uint64 {
  high = 0;
  low = 0;

  xor(high: number, low: number): this {
    this.high = (this.high ^ high) >>> 0;
    this.low = (this.low ^ low) >>> 0;
    return this;
  }

  /** Multiplies by the factor, modulo 2^64. */
  multiply(): this {
    const { high, low } = this;
    // Products of 16 and 32 bits are exact in a double.
    const middle = (low >>> 16) * FACTOR_LOW + Math.floor(((low & 0xffff) * FACTOR_LOW) / 2 ** 16);
    this.high =
      (Math.floor(middle / 2 ** 16) + Math.imul(high, FACTOR_LOW) + Math.imul(low, FACTOR_HIGH)) >>> 0;
    this.low = Math.imul(low, FACTOR_LOW) >>> 0;
    return this;
  }

  fold(): this {
    return this.xor(0, this.high >>> SHIFT);
  }
}

export function murmurHash64(bytes: Buffer, seed: number): { readonly high: number; readonly low: number } {
  const hash = new Uint64().xor(0, bytes.length).multiply().xor(0, seed);
  const block = new Uint64();
  let at = 0;
  for (; at + 8 <= bytes.length; at += 8) {
    block.low = bytes.readUInt32LE(at);
    block.high = bytes.readUInt32LE(at + 4);
    block.multiply().fold().multiply();
    hash.xor(block.high, block.low).multiply();
  }
  const rest = bytes.length - at;
  if (rest > 0)
    hash
      .xor(rest > 4 ? bytes.readUIntLE(at + 4, rest - 4) : 0, bytes.readUIntLE(at, Math.min(rest, 4)))
      .multiply();
  return hash.fold().multiply().fold();
}
