/**
 * Finds the watchers of a key by their prefixes. A look-up takes as many steps as there are prefixes of different length, however many
 * watchers there are.
 */
export class PrefixIndex<Watcher extends { readonly prefix: string }> {
  /** By length, then by prefix. */
  readonly #byLength = new Map<number, Map<string, Set<Watcher>>>();

  add(watcher: Watcher): void {
    const { prefix } = watcher;
    let sameLength = this.#byLength.get(prefix.length);
    if (sameLength === undefined) {
      sameLength = new Map();
      this.#byLength.set(prefix.length, sameLength);
    }
    const watchers = sameLength.get(prefix);
    if (watchers === undefined) sameLength.set(prefix, new Set([watcher]));
    else watchers.add(watcher);
  }

  delete(watcher: Watcher): void {
    const { prefix } = watcher;
    const sameLength = this.#byLength.get(prefix.length);
    const watchers = sameLength?.get(prefix);
    if (watchers?.delete(watcher) !== true || watchers.size > 0) return;
    sameLength!.delete(prefix);
    if (sameLength!.size === 0) this.#byLength.delete(prefix.length);
  }

  /** Yields the watchers whose prefix matches `key`, which is a latin-1 string like the prefixes. */
  *of(key: string): Iterable<Watcher> {
    for (const [length, sameLength] of this.#byLength)
      if (length <= key.length) yield* sameLength.get(key.slice(0, length)) ?? [];
  }

  *all(): Iterable<Watcher> {
    for (const sameLength of this.#byLength.values())
      for (const watchers of sameLength.values()) yield* watchers;
  }
}
