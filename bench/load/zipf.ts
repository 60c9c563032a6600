/**
 * Zipf's distribution as YCSB draws from it: a few items are asked for most of the time. The method is that of Gray et al., "Quickly
 * Generating Billion-Record Synthetic Databases" (SIGMOD 1994), the constant 0.99 that of YCSB.
 */
import { mix32 } from '../../src/base/slots.js';

const EXPONENT = 0.99;
/** Beyond this many terms, the sum in `zeta` is approximated by its integral. */
const SUMMED_TERMS = 1000;
/** YCSB draws scrambled ranks from this number of items, whatever the number of keys is. */
const SCRAMBLED_ITEMS = 10_000_000_000;

/** The sum of 1 / i^EXPONENT for i from 1 to `items`. */
function zeta(items: number): number {
  const summed = Math.min(items, SUMMED_TERMS);
  let sum = 0;
  for (let i = 1; i <= summed; i++) sum += i ** -EXPONENT;
  if (items === summed) return sum;
  const integral = (items ** (1 - EXPONENT) - summed ** (1 - EXPONENT)) / (1 - EXPONENT);
  return sum + integral + (items ** -EXPONENT - summed ** -EXPONENT) / 2;
}

export class Zipf {
  #items = 0;
  #zeta = 0;
  #eta = 0;

  /** A rank from 0, which is the most popular one, to `items` - 1; `random` is from 0 to 1. */
  rank(items: number, random: number): number {
    if (items !== this.#items) {
      this.#items = items;
      this.#zeta = zeta(items);
      this.#eta = (1 - (2 / items) ** (1 - EXPONENT)) / (1 - zeta(2) / this.#zeta);
    }
    const share = random * this.#zeta;
    if (share < 1 || items === 1) return 0;
    if (share < 1 + 0.5 ** EXPONENT) return 1;
    const rank = Math.floor(items * (this.#eta * random - this.#eta + 1) ** (1 / (1 - EXPONENT)));
    return Math.min(rank, items - 1);
  }

  /** A number below `items`. The popular ones are scattered among all. */
  scrambled(items: number, random: number): number {
    const rank = this.rank(SCRAMBLED_ITEMS, random);
    return mix32(mix32(rank % 2 ** 32) ^ Math.floor(rank / 2 ** 32)) % items;
  }
}
