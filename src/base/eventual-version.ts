/**
 * Versions in eventual buckets: milliseconds since 2024 in the high bits; the low bits tell apart the versions of one
 * millisecond. Nodes assign them (`src/protocol/time/hybrid-clock.ts`), and so do clients whose writes may be sent again.
 * Versions in linearizable buckets begin with the same time (`src/store/machine/log-versions.ts`).
 */

/** 2024-01-01T00:00Z. */
export const VERSION_EPOCH_MS = 1_704_067_200_000;
export const VERSIONS_PER_MS = 8192;
