/**
 * A sorted set of byte strings with access by rank. The strings are latin-1, so JavaScript orders them by their bytes. They are
 * kept in chunks, which keeps an insertion cheap also among millions of them, and new ones are only sorted in when the order is
 * needed.
 */

const MAX_CHUNK_LENGTH = 512;

/** Returns the first of `count` positions for which `isBefore` is false. It must be false for all later ones too. */
export function bisect(count: number, isBefore: (position: number) => boolean): number {
  let low = 0;
  let high = count;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Returns the number of sorted keys that come before this one. */
function countSmaller(keys: readonly string[], key: string): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (keys[middle]! < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

export class SortedKeys {
  size = 0;
  /** No chunk is empty. */
  readonly #chunks: string[][] = [];
  /** The rank of each chunk's first key. A change truncates this list, and `#rankChunks` completes it again. */
  readonly #firstRanks: number[] = [];
  readonly #unsorted = new Set<string>();
  /** The chunk that the last search has found. The next key is often in the same one. */
  #lastChunk = 0;

  /** Adds a key that the set does not have. */
  add(key: string): void {
    this.size++;
    this.#unsorted.add(key);
  }

  #sort(): void {
    if (this.#unsorted.size === 0) return;
    for (const key of [...this.#unsorted].sort()) this.#insert(key);
    this.#unsorted.clear();
  }

  #insert(key: string): void {
    const at = this.#findChunk(key);
    const chunk = this.#chunks[at];
    if (chunk === undefined) {
      this.#chunks.push([key]);
      return;
    }
    if (chunk[chunk.length - 1]! < key) chunk.push(key);
    else chunk.splice(countSmaller(chunk, key), 0, key);
    if (chunk.length > MAX_CHUNK_LENGTH) this.#chunks.splice(at + 1, 0, chunk.splice(MAX_CHUNK_LENGTH / 2));
    this.#forgetRanksAfter(at);
  }

  /** Removes a key that the set has. */
  delete(key: string): void {
    this.size--;
    if (this.#unsorted.delete(key)) return;
    const at = this.#findChunk(key);
    const chunk = this.#chunks[at]!;
    chunk.splice(countSmaller(chunk, key), 1);
    if (chunk.length === 0) this.#chunks.splice(at, 1);
    this.#forgetRanksAfter(at - 1);
  }

  has(key: string): boolean {
    if (this.#unsorted.has(key)) return true;
    const chunk = this.#chunks[this.#findChunk(key)];
    return chunk !== undefined && chunk[countSmaller(chunk, key)] === key;
  }

  /** Returns the number of keys before this one, which need not be in the set. */
  countBefore(key: string): number {
    if (this.size === 0) return 0;
    this.#sort();
    const at = this.#findChunk(key);
    const chunk = this.#chunks[at]!;
    return this.#rankChunks()[at]! + countSmaller(chunk, key);
  }

  at(rank: number): string | undefined {
    if (rank < 0 || rank >= this.size) return undefined;
    this.#sort();
    const firstRanks = this.#rankChunks();
    const at = bisect(firstRanks.length, (i) => firstRanks[i]! <= rank) - 1;
    return this.#chunks[at]![rank - firstRanks[at]!];
  }

  #findChunk(key: string): number {
    const chunks = this.#chunks;
    const last = this.#lastChunk;
    const isSame =
      last < chunks.length &&
      chunks[last]![0]! <= key &&
      (last + 1 === chunks.length || key < chunks[last + 1]![0]!);
    if (!isSame) this.#lastChunk = Math.max(0, bisect(chunks.length, (i) => chunks[i]![0]! <= key) - 1);
    return this.#lastChunk;
  }

  #forgetRanksAfter(chunk: number): void {
    if (this.#firstRanks.length > chunk + 1) this.#firstRanks.length = chunk + 1;
  }

  #rankChunks(): readonly number[] {
    const ranks = this.#firstRanks;
    for (let at = ranks.length; at < this.#chunks.length; at++)
      ranks.push(at === 0 ? 0 : ranks[at - 1]! + this.#chunks[at - 1]!.length);
    return ranks;
  }
}
