/**
 * Makes pipelines to eventual buckets wait for this node's disk. A replica rejects the writes that it has no memory for, so
 * pipelines stop before that point, and leave the rest to single writes and to the writes of peers.
 *
 * Invariant: no pipeline waits for longer than the request timeout. After that, none waits until the disk has caught up.
 */
import { LIMITS } from '../../base/limits.js';
import type { PausedClient } from '../request.js';

export class PipelineBrake {
  readonly #isDiskBehind: () => boolean;
  readonly #paused = new Set<PausedClient>();
  #deadlineMs: number | undefined;
  #hasTimedOut = false;

  constructor(isDiskBehind: () => boolean) {
    this.#isDiskBehind = isDiskBehind;
  }

  get isIdle(): boolean {
    return this.#paused.size === 0 && !this.#hasTimedOut;
  }

  /** Returns whether the client must wait. If so, its `unpause` is called later. */
  holds(client: PausedClient): boolean {
    if (this.#hasTimedOut || !this.#isDiskBehind()) return false;
    this.#paused.add(client);
    return true;
  }

  tick(nowMs: number): void {
    if (this.isIdle) return;
    const isBehind = this.#isDiskBehind();
    this.#deadlineMs ??= nowMs + LIMITS.requestTimeoutMs;
    if (isBehind && nowMs < this.#deadlineMs) return;
    this.#hasTimedOut = isBehind;
    this.#deadlineMs = undefined;
    const paused = [...this.#paused];
    this.#paused.clear();
    for (const client of paused) client.unpause();
  }
}
