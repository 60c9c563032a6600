/**
 * Strings that have been put together from their pieces, for as long as something else holds them. Answers that have the same string
 * (MGET of one key, many readers) share one copy, as they do with a string that is stored whole.
 */
import { LIMITS } from '../../base/limits.js';

export class JoinedStrings {
  /** By the name of their pieces, the oldest first. `version`: of the head. */
  readonly #strings = new Map<string, { readonly version: number; readonly value: WeakRef<Buffer> }>();

  find(name: string, version: number): Buffer | undefined {
    const found = this.#strings.get(name);
    return found?.version === version ? found.value.deref() : undefined;
  }

  keep(name: string, version: number, value: Buffer): void {
    this.#strings.delete(name);
    this.#strings.set(name, { version, value: new WeakRef(value) });
    if (this.#strings.size > LIMITS.maxJoinedStrings)
      this.#strings.delete(this.#strings.keys().next().value!);
  }

  /** To be called when a piece changes. The version does not tell, because all commands of a transaction have the same. */
  forget(name: string): void {
    this.#strings.delete(name);
  }
}
