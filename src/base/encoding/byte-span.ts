/** A part of a buffer. It is several times cheaper to create than a `Buffer`, which counts where each element of a range needs one. */
export class ByteSpan {
  readonly bytes: Buffer;
  readonly start: number;
  readonly end: number;

  constructor(bytes: Buffer, start = 0, end = bytes.length) {
    this.bytes = bytes;
    this.start = start;
    this.end = end;
  }

  get length(): number {
    return this.end - this.start;
  }

  /** Returns the span without its first bytes. */
  skip(sizeBytes: number): ByteSpan {
    return new ByteSpan(this.bytes, this.start + sizeBytes, this.end);
  }

  /** Returns a view, which shares the memory. */
  toBuffer(): Buffer {
    const { bytes, start, end } = this;
    return end - start === bytes.length ? bytes : bytes.subarray(start, end);
  }
}
