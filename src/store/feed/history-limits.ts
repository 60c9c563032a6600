/** Limits for large values and bursts in histories, beyond `LIMITS.maxChangeHistoryBytes` and `LIMITS.maxUnwrittenHistoryBytes`. */
const MIB = 1024 * 1024;

export const HISTORY_LIMITS = {
  /** A larger value is counted apart from its change, and can be dropped without it. */
  maxSmallValueBytes: 16 * 1024,
  /** What all histories of a node keep beyond their own limits, for watchers that keep up with a burst. */
  maxExcessBytes: 256 * MIB,
  /** Large values are left out of a history on disk while this much waits for the disk. */
  maxUnwrittenValueBytes: 192 * MIB,
};
