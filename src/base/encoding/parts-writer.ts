/** A writer that does not copy large runs of bytes: the result comes in parts, for `PeerHub.sendLarge`. */
import { ByteWriter } from './bytes.js';

/** Shorter runs are copied into the buffer. */
const MIN_PART_BYTES = 64 * 1024;

interface LargeRun {
  /** The number of bytes written before this run, not counting other large runs. */
  readonly at: number;
  readonly bytes: Buffer;
}

export class PartsWriter extends ByteWriter {
  readonly #large: LargeRun[] = [];
  #largeBytes = 0;

  get totalBytes(): number {
    return this.lengthBytes + this.#largeBytes;
  }

  /** A large buffer is not copied, so it must not change any more. */
  override bytes(bytes: Buffer): void {
    if (bytes.length < MIN_PART_BYTES) {
      super.bytes(bytes);
      return;
    }
    this.varint(bytes.length);
    this.#large.push({ at: this.lengthBytes, bytes });
    this.#largeBytes += bytes.length;
  }

  override truncate(lengthBytes: number): void {
    super.truncate(lengthBytes);
    while (this.#large.length > 0 && this.#large.at(-1)!.at > lengthBytes)
      this.#largeBytes -= this.#large.pop()!.bytes.length;
  }

  /** Hands over all that has been written, and starts with an empty buffer. */
  takeParts(): Buffer[] {
    const written = this.take();
    const parts: Buffer[] = [];
    let from = 0;
    for (const { at, bytes } of this.#large) {
      parts.push(written.subarray(from, at), bytes);
      from = at;
    }
    if (from < written.length) parts.push(written.subarray(from));
    this.#large.length = 0;
    this.#largeBytes = 0;
    return parts;
  }
}
