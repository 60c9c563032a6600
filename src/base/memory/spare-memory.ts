/**
 * Lends memory that the node does not need at present to a cache, in segments. The guard sets the limit (`guard.ts`).
 *
 * A `Buffer` could not be taken back in time: it waits for a collection, and the C library then keeps its pages for later buffers
 * of the same thread. A resizable `ArrayBuffer` has pages of its own, which return to the system when it shrinks. The figure for
 * buffers that the guard measures does not include them.
 *
 * Invariant: bytes enter and leave a segment as copies, so no reply refers to one.
 */

export const SEGMENT_BYTES = 1024 * 1024;
/** The engine of Bun keeps the pages of a buffer that shrinks, so nothing is lent there. */
const RETURNS_PAGES = !('bun' in process.versions);
/** After segments were taken back, the limit does not rise for this long, so that the cache does not follow each wave of garbage. */
const REGROWTH_DELAY_MS = 10_000;

export class SpareSegment {
  readonly #memory = new ArrayBuffer(SEGMENT_BYTES, { maxByteLength: SEGMENT_BYTES });
  readonly #bytes = new Uint8Array(this.#memory);
  /** The borrower's function, which is called before the segment loses its bytes. */
  onRelease: (() => void) | undefined;

  write(bytes: Buffer, at: number): void {
    this.#bytes.set(bytes, at);
  }

  /** Fills the target with the bytes from `at` on. */
  read(target: Buffer, at: number): void {
    target.set(this.#bytes.subarray(at, at + target.length));
  }

  free(): void {
    this.onRelease?.();
    this.#memory.resize(0);
  }
}

export class SpareMemory {
  /** The oldest comes first. */
  readonly #segments = new Set<SpareSegment>();
  #maxBytes = 0;
  #growsFromMs = Number.NEGATIVE_INFINITY;
  #wasRequested = false;

  get lentBytes(): number {
    return this.#segments.size * SEGMENT_BYTES;
  }

  /** Whether a cache has segments, or has asked for one since the limit was set. Only then is the limit worth a measurement. */
  get isWanted(): boolean {
    return RETURNS_PAGES && (this.#wasRequested || this.#segments.size > 0);
  }

  /** Returns whether a further segment is within the limit. */
  requestCapacity(): boolean {
    this.#wasRequested = true;
    return this.lentBytes + SEGMENT_BYTES <= this.#maxBytes;
  }

  /** Returns a new segment, if need be in place of the oldest. */
  allocate(): SpareSegment | undefined {
    if (!this.requestCapacity()) this.#shrinkTo(this.#maxBytes - SEGMENT_BYTES);
    if (this.#maxBytes < SEGMENT_BYTES) return undefined;
    try {
      const segment = new SpareSegment();
      this.#segments.add(segment);
      return segment;
    } catch {
      // The system has refused the pages, as under `ulimit -v`. A cache works without them.
      this.#maxBytes = this.lentBytes;
      return undefined;
    }
  }

  release(segment: SpareSegment): void {
    segment.free();
    this.#segments.delete(segment);
  }

  /** Takes back the oldest segments that exceed the new limit. */
  setLimit(maxBytes: number, nowMs: number): void {
    this.#wasRequested = false;
    this.#maxBytes = Math.max(0, nowMs < this.#growsFromMs ? Math.min(maxBytes, this.#maxBytes) : maxBytes);
    if (this.lentBytes <= this.#maxBytes) return;
    this.#growsFromMs = nowMs + REGROWTH_DELAY_MS;
    this.#shrinkTo(this.#maxBytes);
  }

  #shrinkTo(sizeBytes: number): void {
    for (const oldest of this.#segments) {
      if (this.lentBytes <= sizeBytes) return;
      this.release(oldest);
    }
  }
}
