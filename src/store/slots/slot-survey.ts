/**
 * Reads a slot that no replica has whole, a part at a time, so that all damage in it becomes known. Engines note a damaged record
 * only when they read it.
 *
 * The slot must not change meanwhile. Commands do not change a missing slot.
 */
import { slotToFirstKeyHash } from '../../base/slots.js';
import { scanPart } from '../../engine/scan-part.js';
import type { Engine } from '../../engine/types.js';
import type { OpenBuckets } from '../buckets/open-buckets.js';

export class SlotSurvey {
  readonly #slot: number;
  readonly #buckets: OpenBuckets;
  /** Buckets that have not been read to the end. */
  readonly #left: number[];
  #nextKeyHash: number;
  /** Records that were found in the first of these buckets so far. */
  #keyCount = 0;

  constructor(slot: number, buckets: OpenBuckets, bucketIds: Iterable<number>) {
    this.#slot = slot;
    this.#buckets = buckets;
    this.#left = [...bucketIds];
    this.#nextKeyHash = slotToFirstKeyHash(slot);
  }

  get isComplete(): boolean {
    return this.#left.length === 0;
  }

  /** Reads about `maxBytes` more. Returns the number of bytes that were read. */
  advance(maxBytes: number): number {
    const end = slotToFirstKeyHash(this.#slot + 1);
    let readBytes = 0;
    while (this.#left.length > 0 && readBytes < maxBytes) {
      const engine = this.#buckets.get(this.#left[0]!)?.keyspace.engine;
      if (engine !== undefined)
        this.#nextKeyHash = scanPart(
          engine,
          this.#nextKeyHash,
          end,
          () => readBytes >= maxBytes,
          (key, { value }) => {
            this.#keyCount++;
            readBytes += key.length + value.length;
          },
        );
      if (engine === undefined) this.#next();
      else if (this.#nextKeyHash === end) {
        this.#findHidden(engine);
        this.#next();
      }
    }
    return readBytes;
  }

  #next(): void {
    this.#left.shift();
    this.#nextKeyHash = slotToFirstKeyHash(this.#slot);
    this.#keyCount = 0;
  }

  /** A damaged page may have hidden some records from the scan. */
  #findHidden(engine: Engine): void {
    const [from, to] = [slotToFirstKeyHash(this.#slot), slotToFirstKeyHash(this.#slot + 1)];
    if (engine.damage.size > 0 || engine.isCounting?.(this.#slot) === true) return;
    if (this.#keyCount !== engine.keyCountInSlot(this.#slot)) engine.damage.addRange(from, to);
  }
}
