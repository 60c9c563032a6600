/** Fills a memory engine from files in which later records replace earlier ones. */
import { firstTokenOfSlot, SLOT_COUNT, slotOfToken } from '../../base/slots.js';
import type { RecordSink } from '../types.js';
import { MemoryEngine } from './memory-engine.js';

/** Loading calls the base class's methods directly, because the overrides would mark each write as not yet on disk. */
const OWN = MemoryEngine.prototype;

export class Loading implements RecordSink {
  readonly #engine: MemoryEngine;
  readonly damagedSlots = new Set<number>();

  constructor(engine: MemoryEngine) {
    this.#engine = engine;
  }

  put(
    token: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    checksum: number,
  ): void {
    OWN.putChecked.call(this.#engine, token, key, value, version, expiresAtMs, checksum);
  }

  remove(token: number, key: Buffer): void {
    OWN.remove.call(this.#engine, token, key);
  }

  clear(fromToken: number, toToken: number): void {
    const endSlot = slotOfToken(toToken);
    if (fromToken === 0 && endSlot === SLOT_COUNT) OWN.clear.call(this.#engine);
    else
      for (let slot = slotOfToken(fromToken); slot < endSlot; slot++) OWN.clearSlot.call(this.#engine, slot);
  }

  damaged(token: number, key: Buffer, version: number): void {
    OWN.remove.call(this.#engine, token, key);
    this.#engine.damage.add(token, key, version);
    this.damagedSlots.add(slotOfToken(token));
  }

  unreadable(fromToken: number, toToken: number): void {
    const lastSlot = slotOfToken(toToken - 1);
    for (let slot = slotOfToken(fromToken); slot <= lastSlot; slot++) {
      this.damagedSlots.add(slot);
      const keys: [token: number, key: Buffer][] = [];
      const [first, end] = [firstTokenOfSlot(slot), firstTokenOfSlot(slot + 1)];
      this.#engine.scanVersions(Math.max(first, fromToken), Math.min(end, toToken), (token, key) => {
        keys.push([token, key]);
        return true;
      });
      for (const [token, key] of keys) OWN.remove.call(this.#engine, token, key);
    }
    this.#engine.damage.addRange(fromToken, toToken);
  }
}
