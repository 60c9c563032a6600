/** Proposes the entries that contain no commands: those about slots, and ticks that advance the log or raise its level. */

import type { Clock } from '../../../../env/env.js';
import { encodeTick } from '../../../../store/machine/batch.js';
import type { WriteMachine } from '../../../../store/machine/roles.js';
import { isSlotEntry } from '../../../../store/slots/slot-entries.js';
import type { ReplicaView } from '../replica-view.js';
import type { LogTime } from '../time/log-time.js';
import type { WriteHold } from '../write-hold.js';

/** An entry that raises the level of an idle log is proposed again after this time, in case it was lost. */
const RAISE_AGAIN_MS = 1000;

type ProposingReplica = Pick<ReplicaView<WriteMachine>, 'host' | 'core' | 'machine' | 'markDirty'>;

export class ControlEntries {
  readonly #replica: ProposingReplica;
  readonly #clock: Clock;
  readonly #time: LogTime;
  readonly #hold: Pick<WriteHold, 'isHolding'>;
  #nextRaiseMs = 0;

  constructor(replica: ProposingReplica, time: LogTime, hold: Pick<WriteHold, 'isHolding'>) {
    this.#replica = replica;
    this.#clock = replica.host.env.clock;
    this.#time = time;
    this.#hold = hold;
  }

  /** Returns false if the entry cannot be proposed now. */
  propose(payload: Buffer): boolean {
    const nowMs = this.#clock.monotonicMs();
    // Nothing is proposed while writes are held for a cut; the caller retries.
    if (this.#hold.isHolding(nowMs)) return false;
    // Incoming slots may contain records that need the cluster's level, so the log is raised to it first.
    if (isSlotEntry(payload) && !this.#raiseLevel(nowMs)) return false;
    const { accepted } = this.#replica.core.propose(payload, nowMs);
    this.#replica.markDirty();
    return accepted;
  }

  /**
   * Proposes the entry that raises the log to the level of this node, unless it has that level already. Returns false if that is
   * not possible now.
   */
  #raiseLevel(nowMs: number): boolean {
    const { inUse } = this.#replica.host.level;
    if (this.#replica.machine.level >= inUse) return true;
    this.#nextRaiseMs = nowMs + RAISE_AGAIN_MS;
    return this.#time.canTimestamp(nowMs) && this.propose(encodeTick(this.#time.nextTimestamp(nowMs), inUse));
  }

  /** Adds an entry without an effect. */
  proposeTick(): void {
    const nowMs = this.#clock.monotonicMs();
    if (this.#time.canTimestamp(nowMs)) this.propose(encodeTick(this.#time.nextTimestamp(nowMs)));
  }

  lead(nowMs: number): void {
    if (nowMs >= this.#nextRaiseMs) this.#raiseLevel(nowMs);
  }
}
