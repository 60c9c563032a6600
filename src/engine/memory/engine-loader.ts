/** Fills a memory engine from files in which later records replace earlier ones. */
import { keyHashToSlot, SLOT_COUNT, slotToFirstKeyHash } from '../../base/slots.js';
import type { RecordSink } from '../types.js';
import { MemoryEngine } from './memory-engine.js';

/** Loading calls the base class's methods directly, because the overrides would mark each write as not yet on disk. */
const OWN = MemoryEngine.prototype;

export class EngineLoader implements RecordSink {
  readonly #engine: MemoryEngine;
  readonly damagedSlots = new Set<number>();

  constructor(engine: MemoryEngine) {
    this.#engine = engine;
  }

  put(
    keyHash: number,
    key: Buffer,
    value: Buffer,
    version: number,
    expiresAtMs: number,
    checksum: number,
  ): void {
    OWN.putChecked.call(this.#engine, keyHash, key, value, version, expiresAtMs, checksum);
  }

  remove(keyHash: number, key: Buffer): void {
    OWN.remove.call(this.#engine, keyHash, key);
  }

  clear(fromKeyHash: number, toKeyHash: number): void {
    const endSlot = keyHashToSlot(toKeyHash);
    if (fromKeyHash === 0 && endSlot === SLOT_COUNT) OWN.clear.call(this.#engine);
    else
      for (let slot = keyHashToSlot(fromKeyHash); slot < endSlot; slot++)
        OWN.clearSlot.call(this.#engine, slot);
  }

  damaged(keyHash: number, key: Buffer, version: number): void {
    OWN.remove.call(this.#engine, keyHash, key);
    this.#engine.damage.add(keyHash, key, version);
    this.damagedSlots.add(keyHashToSlot(keyHash));
  }

  unreadable(fromKeyHash: number, toKeyHash: number): void {
    const lastSlot = keyHashToSlot(toKeyHash - 1);
    for (let slot = keyHashToSlot(fromKeyHash); slot <= lastSlot; slot++) {
      this.damagedSlots.add(slot);
      const keys: [token: number, key: Buffer][] = [];
      const [first, end] = [slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1)];
      this.#engine.scanVersions(Math.max(first, fromKeyHash), Math.min(end, toKeyHash), (keyHash, key) => {
        keys.push([keyHash, key]);
        return true;
      });
      for (const [keyHash, key] of keys) OWN.remove.call(this.#engine, keyHash, key);
    }
    this.#engine.damage.addRange(fromKeyHash, toKeyHash);
  }
}
