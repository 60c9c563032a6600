/**
 * Decides what follows for this node's leadership when its machine gives it almost no CPU time (`env/starvation-meter.ts`). A node
 * that starves reports that it lags, so that leaders pass it over, and after a few seconds it hands over what it leads.
 *
 * A follower has less work than a leader, and may not starve under the same quota. So a node that has lost the lead goes on
 * reporting for a while, and a successor that starves at once concludes that the load is the cause, and stays.
 *
 * Invariant: members that all starve from the same moment have reported it before their leader would hand over.
 */
import type { Logger } from '../base/logger.js';
import type { Pulses } from '../peers/pulses.js';

/** The difference between these two is longer than the interval of the members' reports. */
const REPORT_AFTER_MS = 1500;
const HAND_OVER_AFTER_MS = 4000;
/** Starvation that returns within this time has not ended. */
const CALM_MS = 10_000;
/** Starvation that is noticed within this time after a takeover has come with the load. */
const TAKEOVER_MS = 6000;
/** A node that has lost the lead declines it for this long, and longer each time that it starves again soon afterwards. */
const FIRST_BACKOFF_MS = 20_000;
const BACKOFF_FACTOR = 4;
const MAX_BACKOFF_MS = 15 * 60_000;
const RELAPSE_MS = 60_000;

interface StarvationHost {
  readonly peers: { readonly pulses: Pick<Pulses, 'starvedMs'> };
  readonly logger: Logger;
}

export class Starvation {
  readonly #host: StarvationHost;
  #nowMs = 0;
  #starvedMs = 0;
  #starvedAtMs = Number.NEGATIVE_INFINITY;
  #tookOverAtMs = Number.NEGATIVE_INFINITY;
  #cameWithLead = false;
  #hasWarned = false;
  /** For how long after `#starvedAtMs` this node declines the lead. */
  #declinesForMs = CALM_MS;
  #nextBackoffMs = FIRST_BACKOFF_MS;

  constructor(host: StarvationHost) {
    this.#host = host;
  }

  tick(nowMs: number): void {
    const { peers, logger } = this.#host;
    this.#nowMs = nowMs;
    this.#starvedMs = peers.pulses.starvedMs;
    if (this.#starvedMs < REPORT_AFTER_MS) return;
    if (!this.isStarving) this.#begin(nowMs);
    this.#starvedAtMs = nowMs;
    if (this.#hasWarned || this.#starvedMs < HAND_OVER_AFTER_MS) return;
    this.#hasWarned = true;
    logger.warn(
      {},
      'the node gets almost no CPU time: check its CPU quota and the other processes on its machine',
    );
  }

  #begin(nowMs: number): void {
    this.#cameWithLead = nowMs - this.#tookOverAtMs < TAKEOVER_MS;
    if (nowMs - this.#starvedAtMs > this.#declinesForMs + RELAPSE_MS) this.#nextBackoffMs = FIRST_BACKOFF_MS;
    if (!this.declinesLead) this.#declinesForMs = CALM_MS;
    this.#hasWarned = false;
  }

  /** Whether this node starves, or did a moment ago. */
  get isStarving(): boolean {
    return this.#nowMs - this.#starvedAtMs < CALM_MS;
  }

  get declinesLead(): boolean {
    return this.#nowMs - this.#starvedAtMs < this.#declinesForMs;
  }

  /** Whether the load would starve the next leader too. */
  get followsLead(): boolean {
    return this.isStarving && this.#cameWithLead;
  }

  get shouldHandOver(): boolean {
    return this.#starvedMs >= HAND_OVER_AFTER_MS && !this.#cameWithLead;
  }

  /** Called when this node begins to lead a log of which another member declines the lead. */
  noteTakeover(nowMs: number): void {
    this.#tookOverAtMs = nowMs;
  }

  noteLostLead(): void {
    // A node with several logs backs off once for all of them.
    if (!this.isStarving || this.#declinesForMs > CALM_MS) return;
    this.#declinesForMs = this.#nextBackoffMs;
    this.#nextBackoffMs = Math.min(BACKOFF_FACTOR * this.#nextBackoffMs, MAX_BACKOFF_MS);
  }
}
