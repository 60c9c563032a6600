/** Options for a membership core. */
import type { NodeId } from '../log-core.js';

export interface SwimTiming {
  /** One member is probed in each period. */
  readonly periodMs: number;
  /** How long a member may take to answer before others are asked to ping it. At most a third of the period, so that they have time. */
  readonly pingTimeoutMs: number;
  /** Members asked to probe one that does not answer (the paper's k). */
  readonly indirectProbes: number;
  /**
   * A suspect that many members have missed is dead after this number of periods, times the decimal logarithm of the number of
   * members (at least 1). That is enough for the suspicion to reach the suspect and its refutation to come back.
   */
  readonly suspicionMultiplier: number;
  /** A suspect that only one member has missed is dead after this multiple of that time (Lifeguard's beta). */
  readonly suspicionMaxMultiplier: number;
  /** No suspicion is shorter than this, however many members confirm it. */
  readonly minSuspicionMs: number;
  /** Number of further accusers that make a suspicion as short as possible. */
  readonly suspicionConfirmations: number;
  /** Each update is sent this number of times, multiplied by the natural logarithm of the number of members (the paper's lambda). */
  readonly disseminationMultiplier: number;
  /** The maximum time that is counted between two calls. The process is assumed to have been blocked for the rest. */
  readonly maxTickGapMs: number;
}

export const SWIM_TIMING: SwimTiming = {
  periodMs: 200,
  pingTimeoutMs: 65,
  indirectProbes: 3,
  suspicionMultiplier: 4,
  suspicionMaxMultiplier: 4,
  minSuspicionMs: 0,
  suspicionConfirmations: 3,
  disseminationMultiplier: 3,
  maxTickGapMs: 100,
};

export interface SwimOptions {
  readonly self: NodeId;
  /** A float in [0, 1). */
  readonly random: () => number;
  /** Monotonic time of the start. */
  readonly nowMs: number;
  /**
   * The first incarnation. Wall-clock milliseconds make a restarted process newer than the earlier one at once; if it still
   * starts lower, the others correct it.
   */
  readonly firstIncarnation: number;
  readonly timing: SwimTiming;
  /** Returns whether any message was received from this member a moment ago, in which case it is not probed. */
  readonly isHeard?: (member: NodeId) => boolean;
  /**
   * Returns whether this node probes this member and asks it to probe others. Each member must have enough near ones. If absent,
   * all members are near.
   */
  readonly isNear?: (member: NodeId) => boolean;
  /** Returns whether this node has no requests, so that load digests are not urgent. */
  readonly isIdle?: () => boolean;
}
