/**
 * Counts the keys of all buckets for INFO. Each count asks the groups, as DBSIZE does.
 *
 * Clients send a plain INFO whenever they connect. So concurrent calls share a count, a plain INFO may reuse a recent one, and a bucket
 * that does not answer in time keeps its last figures.
 */

import { keepsLogsFor } from '../../../cluster/logs.js';
import {
  type KeyCounts,
  parseKeyCounts,
  quoinCountKeys,
} from '../../../commands/internal/quoin-count-keys.js';
import { getReplication } from '../../../keyspace/replication-kinds/index.js';
import { ErrorReply } from '../../../keyspace/reply.js';
import type { BucketDescription } from '../../../keyspace/types.js';
import type { NodeServer } from '../../../node/types.js';

const COUNT_TIMEOUT_MS = 500;
/** A plain INFO reuses a count up to this age, unless a write has gone through this node since. */
const MAX_AGE_MS = 1000;
/** Counts for plain INFO take at most this share of the time, after a burst. */
const MAX_TIME_SHARE = 0.1;
const BURST_MS = 2000;

export class KeyCounter {
  readonly #node: NodeServer;
  readonly #counts = new Map<number, KeyCounts>();
  /** Buckets with a request in flight. A bucket without a quorum does not get another one. */
  readonly #pending = new Set<number>();
  #running: Promise<void> | undefined;
  #next: Promise<void> | undefined;
  #last = { endMs: Number.NEGATIVE_INFINITY, writes: 0 };
  #throttledUntilMs = Number.NEGATIVE_INFINITY;

  constructor(node: NodeServer) {
    this.#node = node;
  }

  find(bucketId: number): KeyCounts | undefined {
    return this.#counts.get(bucketId);
  }

  /** Whether a plain INFO uses the last count. */
  get isRecent(): boolean {
    const { endMs, writes } = this.#last;
    const nowMs = performance.now();
    if (nowMs < this.#throttledUntilMs) return true;
    return nowMs - endMs < MAX_AGE_MS && writes === this.#node.status.counters().writes;
  }

  /** Resolves after a count that began no earlier than this call. Never rejects. */
  refresh(): Promise<void> {
    if (this.#running === undefined) {
      this.#running = this.#countAll().finally(() => {
        this.#running = undefined;
      });
      return this.#running;
    }
    this.#next ??= this.#running.then(() => {
      this.#next = undefined;
      return this.refresh();
    });
    return this.#next;
  }

  async #countAll(): Promise<void> {
    const node = this.#node;
    const map = node.status.map();
    if (map === undefined) return;
    for (const id of this.#counts.keys()) if (node.data.bucketById(id) === undefined) this.#counts.delete(id);
    const startMs = performance.now();
    const { writes } = node.status.counters();
    const counting = map.buckets
      // The first request to a built-in bucket would start its logs. Until then it is empty.
      .filter((bucket) => !getReplication(bucket).linearizable || keepsLogsFor(map, bucket.replication))
      .filter(({ id }) => !this.#pending.has(id))
      .map((bucket) => this.#count(bucket));
    let timer: NodeJS.Timeout | undefined;
    const timeout = new Promise((resolve) => {
      timer = setTimeout(resolve, COUNT_TIMEOUT_MS);
    });
    await Promise.race([Promise.all(counting), timeout]);
    clearTimeout(timer);
    const endMs = performance.now();
    this.#last = { endMs, writes };
    // Explicit counts are not throttled, and must not build up a debt.
    const fromMs = Math.min(endMs, Math.max(this.#throttledUntilMs, endMs - BURST_MS));
    this.#throttledUntilMs = fromMs + (endMs - startMs) / MAX_TIME_SHARE;
  }

  #count(bucket: BucketDescription): Promise<void> {
    const node = this.#node;
    this.#pending.add(bucket.id);
    return new Promise((resolve) => {
      node.data.submit({
        definition: quoinCountKeys,
        bucket,
        args: [],
        consistency: 'linearizable',
        ordered: false,
        session: undefined,
        completion: {
          complete: (reply) => {
            this.#pending.delete(bucket.id);
            if (!(reply instanceof ErrorReply)) this.#counts.set(bucket.id, parseKeyCounts(reply));
            resolve();
          },
        },
      });
    });
  }
}
