/** Sizes of searches for failures. `npm run campaign` and `npm run test:release` set `QUOIN_EFFORT`; `npm test` and `npm run test:full` do not. */

/** Whether a campaign runs. Searches then try every variant, not only those that find something at once. */
export const IS_CAMPAIGN = process.env.QUOIN_EFFORT !== undefined;

/** Returns the number of seeds, steps or runs: `full` times `QUOIN_EFFORT` in a campaign, and `short` otherwise. */
export function effort(full: number, short = full): number {
  return IS_CAMPAIGN ? full * Number(process.env.QUOIN_EFFORT) : short;
}

/** Returns the variants of a search, such as its seeds: all in a campaign, and the first `short` otherwise. */
export function variants<Variant>(all: readonly Variant[], short = 1): readonly Variant[] {
  return IS_CAMPAIGN ? all : all.slice(0, short);
}
