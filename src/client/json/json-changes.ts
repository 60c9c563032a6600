/**
 * The changes of a JSON handle's watch. It leaves out keys that are no values, and values that miss the schema, so it decodes a whole
 * commit before it yields the first of its changes.
 *
 * Invariants:
 * - the last change that it yields of a commit has `endsCommit`;
 * - a watch that resumes at the position of a change or an error misses no valid value.
 */
import type { JsonChange } from '../bucket/bucket.js';
import type { Change, ChangeIterator, Changes } from '../bucket/changes.js';
import { InvalidValueError } from './invalid-value-error.js';
import { InvalidValues } from './invalid-values.js';
import type { JsonFormat } from './json-format.js';

type Outcome<Output> = JsonChange<Output> | InvalidValueError;

export class JsonChangeIterator<Output> implements Changes<JsonChange<Output>> {
  readonly #changes: ChangeIterator;
  readonly #format: Pick<JsonFormat<never, Output>, 'decode' | 'onInvalid'>;
  readonly #skips: (change: Change) => Promise<boolean>;
  readonly #invalid: InvalidValues;
  /** The outcomes of the commit that is being read. */
  #decoded: Outcome<Output>[] = [];
  /** The rest of the commit that is being delivered, with the next outcome last. */
  #undelivered: Outcome<Output>[] = [];
  #position: string | undefined;
  /** A schema may be asynchronous, so concurrent calls of `next` wait for each other. */
  #lastNext: Promise<unknown> = Promise.resolve();

  constructor(
    changes: ChangeIterator,
    format: Pick<JsonFormat<never, Output>, 'decode' | 'onInvalid'>,
    skips: (change: Change) => Promise<boolean>,
  ) {
    this.#changes = changes;
    this.#format = format;
    this.#skips = skips;
    this.#invalid = new InvalidValues(format.onInvalid);
  }

  ready(): Promise<void> {
    return this.#changes.ready();
  }

  next(): Promise<IteratorResult<JsonChange<Output>, undefined>> {
    const result = this.#lastNext.then(() => this.#take());
    this.#lastNext = result.catch(() => undefined);
    return result;
  }

  async return(): Promise<IteratorResult<JsonChange<Output>, undefined>> {
    await this.#changes.return();
    this.#throwInvalid();
    return { done: true, value: undefined };
  }

  [Symbol.dispose](): void {
    this.#changes[Symbol.dispose]();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#changes[Symbol.asyncDispose]();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async #take(): Promise<IteratorResult<JsonChange<Output>, undefined>> {
    for (;;) {
      const outcome = this.#changes.isEnded ? undefined : this.#undelivered.pop();
      if (outcome === undefined) {
        // The error comes after the valid changes of its commit, so that it never leaves a watcher with a part of them.
        this.#throwInvalid();
        if (!(await this.#readCommit())) return { done: true, value: undefined };
        continue;
      }
      this.#position = outcome.position;
      if (outcome instanceof InvalidValueError) await this.#invalid.add(outcome);
      else return { done: false, value: outcome };
    }
  }

  #throwInvalid(): void {
    if (this.#position !== undefined) this.#invalid.throwIfAny({ position: this.#position });
  }

  /** Returns false if the watch has ended. */
  async #readCommit(): Promise<boolean> {
    for (;;) {
      const { done, value: change } = await this.#changes.next();
      if (done === true) return false;
      if (!(await this.#skips(change))) this.#decoded.push(await this.#decode(change));
      if (!change.endsCommit) continue;
      this.#undelivered = this.#decoded.reverse();
      this.#decoded = [];
      const lastValid = this.#undelivered.find((outcome) => !(outcome instanceof InvalidValueError));
      Object.assign(lastValid ?? {}, { endsCommit: true });
      Object.assign(this.#undelivered[0] ?? {}, { position: change.position });
      return true;
    }
  }

  async #decode({ type, value, ...change }: Change): Promise<Outcome<Output>> {
    if (type !== 'put') return { ...change, type, value: undefined };
    try {
      const { key, position } = change;
      return { ...change, type, value: await this.#format.decode(key, value!, { position }) };
    } catch (error) {
      if (error instanceof InvalidValueError) return error;
      throw error;
    }
  }
}
