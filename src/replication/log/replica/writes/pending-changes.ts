/**
 * What the admitted requests of a group will do to its keys, as far as that changes the size of later ones
 * (`types/collections/value-sizes.ts`). The leader measures a request on the applied state, which lacks these changes.
 *
 * Invariant: requests are applied in the order of their admission, so the release of one also releases all that were rejected before it.
 */
import type { KeyChanges } from '../../../../types/collections/value-sizes.js';
import type { PendingRequest } from '../pending.js';

export class PendingChanges {
  readonly #requests = new Map<PendingRequest, KeyChanges>();
  readonly #sums = new Map<string, number>();

  get sums(): KeyChanges {
    return this.#sums;
  }

  add(request: PendingRequest, changes: KeyChanges): void {
    if (changes.size === 0 || this.#requests.has(request)) return;
    this.#requests.set(request, changes);
    this.#addToSums(changes, 1);
  }

  release(request: PendingRequest): void {
    if (!this.#requests.has(request)) return;
    for (const [earlier, changes] of this.#requests) {
      this.#requests.delete(earlier);
      this.#addToSums(changes, -1);
      if (earlier === request) return;
    }
  }

  clear(): void {
    this.#requests.clear();
    this.#sums.clear();
  }

  #addToSums(changes: KeyChanges, sign: 1 | -1): void {
    for (const [name, count] of changes) {
      const sum = (this.#sums.get(name) ?? 0) + sign * count;
      if (sum === 0) this.#sums.delete(name);
      else this.#sums.set(name, sum);
    }
  }
}
