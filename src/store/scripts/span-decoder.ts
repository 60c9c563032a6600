/**
 * Turns the elements of ranges into the strings of one script. Decoding a cached block once and slicing the result is several
 * times faster than a native call for each element.
 *
 * Invariant: a slice keeps its whole text alive, so one script decodes at most `MAX_SHARED_BYTES` in this way.
 */
import type { ByteSpan } from '../../base/encoding/byte-span.js';

export const MAX_SHARED_BYTES = 1024 * 1024;

interface Decoded {
  readonly bytes: Buffer;
  readonly text: string;
}

export class SpanDecoder {
  #leftBytes = MAX_SHARED_BYTES;
  /** The entries of a stream alternate between the buffer of their ids and that of their fields. */
  #latest: Decoded | undefined;
  #previous: Decoded | undefined;

  /** To be called before each reply, because a buffer may have been filled further since it was decoded. */
  reset(): void {
    this.#latest = undefined;
    this.#previous = undefined;
  }

  decode({ bytes, start, end }: ByteSpan): string {
    const known = this.#latest?.bytes === bytes ? this.#latest : this.#previous;
    if (known?.bytes === bytes) return known.text.slice(start, end);
    if (end - start === bytes.length || bytes.length > this.#leftBytes)
      return bytes.toString('latin1', start, end);
    this.#leftBytes -= bytes.length;
    this.#previous = this.#latest;
    this.#latest = { bytes, text: bytes.toString('latin1') };
    return this.#latest.text.slice(start, end);
  }
}
