/**
 * Selects the first keys of a range from keys that arrive in any order. It holds only one page, however many keys are offered.
 *
 * Invariant: of the offered keys, the page has all that come before `next`, and no others.
 */

export interface PageEntry {
  readonly key: Buffer;
  readonly sizeBytes: number;
}

export interface PageBounds {
  /** Whether the page is in descending key order. */
  readonly isReverse: boolean;
  readonly maxEntries: number;
  /** The size limit of the page. A single entry may exceed it. */
  readonly maxBytes: number;
}

export class RangePage<Entry extends PageEntry> {
  readonly #bounds: PageBounds;
  /** A heap: an entry comes after both of its children, those at 2i + 1 and 2i + 2. */
  readonly #heap: Entry[] = [];
  #sizeBytes = 0;
  #next: Buffer | undefined;

  constructor(bounds: PageBounds) {
    this.#bounds = bounds;
  }

  /** The first key that did not fit into the page, or undefined if all did. */
  get next(): Buffer | undefined {
    return this.#next;
  }

  #isBefore(key: Buffer, other: Buffer): boolean {
    const order = key.compare(other);
    return this.#bounds.isReverse ? order > 0 : order < 0;
  }

  /** Returns whether a key would currently be admitted to the page. */
  accepts(key: Buffer): boolean {
    return this.#next === undefined || this.#isBefore(key, this.#next);
  }

  add(entry: Entry): void {
    if (!this.accepts(entry.key)) return;
    const { maxEntries, maxBytes } = this.#bounds;
    const heap = this.#heap;
    this.#rise(heap.push(entry) - 1, entry);
    this.#sizeBytes += entry.sizeBytes;
    while (heap.length > maxEntries || (this.#sizeBytes > maxBytes && heap.length > 1))
      this.endBefore(heap[0]!.key);
  }

  /** Ends the page before a key, because the keys from there on are not completely known. */
  endBefore(next: Buffer): void {
    if (!this.accepts(next)) return;
    this.#next = next;
    while (this.#heap.length > 0 && !this.#isBefore(this.#heap[0]!.key, next)) this.#removeLast();
  }

  /** The entries in the order of the page. */
  entries(): Entry[] {
    return this.#heap.toSorted((one, other) => (this.#isBefore(one.key, other.key) ? -1 : 1));
  }

  #removeLast(): void {
    const heap = this.#heap;
    this.#sizeBytes -= heap[0]!.sizeBytes;
    const entry = heap.pop()!;
    if (heap.length > 0) this.#sink(entry);
  }

  #rise(at: number, entry: Entry): void {
    const heap = this.#heap;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (this.#isBefore(entry.key, heap[parent]!.key)) break;
      heap[at] = heap[parent]!;
      at = parent;
    }
    heap[at] = entry;
  }

  /** Replaces the root of the heap, which is the page's last entry, and sifts the new entry down. */
  #sink(entry: Entry): void {
    const heap = this.#heap;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child + 1 < heap.length && this.#isBefore(heap[child]!.key, heap[child + 1]!.key)) child++;
      if (child >= heap.length || this.#isBefore(heap[child]!.key, entry.key)) break;
      heap[at] = heap[child]!;
      at = child;
    }
    heap[at] = entry;
  }
}
