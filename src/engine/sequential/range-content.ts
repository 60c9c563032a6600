/** The content of a range of key hashes, collected from files in which later records replace earlier ones. */
import { keyHashToSlot, SLOT_COUNT, slotToFirstKeyHash } from '../../base/slots.js';
import { RecordTable } from '../memory/record-table.js';
import { DamageTracker } from '../repair/damage.js';
import type { RecordSink } from '../types.js';

export class RangeContent implements RecordSink {
  readonly records = new RecordTable();
  readonly damage = new DamageTracker();
  readonly #fromKeyHash: number;
  readonly #toKeyHash: number;

  constructor(fromKeyHash: number, toKeyHash: number) {
    this.#fromKeyHash = fromKeyHash;
    this.#toKeyHash = toKeyHash;
  }

  #isOutside(keyHash: number): boolean {
    return keyHash < this.#fromKeyHash || keyHash >= this.#toKeyHash;
  }

  put(
    keyHash: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    checksum: number,
  ): void {
    if (this.#isOutside(keyHash)) return;
    if (this.damage.size > 0) this.damage.heal(keyHash, key);
    this.records.put(keyHash, key, value, version, expiresAtMs, checksum);
  }

  remove(keyHash: number, key: Buffer): void {
    if (this.#isOutside(keyHash)) return;
    if (this.damage.size > 0) this.damage.heal(keyHash, key);
    this.records.remove(keyHash, key);
  }

  clear(fromKeyHash: number, toKeyHash: number): void {
    this.damage.clearRange(fromKeyHash, toKeyHash);
    this.#removeBetween(fromKeyHash, toKeyHash);
  }

  damaged(keyHash: number, key: Buffer, version: number): void {
    if (this.#isOutside(keyHash)) return;
    this.records.remove(keyHash, key);
    this.damage.add(keyHash, key, version);
  }

  unreadable(fromKeyHash: number, toKeyHash: number): void {
    const from = Math.max(fromKeyHash, this.#fromKeyHash);
    const to = Math.min(toKeyHash, this.#toKeyHash);
    if (from >= to) return;
    this.#removeBetween(from, to);
    this.damage.addRange(from, to);
  }

  #removeBetween(fromKeyHash: number, toKeyHash: number): void {
    if (this.records.count === 0) return;
    const { records } = this;
    const lastSlot = Math.min(SLOT_COUNT - 1, keyHashToSlot(Math.min(toKeyHash, this.#toKeyHash) - 1));
    for (let slot = keyHashToSlot(Math.max(fromKeyHash, this.#fromKeyHash)); slot <= lastSlot; slot++) {
      const [first, end] = [slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1)];
      if (fromKeyHash <= first && toKeyHash >= end) {
        records.removeSlot(slot);
        continue;
      }
      const found: { readonly keyHash: number; readonly key: Buffer }[] = [];
      const cursor = records.cursor(Math.max(first, fromKeyHash));
      for (; cursor.reference !== 0 && cursor.keyHash < Math.min(end, toKeyHash); cursor.next())
        found.push({ keyHash: cursor.keyHash, key: records.key(cursor.reference) });
      for (const { keyHash, key } of found) records.remove(keyHash, key);
    }
  }
}
