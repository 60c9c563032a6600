/**
 * A weak cache of strings that were reassembled from their chunks. Replies that contain the same string (MGET repeating one key,
 * many readers) share one copy, as they do for a string that is stored whole.
 */
import { LIMITS } from '../base/limits.js';
import { MEMORY_GUARD } from '../base/memory/guard.js';

export class JoinedStrings {
  /** Keyed by the key prefix of the string's chunks, oldest first. `version` is that of the string's metadata record. */
  readonly #strings = new Map<string, { readonly version: number; readonly value: WeakRef<Buffer> }>();

  find(name: string, version: number): Buffer | undefined {
    const found = this.#strings.get(name);
    return found?.version === version ? found.value.deref() : undefined;
  }

  keep(name: string, version: number, value: Buffer): void {
    this.#strings.delete(name);
    // A new weak reference keeps its target until the current task ends, and a transaction may read many strings in one task.
    if (MEMORY_GUARD.isShort) return;
    this.#strings.set(name, { version, value: new WeakRef(value) });
    if (this.#strings.size > LIMITS.maxJoinedStrings)
      this.#strings.delete(this.#strings.keys().next().value!);
  }

  /**
   * Must be called when a chunk changes. The version does not reveal such a change, because all commands of a transaction share
   * one version.
   */
  forget(name: string): void {
    this.#strings.delete(name);
  }
}
