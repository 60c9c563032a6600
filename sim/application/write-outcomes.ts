/** Compares what callers were told about their writes with what the store has applied. Each write leaves its own id there. */
import { QuoinError } from '../../src/base/errors.js';
import type { ApplicationInstance } from './instance.js';

/** What a callback throws to roll its transaction back. */
export class DeliberateError extends Error {}

type WriteOutcome = 'acknowledged' | 'unknown' | { readonly rejection: string };

export class WriteOutcomes {
  readonly #checker: string;
  readonly #outcomes = new Map<string, WriteOutcome>();

  /** `checker` reports a write that is lost or repeated. */
  constructor(checker: string) {
    this.#checker = checker;
  }

  createId(): string {
    const id = `w${this.#outcomes.size}`;
    this.#outcomes.set(id, 'unknown');
    return id;
  }

  isAcknowledged(id: string): boolean {
    return this.#outcomes.get(id) === 'acknowledged';
  }

  isUnknown(id: string): boolean {
    return this.#outcomes.get(id) === 'unknown';
  }

  /** Records the outcome of a write, and passes it on. `hasWritten` tells whether a result means that something was written. */
  async track<Result>(
    instance: ApplicationInstance,
    id: string,
    write: Promise<Result>,
    hasWritten: (result: Result) => boolean = () => true,
  ): Promise<Result> {
    try {
      const result = await write;
      instance.death.throwIfAborted();
      this.#outcomes.set(id, hasWritten(result) ? 'acknowledged' : { rejection: 'a result that says so' });
      return result;
    } catch (error) {
      const isDefinite = error instanceof DeliberateError || (error instanceof QuoinError && error.definite);
      if (isDefinite && instance.isAlive) this.#outcomes.set(id, { rejection: String(error) });
      throw error;
    }
  }

  /** `mayBeGone` says whether a later write may have removed an id. */
  verify(instance: ApplicationInstance, applied: Iterable<string>, mayBeGone = (_id: string) => false): void {
    const seen = new Set<string>();
    for (const id of applied) {
      const outcome = this.#outcomes.get(id);
      if (typeof outcome === 'object')
        instance.require(
          false,
          'definite errors',
          `${id} of ${this.#checker} is applied after ${outcome.rejection}`,
        );
      instance.require(!seen.has(id), this.#checker, `${id} is applied twice`);
      seen.add(id);
    }
    for (const [id, outcome] of this.#outcomes)
      if (outcome === 'acknowledged')
        instance.require(
          seen.has(id) || mayBeGone(id),
          this.#checker,
          `the acknowledged write ${id} is lost`,
        );
  }
}
