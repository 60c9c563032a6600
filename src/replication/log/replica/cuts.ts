/** The cuts of one log, which give a backup one moment for all groups (`write-hold.ts`, `open-cuts.ts`). */

import type { Clock } from '../../../env/env.js';
import type { LogEntry } from '../../../protocol/log-core.js';
import { encodeTick } from '../../../store/machine/batch.js';
import type { CommandBatches } from './command-batches.js';
import type { OpenCuts } from './open-cuts.js';
import type { ReplicaView } from './replica-view.js';
import type { ClientTimes } from './time/client-times.js';
import type { LogTime } from './time/log-time.js';
import type { WriteHold } from './write-hold.js';

type CutReplica = Pick<ReplicaView, 'core' | 'leading' | 'failed' | 'isReady' | 'markDirty'>;

interface CutParts {
  readonly clock: Clock;
  readonly time: Pick<LogTime, 'canTimestamp' | 'nextTimestamp'>;
  readonly clientTimes: Pick<ClientTimes, 'aheadOfClusterMs'>;
  readonly hold: WriteHold;
  readonly openCuts: OpenCuts;
  readonly batches: Pick<CommandBatches, 'addCut'>;
}

export class Cuts {
  readonly #replica: CutReplica;
  readonly #parts: CutParts;

  constructor(replica: CutReplica, parts: CutParts) {
    this.#replica = replica;
    this.#parts = parts;
  }

  /** Stops proposing for `forMs` (`write-hold.ts`). Returns false if that is not possible now. */
  holdWrites(name: string, forMs: number): boolean {
    const nowMs = this.#parts.clock.monotonicMs();
    if (!this.#replica.leading || !this.#replica.isReady || !this.#parts.time.canTimestamp(nowMs))
      return false;
    return this.#parts.hold.begin(name, nowMs, forMs);
  }

  /** Ends a hold without a cut. */
  releaseWrites(name: string): void {
    if (this.#parts.hold.take(name, this.#parts.clock.monotonicMs())) this.#replica.markDirty();
  }

  /**
   * Ends a hold with a cut. `done` is called when exactly the entries before it have been applied, with the difference between
   * log time and cluster time, or with `undefined` when there is no cut.
   */
  cut(name: string, done: (aheadMs: number | undefined) => void): void {
    const nowMs = this.#parts.clock.monotonicMs();
    const isHeld = !this.#replica.failed && this.#parts.hold.take(name, nowMs);
    const outcome = isHeld
      ? this.#replica.core.propose(encodeTick(this.#parts.time.nextTimestamp(nowMs)), nowMs)
      : undefined;
    this.#replica.markDirty();
    if (outcome?.accepted !== true) {
      done(undefined);
      return;
    }
    this.#parts.batches.addCut(outcome.index, outcome.term, (isDone) =>
      done(isDone ? this.#parts.clientTimes.aheadOfClusterMs : undefined),
    );
  }

  /**
   * Makes a cut in a log to which other members propose too. After the cut all members hold back their replies for `pauseMs`
   * (`open-cuts.ts`).
   */
  cutOpenly(pauseMs: number, done: (aheadMs: number | undefined) => void): void {
    const nowMs = this.#parts.clock.monotonicMs();
    this.#parts.openCuts.begin(
      pauseMs,
      (payload) => this.#replica.core.propose(payload, nowMs),
      (isDone) => done(isDone ? this.#parts.clientTimes.aheadOfClusterMs : undefined),
    );
    this.#replica.markDirty();
  }

  /** Called when any member's open cut has been applied. */
  applied(entry: LogEntry): void {
    this.#parts.openCuts.applied(entry);
  }

  /** Gives up the hold and the open cut, because this member's proposals are lost. */
  abandon(): void {
    this.#parts.hold.end();
    this.#parts.openCuts.lost();
  }
}
