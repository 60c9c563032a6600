/**
 * Measures the memory that a script holds, so that it is ended before the node's heap is full. V8 has no accounting for a part of
 * the heap; but nothing else runs while a script does, so the growth of the heap is the script's.
 */

import { getHeapStatistics } from 'node:v8';
import { collectGarbage, USABLE_HEAP_BYTES } from '../base/memory/heap.js';

/** A script that holds less is not the cause of a full heap. */
const ALWAYS_ALLOWED_BYTES = 16 * 1024 * 1024;
/**
 * After a garbage collection only this share of each limit applies, so that a script just below a limit cannot trigger a
 * collection at every check.
 */
const SHARE_AFTER_COLLECTION = 0.9;

export class HeapGuard {
  /** The memory in use at the script's first check. Most scripts end before that check, and never query V8. */
  #baselineBytes: number | undefined;

  reset(): void {
    this.#baselineBytes = undefined;
  }

  /** Returns whether the script may continue, and allocate `bytes` more. */
  hasCapacity(bytes: number, maxHeldBytes: number): boolean {
    if (this.#fits(bytes, maxHeldBytes, 1)) return true;
    collectGarbage();
    return this.#fits(bytes, maxHeldBytes, SHARE_AFTER_COLLECTION);
  }

  #fits(bytes: number, maxHeldBytes: number, share: number): boolean {
    const statistics = getHeapStatistics();
    // Buffers and the long strings that are made from them live outside of the heap.
    const usedBytes = statistics.used_heap_size + statistics.external_memory;
    this.#baselineBytes = Math.min(this.#baselineBytes ?? usedBytes, usedBytes);
    const heldBytes = usedBytes - this.#baselineBytes;
    if (heldBytes + bytes <= ALWAYS_ALLOWED_BYTES) return true;
    return (
      heldBytes <= share * maxHeldBytes && statistics.used_heap_size + bytes <= share * USABLE_HEAP_BYTES
    );
  }
}
