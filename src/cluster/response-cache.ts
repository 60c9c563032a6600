/** Remembers the responses to map changes. A node that got no response retries, and each change must be applied only once. */
import { LIMITS } from '../base/limits.js';
import type { MapResponse } from './map-change.js';

/** Exceeds the number of changes that several nodes together can have pending (`Administration` limits each node). */
const MAX_CACHED_RESPONSES = 4 * LIMITS.maxBuckets;

export class ResponseCache {
  /** By request id, oldest first. */
  readonly #responses: Map<string, MapResponse>;

  constructor(entries: Iterable<readonly [string, MapResponse]> = []) {
    this.#responses = new Map(entries);
  }

  get(requestId: string): MapResponse | undefined {
    return this.#responses.get(requestId);
  }

  remember(requestId: string, response: MapResponse): void {
    this.#responses.set(requestId, response);
    if (this.#responses.size <= MAX_CACHED_RESPONSES) return;
    for (const oldest of this.#responses.keys()) {
      this.#responses.delete(oldest);
      break;
    }
  }

  entries(): readonly (readonly [string, MapResponse])[] {
    return [...this.#responses];
  }
}
