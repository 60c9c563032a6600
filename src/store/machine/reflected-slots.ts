/**
 * Slots that reflect later entries than the replica has applied, because they were fetched with a new state. Entries up to the
 * reflected one must not be applied to them again.
 *
 * Invariant: the reflected index of a slot never decreases, except in `clear`.
 */
import type { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';

export class ReflectedSlots {
  readonly #indexes = new Map<number, number>();
  /** The highest reflected index. Above it this table is not needed any more. */
  #upTo = 0;

  get isEmpty(): boolean {
    return this.#indexes.size === 0;
  }

  /** Returns whether the slot already reflects the entry with this index. */
  reflects(slot: number, index: number): boolean {
    return this.#indexes.size > 0 && index <= (this.#indexes.get(slot) ?? 0);
  }

  /** The last entry that the slot reflects, when entries up to `appliedIndex` have been applied. */
  getReflectedIndex(slot: number, appliedIndex: number): number {
    return Math.max(appliedIndex, this.#indexes.get(slot) ?? 0);
  }

  /** The last entry that any slot reflects, when entries up to `appliedIndex` have been applied. */
  through(appliedIndex: number): number {
    return Math.max(appliedIndex, this.#upTo);
  }

  /** Returns whether no slot reflects this entry, so that the table can be cleared. */
  areAllBefore(index: number): boolean {
    return index > this.#upTo;
  }

  set(slot: number, index: number): void {
    // The snapshot metadata may already have set a higher index, if the sender's slots were ahead of its log too.
    this.#indexes.set(slot, Math.max(index, this.#indexes.get(slot) ?? 0));
    this.#upTo = Math.max(this.#upTo, index);
  }

  /** The slot will be fetched again. */
  delete(slot: number): void {
    this.#indexes.delete(slot);
  }

  clear(): void {
    this.#indexes.clear();
    this.#upTo = 0;
  }

  write(writer: ByteWriter): void {
    const indexes = [...this.#indexes].sort((left, right) => left[0] - right[0]);
    writer.varint(indexes.length);
    for (const [slot, index] of indexes) {
      writer.u16(slot);
      writer.varint(index);
    }
  }

  /** Replaces the table by one that `write` has written. */
  read(reader: ByteReader): void {
    this.clear();
    for (let left = reader.varint(); left > 0; left--) this.set(reader.u16(), reader.varint());
  }
}
