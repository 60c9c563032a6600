/** Keeps the process alive while work is pending. A thread without a reference would not do that, however busy it is. */
import { invariant } from '../../base/errors.js';

interface Referenced {
  ref(): unknown;
  unref(): unknown;
}

export class ProcessHold {
  readonly #handle: Referenced;
  #count = 0;

  /** `handle` is a timer or a thread. */
  constructor(handle: Referenced) {
    this.#handle = handle;
    handle.unref();
  }

  get isIdle(): boolean {
    return this.#count === 0;
  }

  /** Returns `work` itself. */
  during<Result>(work: Promise<Result>): Promise<Result> {
    if (this.#count++ === 0) this.#handle.ref();
    work.then(this.#release, this.#release);
    return work;
  }

  readonly #release = (): void => {
    invariant(this.#count > 0, 'each hold is released once');
    if (--this.#count === 0) this.#handle.unref();
  };
}
