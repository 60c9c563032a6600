/**
 * How much tests do that search for failures, in seeds, steps or runs: little in `npm test`. `npm run campaign` sets
 * `QUOIN_EFFORT`, by which the same tests multiply their work.
 */
export function effort(usual: number): number {
  return usual * Number(process.env.QUOIN_EFFORT ?? 1);
}

/** Does a campaign run? Then searches look everywhere, not only where they find something at once. */
export const IS_CAMPAIGN = process.env.QUOIN_EFFORT !== undefined;

/** Variants of one test, such as seeds or replications: `npm test` runs the first few, a campaign all. */
export function variants<Variant>(all: readonly Variant[], usual = 1): readonly Variant[] {
  return IS_CAMPAIGN ? all : all.slice(0, usual);
}
