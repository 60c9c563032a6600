/**
 * The entries of a near cache, bounded in bytes. Eviction uses the CLOCK algorithm: a hand sweeps over all keys, drops those that
 * were not read since its last pass, and gives the others another round. A read therefore costs one lookup.
 */

/** The cached state of one key. */
export interface NearEntry {
  readonly name: string;
  /** Undefined if the key does not exist. The buffer is not shared with any other part of the program. */
  readonly value: Buffer | undefined;
  /** 0 if the key does not exist. */
  readonly version: number;
  readonly expiresAt: Date | undefined;
  /** `expiresAt` on the clock of `performance.now`, or infinity if the key never expires. */
  readonly expiresAtMs: number;
  /** Whether the entry has been read since the hand last passed it. */
  isUsed: boolean;
}

/** Memory for an entry besides its name and value. */
const OVERHEAD_BYTES = 300;

function measureEntry({ name, value }: NearEntry): number {
  return name.length + (value?.length ?? 0) + OVERHEAD_BYTES;
}

export class NearEntries {
  sizeBytes = 0;
  readonly #maxBytes: number;
  readonly #entries = new Map<string, NearEntry>();
  /** The CLOCK hand. A `Map` iterator keeps its position when entries are added or deleted. */
  #hand = this.#entries.values();

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  get(name: string): NearEntry | undefined {
    return this.#entries.get(name);
  }

  set(entry: NearEntry): void {
    this.delete(entry.name);
    const sizeBytes = measureEntry(entry);
    if (sizeBytes > this.#maxBytes) return;
    this.sizeBytes += sizeBytes;
    this.#evictToFit();
    this.#entries.set(entry.name, entry);
  }

  delete(name: string): void {
    const entry = this.#entries.get(name);
    if (entry === undefined) return;
    this.#entries.delete(name);
    this.sizeBytes -= measureEntry(entry);
  }

  clear(): void {
    this.#entries.clear();
    this.sizeBytes = 0;
  }

  #evictToFit(): void {
    while (this.sizeBytes > this.#maxBytes) {
      const { value: entry } = this.#hand.next();
      if (entry === undefined) this.#hand = this.#entries.values();
      else if (entry.isUsed) entry.isUsed = false;
      else this.delete(entry.name);
    }
  }
}
