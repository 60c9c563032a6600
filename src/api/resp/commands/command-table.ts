/**
 * All commands of one server by name. The hot path finds a command from the bytes of its name as they lie in the
 * socket's chunk: hashed with case folded, compared byte by byte, without making a string.
 */
import type { CommandEntry } from './command-entry.js';

/** Sets the bit that tells small letters from capitals; harmless in a hash of other characters. */
const CASE_BIT = 0x20;

function foldCase(byte: number): number {
  return byte >= 0x41 && byte <= 0x5a ? byte | CASE_BIT : byte;
}

export class CommandTable {
  readonly entries: readonly CommandEntry[];
  readonly #buckets: (readonly CommandEntry[] | undefined)[];
  readonly #mask: number;

  constructor(entries: readonly CommandEntry[]) {
    this.entries = entries;
    // Sparse, so that nearly every bucket holds one entry.
    let size = 64;
    while (size < entries.length * 8) size *= 2;
    this.#mask = size - 1;
    const buckets: CommandEntry[][] = Array.from({ length: size });
    for (const entry of entries) {
      const at = this.#hash(entry.nameBytes, 0, entry.nameBytes.length);
      const bucket = buckets[at];
      if (bucket === undefined) buckets[at] = [entry];
      else bucket.push(entry);
    }
    this.#buckets = buckets;
  }

  #hash(bytes: Buffer, start: number, end: number): number {
    let hash = end - start;
    for (let i = start; i < end; i++) hash = (Math.imul(hash, 31) + (bytes[i]! | CASE_BIT)) | 0;
    return (hash ^ (hash >>> 15)) & this.#mask;
  }

  /** The command whose name is [start, end) of `bytes`, in any case. */
  find(bytes: Buffer, start: number, end: number): CommandEntry | undefined {
    // No command has a longer name. Hashing one of many megabytes would waste time.
    if (end - start > 64) return undefined;
    const bucket = this.#buckets[this.#hash(bytes, start, end)];
    if (bucket === undefined) return undefined;
    next: for (const entry of bucket) {
      const name = entry.nameBytes;
      if (name.length !== end - start) continue;
      for (let i = 0; i < name.length; i++) if (foldCase(bytes[start + i]!) !== name[i]) continue next;
      return entry;
    }
    return undefined;
  }

  byName(name: Buffer): CommandEntry | undefined {
    return this.find(name, 0, name.length);
  }
}
