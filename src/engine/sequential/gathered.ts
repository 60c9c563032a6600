/** The content of a range of key hashes, collected from files in which later records replace earlier ones. */
import { firstTokenOfSlot, SLOT_COUNT, slotOfToken } from '../../base/slots.js';
import { Damage } from '../damage.js';
import { RecordTable } from '../memory/record-table.js';
import type { RecordSink } from '../types.js';

export class Gathered implements RecordSink {
  readonly records = new RecordTable();
  readonly damage = new Damage();
  readonly #fromToken: number;
  readonly #toToken: number;

  constructor(fromToken: number, toToken: number) {
    this.#fromToken = fromToken;
    this.#toToken = toToken;
  }

  #isOutside(token: number): boolean {
    return token < this.#fromToken || token >= this.#toToken;
  }

  put(
    token: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    checksum: number,
  ): void {
    if (this.#isOutside(token)) return;
    if (this.damage.size > 0) this.damage.heal(token, key);
    this.records.put(token, key, value, version, expiresAtMs, checksum);
  }

  remove(token: number, key: Buffer): void {
    if (this.#isOutside(token)) return;
    if (this.damage.size > 0) this.damage.heal(token, key);
    this.records.remove(token, key);
  }

  clear(fromToken: number, toToken: number): void {
    this.damage.clearRange(fromToken, toToken);
    this.#removeBetween(fromToken, toToken);
  }

  damaged(token: number, key: Buffer, version: number): void {
    if (this.#isOutside(token)) return;
    this.records.remove(token, key);
    this.damage.add(token, key, version);
  }

  unreadable(fromToken: number, toToken: number): void {
    const from = Math.max(fromToken, this.#fromToken);
    const to = Math.min(toToken, this.#toToken);
    if (from >= to) return;
    this.#removeBetween(from, to);
    this.damage.addRange(from, to);
  }

  #removeBetween(fromToken: number, toToken: number): void {
    if (this.records.count === 0) return;
    const { records } = this;
    const lastSlot = Math.min(SLOT_COUNT - 1, slotOfToken(Math.min(toToken, this.#toToken) - 1));
    for (let slot = slotOfToken(Math.max(fromToken, this.#fromToken)); slot <= lastSlot; slot++) {
      const [first, end] = [firstTokenOfSlot(slot), firstTokenOfSlot(slot + 1)];
      if (fromToken <= first && toToken >= end) {
        records.removeSlot(slot);
        continue;
      }
      const found: { readonly token: number; readonly key: Buffer }[] = [];
      const cursor = records.cursor(Math.max(first, fromToken));
      for (; cursor.reference !== 0 && cursor.token < Math.min(end, toToken); cursor.next())
        found.push({ token: cursor.token, key: records.key(cursor.reference) });
      for (const { token, key } of found) records.remove(token, key);
    }
  }
}
