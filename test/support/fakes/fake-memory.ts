/** Memory whose use the test decides. */
import type { MemoryProbe, MemoryUse } from '../../../src/base/memory/guard.js';

export class FakeMemory implements MemoryProbe {
  readonly budgetBytes: number;
  readonly usableHeapBytes: number;
  liveBytes: number;
  /** The part of `liveBytes` that is on the heap. */
  heapBytes = 0;
  garbageBytes = 0;
  engineBytes = 0;
  unusedBytes = Number.POSITIVE_INFINITY;
  collections = 0;
  nowMs = 0;

  constructor(liveBytes = 0, budgetBytes = 512 * 2 ** 20) {
    this.budgetBytes = budgetBytes;
    this.usableHeapBytes = budgetBytes / 2;
    this.liveBytes = liveBytes;
  }

  measure(): MemoryUse {
    return { heapBytes: this.heapBytes, totalBytes: this.liveBytes + this.garbageBytes + this.engineBytes };
  }

  countEngineBytes(): number {
    return this.engineBytes;
  }

  measureUnusedBytes(): number {
    return this.unusedBytes;
  }

  collectGarbage(): void {
    this.garbageBytes = 0;
    this.collections++;
    this.nowMs += 10;
  }

  monotonicMs(): number {
    return this.nowMs;
  }
}
