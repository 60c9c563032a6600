/**
 * Allocates the slabs of large tables from chunks that hold many slabs each. The C library maps each allocation of more than 32
 * MiB separately, on 2 MiB pages where possible, and returns it to the system as soon as it is freed. It keeps smaller
 * allocations for reuse, and never returns those that lie between allocations in use.
 *
 * A chunk takes physical memory only as far as it has been written to.
 */
import { invariant } from '../../base/errors.js';

const CHUNK_SLABS = 33;

interface Chunk {
  readonly bytes: Buffer;
  /** Indexes of the positions that hold no slab. */
  readonly free: number[];
}

export class SlabChunks {
  readonly #slabBytes: number;
  readonly #byBuffer = new Map<ArrayBufferLike, Chunk>();
  /** Chunks with free positions; the last one is used first. */
  #partialChunks: Chunk[] = [];

  constructor(slabBytes: number) {
    this.#slabBytes = slabBytes;
  }

  /** Memory for a slab, with arbitrary content. */
  take(sizeBytes: number): Buffer {
    invariant(sizeBytes <= this.#slabBytes, 'a slab is larger than its place');
    const chunk = this.#partialChunks.at(-1) ?? this.#add();
    const start = chunk.free.pop()! * this.#slabBytes;
    if (chunk.free.length === 0) this.#partialChunks.pop();
    return chunk.bytes.subarray(start, start + sizeBytes);
  }

  #add(): Chunk {
    const bytes = Buffer.allocUnsafeSlow(CHUNK_SLABS * this.#slabBytes);
    const chunk = {
      bytes,
      free: Array.from({ length: CHUNK_SLABS }, (_, position) => CHUNK_SLABS - 1 - position),
    };
    this.#byBuffer.set(bytes.buffer, chunk);
    this.#partialChunks.push(chunk);
    return chunk;
  }

  /** Takes back memory that `take` returned; ignores other memory. */
  release(slab: Buffer): void {
    const chunk = this.#byBuffer.get(slab.buffer);
    if (chunk === undefined) return;
    if (chunk.free.length === 0) this.#partialChunks.push(chunk);
    chunk.free.push(slab.byteOffset / this.#slabBytes);
    if (chunk.free.length < CHUNK_SLABS) return;
    this.#byBuffer.delete(slab.buffer);
    this.#partialChunks = this.#partialChunks.filter((other) => other !== chunk);
  }

  clear(): void {
    this.#byBuffer.clear();
    this.#partialChunks = [];
  }
}
