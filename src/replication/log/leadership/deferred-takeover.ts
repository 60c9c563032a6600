/**
 * Holds a leader's request to take over until this member has applied its backlog. The leader proposes nothing meanwhile, and
 * repeats the request with each heartbeat. So a member leads only if it catches up within the handover, at every level.
 */
import type { Clock } from '../../../env/env.js';

export class DeferredTakeover {
  readonly #clock: Clock;
  readonly #heartbeatIntervalMs: number;
  readonly #hasBacklog: () => boolean;
  #request: { readonly untilMs: number; readonly takeOver: () => void } | undefined;

  constructor(clock: Clock, heartbeatIntervalMs: number, hasBacklog: () => boolean) {
    this.#hasBacklog = hasBacklog;
    this.#clock = clock;
    this.#heartbeatIntervalMs = heartbeatIntervalMs;
  }

  /** Returns false if the member may take over now. Otherwise `takeOver` may be called later. */
  holds(takeOver: () => void): boolean {
    if (!this.#hasBacklog()) return false;
    this.#request = { untilMs: this.#clock.monotonicMs() + this.#heartbeatIntervalMs, takeOver };
    return true;
  }

  /** Called when entries were applied. An old request is dropped, because its leader may accept writes again. */
  resume(): void {
    const request = this.#request;
    if (request === undefined || this.#hasBacklog()) return;
    this.#request = undefined;
    if (this.#clock.monotonicMs() <= request.untilMs) request.takeOver();
  }
}
