/** One attempt of a client at one node. It ends with the reply or when the client times out. */

import type { Reply } from '../src/keyspace/reply.js';
import type { Completion } from '../src/replication/request.js';
import { SimulationViolation } from './checkers/violation.js';
import { type AttemptResult, toAttemptResult } from './client.js';
import type { ScheduledEvent } from './env/scheduler.js';

/** The parts of the cluster that an attempt needs. */
interface AttemptTimers {
  readonly clientTimeoutMs: number;
  later(delayMs: number, callback: () => void): ScheduledEvent;
}

export class InFlightAttempt implements Completion {
  readonly #timers: AttemptTimers;
  readonly #node: { readonly underWay: Set<InFlightAttempt> };
  readonly #done: (result: AttemptResult) => void;
  #timeout: ScheduledEvent | undefined;
  #over = false;
  /** The version of a write to an eventual bucket; see `observeWrites`. */
  version: number | undefined;

  constructor(
    timers: AttemptTimers,
    node: { readonly underWay: Set<InFlightAttempt> },
    done: (result: AttemptResult) => void,
    timeoutMs = timers.clientTimeoutMs,
  ) {
    this.#timers = timers;
    this.#node = node;
    this.#done = done;
    this.#timeout = timers.later(timeoutMs, () => this.end({ kind: 'maybe' }));
    node.underWay.add(this);
  }

  complete(reply: Reply): void {
    const result = toAttemptResult(reply);
    this.end(result.kind === 'reply' ? { ...result, version: this.version } : result);
  }

  end(result: AttemptResult): void {
    if (this.#over) return;
    this.#over = true;
    this.#timeout?.cancel();
    this.#timeout = undefined;
    this.#node.underWay.delete(this);
    this.#timers.later(0, () => {
      // No fault excuses this error, which would otherwise pass for an unknown outcome.
      if (result.kind !== 'reply' && result.reply?.code === 'INTERNAL')
        throw new SimulationViolation('replies', result.reply.text);
      this.#done(result);
    });
  }
}
