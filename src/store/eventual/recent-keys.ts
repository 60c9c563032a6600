/**
 * Remembers keys for a while, in a fixed-size table indexed by key hash, so a later key may replace an earlier one. Use it only
 * for optimizations that tolerate forgotten keys.
 */

const ENTRIES = 1 << 13;

export class RecentKeys {
  readonly #rememberedMs: number;
  readonly #keyHashes = new Float64Array(ENTRIES).fill(-1);
  readonly #versions = new Float64Array(ENTRIES);
  readonly #notedAtMs = new Float64Array(ENTRIES);

  constructor(rememberedMs: number) {
    this.#rememberedMs = rememberedMs;
  }

  note(keyHash: number, version: number, nowMs: number): void {
    const entry = toEntryIndex(keyHash);
    this.#keyHashes[entry] = keyHash;
    this.#versions[entry] = version;
    this.#notedAtMs[entry] = nowMs;
  }

  /** Returns whether this key hash was noted recently, with this version or a newer one. */
  has(keyHash: number, version: number, nowMs: number): boolean {
    const entry = toEntryIndex(keyHash);
    return (
      this.#keyHashes[entry] === keyHash &&
      version <= this.#versions[entry]! &&
      nowMs - this.#notedAtMs[entry]! < this.#rememberedMs
    );
  }
}

/** The lowest two bits of a key hash are zero, and the bits above them are the 32-bit hash of the key. */
function toEntryIndex(keyHash: number): number {
  return (keyHash / 4) % ENTRIES;
}
