/**
 * Cuts in a log to which all members propose. No single member can hold the writes of all others (`write-hold.ts`), so the
 * members hold back their replies instead.
 *
 * Such a log is cut first. A member that applies the cut sends no replies for some time, during which all other logs are cut too.
 * So no client learns of a write after the cut, or sees its effect, before all logs are cut. Any later write that depends on it
 * is then after the cut of its own log.
 *
 * Invariant: replies are sent in the order in which they were produced.
 */

import { invariant } from '../../../base/errors.js';
import type { Clock } from '../../../env/env.js';
import type { Reply } from '../../../keyspace/reply.js';
import type { LogEntry, ProposeOutcome } from '../../../protocol/log-core.js';
import { encodeCut, readCutPause } from '../../../store/slots/slot-entries.js';
import type { ReadPosition } from '../../read-position.js';
import type { PendingRequest } from './pending.js';

interface AwaitedCut {
  readonly index: number;
  readonly term: number;
  readonly done: (isDone: boolean) => void;
}

export class OpenCuts {
  readonly #clock: Pick<Clock, 'monotonicMs' | 'setTimer'>;
  #awaited: AwaitedCut | undefined;
  #untilMs = 0;
  readonly #held: {
    readonly request: PendingRequest;
    readonly reply: Reply;
    readonly position: ReadPosition | undefined;
  }[] = [];

  constructor(clock: Pick<Clock, 'monotonicMs' | 'setTimer'>) {
    this.#clock = clock;
  }

  /** `done` is called when exactly the entries before the cut have been applied, or with `false` when there is no cut. */
  begin(
    pauseMs: number,
    propose: (payload: Buffer) => ProposeOutcome,
    done: (isDone: boolean) => void,
  ): void {
    this.lost();
    const outcome = propose(encodeCut(pauseMs));
    if (outcome.accepted) this.#awaited = { index: outcome.index, term: outcome.term, done };
    else done(false);
  }

  /** Called when any member's cut has been applied. */
  applied({ index, term, payload }: LogEntry): void {
    const pauseMs = readCutPause(payload);
    this.#untilMs = Math.max(this.#untilMs, this.#clock.monotonicMs() + pauseMs);
    this.#clock.setTimer(pauseMs, () => this.#release());
    const awaited = this.#awaited;
    if (awaited?.index !== index || awaited.term !== term) return;
    this.#awaited = undefined;
    awaited.done(true);
  }

  /** Called when a cut for which this member may be waiting can no longer be committed at its index. */
  lost(): void {
    const awaited = this.#awaited;
    this.#awaited = undefined;
    awaited?.done(false);
  }

  respond(request: PendingRequest, reply: Reply, position?: ReadPosition): void {
    invariant(this.#untilMs !== 0 || this.#held.length === 0, 'no reply overtakes a held one');
    if (this.#untilMs === 0) request.respond(reply, position);
    else this.#held.push({ request, reply, position });
  }

  #release(): void {
    if (this.#clock.monotonicMs() < this.#untilMs) return;
    this.#untilMs = 0;
    for (const { request, reply, position } of this.#held.splice(0)) request.respond(reply, position);
  }
}
