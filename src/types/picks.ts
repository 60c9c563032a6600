/**
 * Picks random members for HRANDFIELD, SRANDMEMBER and SPOP. They are looked up by rank, so that a large collection is not read
 * as a whole.
 */
import { LIMITS } from '../base/limits.js';
import { mix32 } from '../base/slots.js';
import { INT64_MAX, NOT_AN_INTEGER, parseInteger } from '../keyspace/arguments.js';
import { ErrorReply } from '../keyspace/reply.js';
import type { Section } from './collections/section.js';
import { decodeMember } from './members.js';

const OUT_OF_RANGE = ErrorReply.of('WRONG_ARGUMENTS', 'value is out of range');

/** A seeded random number generator, which gives the same numbers on every replica. */
export class SeededRandom {
  #state: number;

  constructor(seed: number) {
    this.#state = mix32(seed % 2 ** 32) ^ mix32(Math.floor(seed / 2 ** 32) + 1);
  }

  /** Returns an integer from 0 up to, but excluding, `bound`. */
  below(bound: number): number {
    this.#state = (this.#state + 0x9e3779b9) | 0;
    return Math.floor((mix32(this.#state) / 2 ** 32) * bound);
  }
}

/** Returns the seed for the command at a position of a transaction or script. */
export function deriveSeed(seed: number, position: number): number {
  return position === 0 ? seed : mix32(mix32(seed % 2 ** 32) + position) >>> 0;
}

/** Parses the number of members to pick. A negative count allows repetitions. */
export function parsePickCount(text: Buffer): number | ErrorReply {
  const count = parseInteger(text);
  if (count === undefined) return NOT_AN_INTEGER;
  if (typeof count === 'number' && count >= -LIMITS.maxArguments) return count;
  return count > 0 && count <= INT64_MAX ? Number.MAX_SAFE_INTEGER : OUT_OF_RANGE;
}

/** Picks `count` random members. `size` is the number of elements in the collection. */
export function pickMembers(section: Section, size: number, count: number, random: SeededRandom): Buffer[] {
  if (size === 0) return [];
  if (count >= size) return section.names().map(decodeMember);
  const members: Buffer[] = [];
  for (const rank of pickRanks(size, count, random)) {
    const name = section.nameAt(rank);
    // The collection has lost elements, so the choice is made among those that are left.
    if (name === undefined) return pickMembers(section, Math.min(section.size, rank), count, random);
    members.push(decodeMember(name));
  }
  return members;
}

export function pickRanks(size: number, count: number, random: SeededRandom): Iterable<number> {
  if (count < 0) return Array.from({ length: -count }, () => random.below(size));
  // Floyd's algorithm: each set of ranks is as likely as any other.
  const ranks = new Set<number>();
  for (let bound = size - count; bound < size; bound++) {
    const rank = random.below(bound + 1);
    ranks.add(ranks.has(rank) ? bound : rank);
  }
  return ranks;
}
