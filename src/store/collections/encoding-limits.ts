/**
 * Redis's settings for its compact forms of collections (`hash-max-listpack-entries` and others). Quoin stores all sizes in the same way, so they
 * decide only what clients can see of those forms: the answer of OBJECT ENCODING, and how much an approximate trim of a stream removes.
 *
 * They belong to the node that a client is connected to. So that all replicas do the same, a command gets changed limits among its arguments
 * (`CommandDefinition.withLimits`).
 */

/** Redis's defaults. */
export const DEFAULT_LIMITS = {
  hashFields: 512,
  hashBytes: 64,
  setIntegers: 512,
  sortedSetMembers: 128,
  sortedSetBytes: 64,
  /** 0: any number. */
  streamBlockEntries: 100,
};

export type EncodingLimits = Readonly<typeof DEFAULT_LIMITS>;

const NAMES = Object.keys(DEFAULT_LIMITS) as (keyof EncodingLimits)[];

/** The limits as an argument: numbers with commas between them, in the order above. */
export function limitsWord(limits: EncodingLimits): Buffer {
  return Buffer.from(NAMES.map((name) => limits[name]).join(), 'latin1');
}

export function limitsIn(word: Buffer | undefined): EncodingLimits {
  if (word === undefined) return DEFAULT_LIMITS;
  const numbers = word.toString('latin1').split(',');
  return { ...DEFAULT_LIMITS, ...Object.fromEntries(NAMES.map((name, n) => [name, Number(numbers[n])])) };
}
