/**
 * Schedules heartbeats at the same moment for all groups of a node, so that they share frames and wake each peer once.
 * Messages that can wait a little, such as heartbeat responses, are sent with them.
 *
 * An idle node sends heartbeats half as often, and all idle nodes do so at the same moments of cluster time: so a node receives
 * the heartbeats of the others while it is awake for its own. Where clocks differ a little nodes wake up more often, and nothing
 * else changes. A Raft leader marks the heartbeats before such a longer pause, and its followers do not count the added time as silence.
 */

/** Greatest heartbeat interval of an idle node, in multiples of the usual one. */
export const IDLE_FACTOR = 2;

/** From this level on, heartbeats announce a longer pause. */
export const IDLE_HEARTBEAT_LEVEL = 6;

const IDLE_REPORT_INTERVAL_MS = 1000;

/** Returns when an idle node next sends its periodic reports. They are all due at the same moment, so that they share a frame. */
export function findNextIdleReportMs(nowMs: number): number {
  return (Math.floor(nowMs / IDLE_REPORT_INTERVAL_MS) + 1) * IDLE_REPORT_INTERVAL_MS;
}

export class HeartbeatSchedule {
  readonly #intervalMs: number;
  readonly #sharedTime: { readonly offsetMs: number };
  #beatMs = Number.NEGATIVE_INFINITY;
  /** Whether the next heartbeats are due within the usual interval, so that a recent append may stand in for the latest ones. */
  isNextSoon = false;
  /** Whether the node is idle. */
  isIdle = false;
  /** Whether all peers understand a heartbeat that announces a longer pause. */
  mayAnnouncePause = false;
  /** Time of the node's next tick, unless its event loop is blocked. */
  nextTickMs = Number.POSITIVE_INFINITY;

  /** `sharedTime` is a clock that all nodes share, given as its offset from this node's monotonic time. */
  constructor(intervalMs: number, sharedTime: { readonly offsetMs: number } = { offsetMs: 0 }) {
    this.#intervalMs = intervalMs;
    this.#sharedTime = sharedTime;
  }

  /** Returns the most recent moment at which heartbeats were due. A group whose last heartbeat was earlier sends one. */
  latest(nowMs: number): number {
    if (nowMs >= this.nextMs) {
      this.#beatMs = nowMs;
      this.isNextSoon = !this.isIdle;
    }
    return this.#beatMs;
  }

  /** Returns whether a heartbeat that is sent now must say that the next one comes later than usual. */
  announcesPause(nowMs: number): boolean {
    return this.mayAnnouncePause && this.isIdle && !this.isNextSoon && this.nextMs - nowMs > this.#intervalMs;
  }

  get nextMs(): number {
    if (!this.isIdle || this.isNextSoon) return this.#beatMs + this.#intervalMs;
    const idleMs = IDLE_FACTOR * this.#intervalMs;
    const { offsetMs } = this.#sharedTime;
    return (Math.floor((this.#beatMs + offsetMs) / idleMs) + 1) * idleMs - offsetMs;
  }
}
