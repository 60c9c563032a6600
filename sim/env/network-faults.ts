/** The faults of the simulated network, and how often they have occurred. */

export interface NetworkFaults {
  readonly minimumLatencyMs: number;
  readonly meanExtraLatencyMs: number;
  /** Probability that a frame takes `slowFrameMs` longer. The frames behind it wait, as in a stream. */
  readonly slowFrameRate: number;
  readonly slowFrameMs: number;
  /** Probability, for each frame, that its link is reset. */
  readonly resetRate: number;
  readonly dropRate: number;
  readonly duplicateRate: number;
  readonly reorderRate: number;
}

export const CALM_NETWORK: NetworkFaults = {
  minimumLatencyMs: 0.1,
  meanExtraLatencyMs: 0.3,
  slowFrameRate: 0,
  slowFrameMs: 0,
  resetRate: 0,
  dropRate: 0,
  duplicateRate: 0,
  reorderRate: 0,
};

export interface NetworkCounters {
  frames: number;
  drops: number;
  duplicates: number;
  reorders: number;
  resets: number;
}
