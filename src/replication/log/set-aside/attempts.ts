/** Takes slots of a replica that goes on applying entries through the gate (`gate.ts`), and tries again after a failure. */
import type { TransferMachine } from '../../../store/machine/roles.js';
import type { ReplicaView } from '../replica/replica-view.js';
import { SetAsideGate } from './gate.js';
import type { ReplacedState } from './last-copy.js';
import type { KeptCopy, SetAsideCause } from './types.js';

const RETRY_MS = 10_000;

export class SetAsideAttempts {
  readonly #replica: ReplicaView<TransferMachine>;
  readonly #state: Pick<ReplacedState, 'setAside'>;
  #current: { gate: SetAsideGate; slots: readonly number[]; bucketIds: readonly number[] } | undefined;
  #kept: KeptCopy | undefined;
  #nextAttemptMs = 0;

  constructor(replica: ReplicaView<TransferMachine>, state: Pick<ReplacedState, 'setAside'>) {
    this.#replica = replica;
    this.#state = state;
  }

  /** Begins a file, unless one is being written or has just failed. Returns whether it has. */
  begin(cause: SetAsideCause, chooseSlots: () => readonly number[]): boolean {
    const { host, machine } = this.#replica;
    if (this.#current !== undefined) return false;
    if (this.#kept?.takeRetry() === false && host.env.clock.monotonicMs() < this.#nextAttemptMs) return false;
    const slots = chooseSlots();
    const wake = (): void => this.#replica.markDirty();
    const gate = new SetAsideGate(this.#state.setAside(slots, { cause, reservedBytes: 0, wake }), this.#kept);
    this.#current = { gate, slots, bucketIds: [...machine.buckets.keys()] };
    return true;
  }

  /** Does the work of one loop iteration. Returns the slots that may be erased, once the attempts have ended. */
  advance(): readonly number[] | undefined {
    if (this.#current === undefined) return undefined;
    const { host, machine } = this.#replica;
    const { gate, slots, bucketIds } = this.#current;
    // Entries are applied meanwhile, but only the removal of a bucket changes a missing or frozen slot.
    if (bucketIds.some((id) => !machine.buckets.has(id))) {
      this.cancel();
      return [];
    }
    gate.advance();
    if (gate.keptCopy !== undefined) {
      this.#current = undefined;
      this.#kept = gate.keptCopy;
      this.#nextAttemptMs = host.env.clock.monotonicMs() + RETRY_MS;
      gate.cancel();
    }
    if (!gate.isOpen) return undefined;
    this.#current = undefined;
    gate.pass();
    this.cancel();
    return slots;
  }

  /** Removes an unfinished file, and ends the wait for the operator. */
  cancel(): void {
    this.#current?.gate.cancel();
    this.#current = undefined;
    this.#kept?.release();
    this.#kept = undefined;
  }
}
