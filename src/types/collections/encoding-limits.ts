/**
 * Redis's settings for its compact forms of collections (`hash-max-listpack-entries` and others). Quoin stores all sizes in the
 * same way, so they decide only what clients can see of those forms: the reply to OBJECT ENCODING, and how much an approximate
 * trim of a stream removes.
 *
 * They belong to the node that a client is connected to. So that all replicas behave the same, limits that differ from the
 * defaults are passed to a command as an argument (`CommandDefinition.withLimits`).
 */

/** Redis's defaults. */
export const DEFAULT_LIMITS = {
  hashFields: 512,
  hashBytes: 64,
  setIntegers: 512,
  sortedSetMembers: 128,
  sortedSetBytes: 64,
  /** 0 means no limit. */
  streamBlockEntries: 100,
};

export type EncodingLimits = Readonly<typeof DEFAULT_LIMITS>;

const NAMES = Object.keys(DEFAULT_LIMITS) as (keyof EncodingLimits)[];

/** Encodes the limits as a command argument: comma-separated numbers in the order of `DEFAULT_LIMITS`. */
export function encodeLimits(limits: EncodingLimits): Buffer {
  return Buffer.from(NAMES.map((name) => limits[name]).join(), 'latin1');
}

export function decodeLimits(arg: Buffer | undefined): EncodingLimits {
  if (arg === undefined) return DEFAULT_LIMITS;
  const numbers = arg.toString('latin1').split(',');
  return { ...DEFAULT_LIMITS, ...Object.fromEntries(NAMES.map((name, n) => [name, Number(numbers[n])])) };
}
