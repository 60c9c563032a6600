/**
 * Rebuilds a watcher's view of a bucket from its events alone, and checks those events: no change is missed, none is delivered
 * twice, and the changes of a key are in order.
 *
 * Counter keys reveal gaps, because each change increments them by one. After a reset the watcher may see any state, as long as
 * it matches the bucket.
 */
import type { WatchEvent } from '../../src/services/watch/watch.js';
import { SimulationViolation } from './violation.js';

interface KnownKey {
  readonly value: string | undefined;
  readonly version: number;
}

export class WatchedKeys {
  readonly #keys = new Map<string, KnownKey>();
  readonly #isCounter: (key: string) => boolean;
  /** Whether the watcher has all keys of the bucket, not only those that have changed. */
  isComplete = false;
  changes = 0;
  resets = 0;

  constructor(isCounter: (key: string) => boolean) {
    this.#isCounter = isCounter;
  }

  apply({ kind, changes }: WatchEvent): void {
    if (kind === 'reset') {
      this.#keys.clear();
      this.isComplete = true;
      this.resets++;
    }
    for (const { type, key: bytes, value: content, version } of changes) {
      const key = bytes.toString();
      const value = type === 'put' ? content.toString('latin1') : undefined;
      const known = this.#keys.get(key);
      this.changes++;
      if (known !== undefined && version <= known.version)
        throw new SimulationViolation(
          'watches',
          `${key} was at version ${known.version} before a ${type} with version ${version}`,
        );
      if (known?.value !== undefined && value !== undefined && this.#isCounter(key))
        if (Number(value) !== Number(known.value) + 1)
          throw new SimulationViolation('watches', `${key} went from ${known.value} to ${value}`);
      this.#keys.set(key, { value, version });
    }
  }

  /** Returns undefined when the key is absent, or when the watcher has no event for it. */
  getValue(key: string): string | undefined {
    return this.#keys.get(key)?.value;
  }

  /** Returns the keys that the watcher should know, including `others` if it has received a full snapshot. */
  names(others: readonly string[]): string[] {
    return [...new Set([...this.#keys.keys(), ...(this.isComplete ? others : [])])];
  }
}
