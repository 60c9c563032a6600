/** Creates many views of one buffer. `subarray` asks native code for the buffer's memory each time. */

type ViewConstructor = new (memory: ArrayBufferLike, offset: number, length: number) => Buffer;

/** The methods of typed arrays create their results with this constructor. */
const View = Reflect.get(Buffer, Symbol.species) as ViewConstructor;

export class BufferViews {
  readonly #memory: ArrayBufferLike;
  readonly #offset: number;
  readonly #length: number;

  constructor(buffer: Buffer) {
    this.#memory = buffer.buffer;
    this.#offset = buffer.byteOffset;
    this.#length = buffer.length;
  }

  /** Like `subarray`, for `0 <= start <= end`. */
  create(start: number, end: number): Buffer {
    const from = Math.min(start, this.#length);
    return new View(this.#memory, this.#offset + from, Math.min(end, this.#length) - from);
  }
}
