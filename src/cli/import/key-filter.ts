import { mix32 } from '../../base/slots.js';

const PROBES = 6;
const MAX_WORDS = 2 ** 27;
/** At this size, the filter has fewer than one false positive in a million. */
const BYTES_PER_KEY = 8;
const MIN_KEYS = 1000;

/** A Bloom filter of names. `has` is true for every name that was added, and by chance for a few others. */
export class KeyFilter {
  readonly #words: Uint32Array;

  /** The operating system allocates the memory lazily, page by page. */
  constructor(sizeBytes: number) {
    this.#words = new Uint32Array(Math.min(Math.ceil(sizeBytes / 4), MAX_WORDS));
  }

  static forKeys(count: number): KeyFilter {
    return new KeyFilter(BYTES_PER_KEY * (count + MIN_KEYS));
  }

  add(name: Buffer, namespace = 0): void {
    this.#probe(name, namespace, true);
  }

  has(name: Buffer, namespace = 0): boolean {
    return this.#probe(name, namespace, false);
  }

  #probe(name: Buffer, namespace: number, sets: boolean): boolean {
    const words = this.#words;
    let first = 0x811c9dc5 ^ namespace;
    let second = name.length;
    for (let at = 0; at < name.length; at++) {
      first = Math.imul(first ^ name[at]!, 0x01000193);
      second = mix32(second + name[at]!);
    }
    for (let probe = 1; probe <= PROBES; probe++) {
      const bit = mix32(first + Math.imul(probe, second | 1)) >>> 0;
      const index = (bit >>> 5) % words.length;
      const mask = 1 << (bit & 31);
      if (sets) words[index]! |= mask;
      else if ((words[index]! & mask) === 0) return false;
    }
    return true;
  }
}
