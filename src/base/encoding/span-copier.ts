/**
 * Copies many short parts of one buffer into another. A native copy needs a view of each part, which costs more than copying the
 * part word by word through one view of the whole buffer.
 */
import { copyBytes } from './short-bytes.js';

const WORD_BYTES = 4;
/** A shorter part is not worth a view of another buffer. */
const MIN_VIEWED_BYTES = 20;
const MAX_LOOPED_BYTES = 128;
const NO_BYTES = Buffer.alloc(0);
const NO_WORDS = toWords(NO_BYTES);

function toWords({ buffer, byteOffset, byteLength }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, byteLength);
}

export class SpanCopier {
  #source: Uint8Array = NO_BYTES;
  #sourceWords = NO_WORDS;
  readonly #target: Buffer;
  readonly #targetWords: DataView;

  constructor(target: Buffer) {
    this.#target = target;
    this.#targetWords = toWords(target);
  }

  /** Copies the bytes [start, end) of `source` to position `at` of the target. */
  copy(source: Uint8Array, start: number, end: number, at: number): void {
    const size = end - start;
    const minBytes = source === this.#source ? WORD_BYTES : MIN_VIEWED_BYTES;
    if (size < minBytes || size > MAX_LOOPED_BYTES || size === source.length) {
      copyBytes(source, start, end, this.#target, at);
      return;
    }
    if (source !== this.#source) {
      // A watchdog may interrupt a script between these lines, and no source may be left with the words of another.
      this.#source = NO_BYTES;
      this.#sourceWords = toWords(source);
      this.#source = source;
    }
    const from = this.#sourceWords;
    const to = this.#targetWords;
    // The last word may overlap the one before it.
    const last = size - WORD_BYTES;
    for (let i = 0; i < last; i += WORD_BYTES) to.setInt32(at + i, from.getInt32(start + i, true), true);
    to.setInt32(at + last, from.getInt32(start + last, true), true);
  }

  /** Lets go of the last source, which may be large. */
  release(): void {
    this.#source = NO_BYTES;
    this.#sourceWords = NO_WORDS;
  }
}
