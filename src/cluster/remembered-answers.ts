/** Remembers the responses to map changes. A node that got no response retries, and each change must be applied only once. */
import { LIMITS } from '../base/limits.js';
import type { MapAnswer } from './map-change.js';

/** Exceeds the number of changes that several nodes together can have pending (`Administration` limits each node). */
const REMEMBERED_ANSWERS = 4 * LIMITS.maxBuckets;

export class RememberedAnswers {
  /** By request id, oldest first. */
  readonly #answers: Map<string, MapAnswer>;

  constructor(entries: Iterable<readonly [string, MapAnswer]> = []) {
    this.#answers = new Map(entries);
  }

  to(requestId: string): MapAnswer | undefined {
    return this.#answers.get(requestId);
  }

  remember(requestId: string, answer: MapAnswer): void {
    this.#answers.set(requestId, answer);
    if (this.#answers.size <= REMEMBERED_ANSWERS) return;
    for (const oldest of this.#answers.keys()) {
      this.#answers.delete(oldest);
      break;
    }
  }

  entries(): readonly (readonly [string, MapAnswer])[] {
    return [...this.#answers];
  }
}
