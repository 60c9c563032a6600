/**
 * The gate that records pass before they are erased although they may be the last copy. Its callers only choose the slots.
 *
 * Invariant: the gate opens only after the file is durable, or the operator has accepted the file's failure.
 */
import { invariant } from '../../../base/errors.js';
import type { KeptCopy, SetAsideFile } from './types.js';

export class SetAsideGate {
  readonly #file: SetAsideFile | undefined;
  readonly #earlierWait: KeptCopy | undefined;
  #wait: KeptCopy | undefined;

  /** Slots without records have no file. `earlierWait` began when an earlier file for these records failed. */
  constructor(file: SetAsideFile | undefined, earlierWait?: KeptCopy) {
    this.#file = file;
    this.#earlierWait = earlierWait;
  }

  /** Whether the records may be erased. */
  get isOpen(): boolean {
    if (this.#file?.hasFailed !== true) return this.#file?.isOver !== false;
    return (this.#wait ?? this.#earlierWait)?.isLossAccepted === true;
  }

  /** Is set when the file has failed, so that the records must stay. */
  get keptCopy(): KeptCopy | undefined {
    return this.isOpen ? undefined : this.#wait;
  }

  /** Does the work of one loop iteration. */
  advance(): void {
    this.#file?.advance();
    if (this.#file?.hasFailed === true && !this.isOpen) this.#wait ??= this.#file.beginWait();
  }

  /** Called when the records are given up. */
  pass(): void {
    invariant(this.isOpen, 'records are given up only after they are set aside');
    this.#file?.keep();
  }

  /** Called when the records stay after all. */
  cancel(): void {
    this.#file?.remove();
  }
}
