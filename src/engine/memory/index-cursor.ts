/** Walks the entries of an ordered index in the order of (key hash, key), from a key hash on. It is valid until the next write. */
import { SLOT_COUNT } from '../../base/slots.js';
import type { RecordStore } from './record-store.js';
import {
  computeTag,
  findPosition,
  getFirstKeyHash,
  ROOT_DEPTH,
  ROOT_SLOTS,
  type Root,
  type Segment,
  SLOT_SCALE,
} from './segment.js';

export class IndexCursor {
  readonly #roots: readonly (Root | undefined)[];
  readonly #records: RecordStore;
  #segment: Segment | undefined;
  #at = -2;
  #nextSlot: number;
  /** The current entry's reference; 0 past the end. */
  reference = 0;
  /** The current entry's key hash. */
  keyHash = 0;

  constructor(roots: readonly (Root | undefined)[], records: RecordStore, fromKeyHash: number) {
    this.#roots = roots;
    this.#records = records;
    this.#nextSlot = Math.min(SLOT_COUNT, Math.floor(Math.max(0, fromKeyHash) * SLOT_SCALE));
    this.#enterNextSegment();
    const segment = this.#segment;
    if (segment !== undefined && fromKeyHash > getFirstKeyHash(segment))
      this.#at = (findPosition(segment, computeTag(segment, fromKeyHash)) << 1) - 2;
    this.next();
    while (this.reference !== 0 && this.keyHash < fromKeyHash) this.next();
  }

  #enterNextSegment(): void {
    while (this.#nextSlot < SLOT_COUNT) {
      const root = this.#roots[this.#nextSlot >>> ROOT_DEPTH];
      if (root === undefined) {
        this.#nextSlot = ((this.#nextSlot >>> ROOT_DEPTH) + 1) << ROOT_DEPTH;
        continue;
      }
      const segment = root.segments[(this.#nextSlot & (ROOT_SLOTS - 1)) >>> root.shift]!;
      this.#nextSlot = segment.firstSlot + (1 << segment.depth);
      this.#segment = segment;
      this.#at = -2;
      return;
    }
    this.#segment = undefined;
  }

  next(): void {
    while (this.#segment !== undefined) {
      const segment = this.#segment;
      const entries = segment.entries;
      for (let at = this.#at + 2; at < entries.length; at += 2) {
        const reference = entries[at + 1]!;
        if (reference === 0) continue;
        this.#at = at;
        this.reference = reference;
        const lowSpan = 1 << (segment.depth + 2);
        this.keyHash =
          getFirstKeyHash(segment) +
          entries[at]! * lowSpan +
          (this.#records.keyHashBits(reference) & (lowSpan - 1));
        return;
      }
      this.#enterNextSegment();
    }
    this.reference = 0;
    this.keyHash = Number.POSITIVE_INFINITY;
  }
}
