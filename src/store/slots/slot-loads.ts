/**
 * Counts the use of each slot through this node: requests, and bytes read and written, over all buckets. One node counts each
 * request: the replica that answers it in linearizable buckets, the coordinator in eventual ones. So the total load of a slot is
 * the sum over all nodes. The counters decay exponentially, with a half-life of one minute.
 *
 * Counting costs one or two additions for each request and allocates nothing. Rates are computed on demand.
 */

import { SLOT_COUNT } from '../../base/slots.js';
import { isArrayReply, PackedReply, type Reply } from '../../keyspace/reply.js';
import { REPLY_MEMBER_BYTES } from '../../keyspace/reply-size.js';

export interface SlotLoad {
  readonly requestsPerSecond: number;
  readonly readBytesPerSecond: number;
  readonly writtenBytesPerSecond: number;
}

export interface HottestSlot {
  readonly slot: number;
  readonly share: number;
}

const HALF_LIFE_MS = 60_000;
const DECAY_EVERY_MS = 5000;
const DECAY = 0.5 ** (DECAY_EVERY_MS / HALF_LIFE_MS);
/** The mean lifetime of the decay: under steady load, a counter holds this much time's worth of use. */
const MEAN_LIFE_MS = HALF_LIFE_MS / Math.LN2;

const NOTHING = 1e-6;

/** Counters of a slot are adjacent: requests, bytes read, bytes written. */
const STRIDE = 3;

export class SlotLoads {
  readonly #counts = new Float64Array(SLOT_COUNT * STRIDE);
  /** When the counters of each slot started. */
  readonly #sinceMs: Float64Array;
  #decayedAtMs: number;

  constructor(nowMs: number) {
    this.#sinceMs = new Float64Array(SLOT_COUNT).fill(nowMs);
    this.#decayedAtMs = nowMs;
  }

  /** Commands without a key have no slot below `SLOT_COUNT`. They are not counted. */
  noteRead(slot: number, reply: Reply | undefined): void {
    if (slot >= SLOT_COUNT) return;
    const at = slot * STRIDE;
    this.#counts[at]!++;
    if (Buffer.isBuffer(reply)) this.#counts[at + 1]! += reply.length;
    else if (reply instanceof PackedReply)
      this.#counts[at + 1]! += reply.estimatedBytes - (reply.valueCount - 1) * REPLY_MEMBER_BYTES;
    else if (reply !== undefined && isArrayReply(reply))
      for (const part of reply) if (Buffer.isBuffer(part)) this.#counts[at + 1]! += part.length;
  }

  noteWrite(slot: number, args: readonly Buffer[]): void {
    if (slot >= SLOT_COUNT) return;
    const at = slot * STRIDE;
    this.#counts[at]!++;
    for (const argument of args) this.#counts[at + 2]! += argument.length;
  }

  /** Resets the counters of a slot that other nodes serve from now on. */
  begin(slot: number, nowMs: number): void {
    this.#counts.fill(0, slot * STRIDE, (slot + 1) * STRIDE);
    this.#sinceMs[slot] = nowMs;
  }

  tick(nowMs: number): void {
    const steps = Math.floor((nowMs - this.#decayedAtMs) / DECAY_EVERY_MS);
    if (steps <= 0) return;
    this.#decayedAtMs += steps * DECAY_EVERY_MS;
    const counts = this.#counts;
    // A count reaches zero within some hundred steps, which bounds the cost of a long pause.
    for (let at = 0; at < counts.length; at++)
      // Round tiny counts to zero, because arithmetic on denormal numbers is slow.
      for (let step = 0; step < steps && counts[at]! > 0; step++)
        counts[at] = counts[at]! < NOTHING ? 0 : counts[at]! * DECAY;
  }

  /** Returns the slot that currently gets the most requests, and its share of them, or undefined if there were no requests. */
  hottest(): HottestSlot | undefined {
    let hottest = 0;
    let requests = 0;
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const count = this.#counts[slot * STRIDE]!;
      requests += count;
      if (count > this.#counts[hottest * STRIDE]!) hottest = slot;
    }
    return requests === 0 ? undefined : { slot: hottest, share: this.#counts[hottest * STRIDE]! / requests };
  }

  /** How long the slot has been counted. */
  ageMs(slot: number, nowMs: number): number {
    return nowMs - this.#sinceMs[slot]!;
  }

  of(slot: number, nowMs: number): SlotLoad {
    const seconds = (MEAN_LIFE_MS * (1 - Math.exp(-this.ageMs(slot, nowMs) / MEAN_LIFE_MS))) / 1000;
    const rate = (at: number): number => (seconds > 0 ? this.#counts[slot * STRIDE + at]! / seconds : 0);
    return { requestsPerSecond: rate(0), readBytesPerSecond: rate(1), writtenBytesPerSecond: rate(2) };
  }
}
