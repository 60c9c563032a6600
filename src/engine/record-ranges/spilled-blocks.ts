/**
 * Keeps copies of blocks in spare memory, which the node can take back at any time (`base/memory/spare-memory.ts`). Copies are
 * appended to the newest segment, and are lost with their segment, the oldest first.
 *
 * Invariant: the owner of a copy learns of its loss before the bytes are gone.
 */
import { SEGMENT_BYTES, type SpareMemory, type SpareSegment } from '../../base/memory/spare-memory.js';
import { PackedRecords } from './packed-records.js';

/** The objects of a copy and its owner are on the heap. Small copies count as this much, which bounds their number. */
const MIN_COPY_BYTES = 4096;
/** While the copies fill less than this share of their segments, the gaps that removed ones have left count as free. */
const FULL_SHARE = 3 / 4;

interface CopyOwner {
  /** The owner must no longer read its copy. */
  loseCopy(): void;
}

interface FilledSegment {
  readonly segment: SpareSegment;
  readonly copies: Set<BlockCopy>;
  /** Where the next copy begins. */
  endBytes: number;
  countedBytes: number;
}

export interface BlockCopy {
  readonly owner: CopyOwner;
  readonly location: FilledSegment;
  readonly at: number;
  readonly sizeBytes: number;
}

export class SpilledBlocks {
  readonly #spare: SpareMemory;
  readonly #segments = new Set<FilledSegment>();
  #newest: FilledSegment | undefined;
  #liveBytes = 0;

  constructor(spare: SpareMemory) {
    this.#spare = spare;
  }

  get memoryBytes(): number {
    return this.#segments.size * SEGMENT_BYTES;
  }

  /** Returns whether further copies would displace few others, or none. */
  requestCapacity(): boolean {
    return this.#spare.requestCapacity() || this.#liveBytes < FULL_SHARE * this.memoryBytes;
  }

  /** Returns undefined if there is no spare memory for the block. */
  add(owner: CopyOwner, block: PackedRecords): BlockCopy | undefined {
    const sizeBytes = block.encodedBytes;
    const countedBytes = Math.max(MIN_COPY_BYTES, sizeBytes);
    const location = this.#findSpace(countedBytes);
    if (location === undefined) return undefined;
    const copy = { owner, location, at: location.endBytes, sizeBytes };
    location.segment.write(block.encode(), copy.at);
    location.countedBytes += countedBytes;
    location.endBytes += sizeBytes;
    location.copies.add(copy);
    this.#liveBytes += countedBytes;
    return copy;
  }

  /** A block that will be kept gets memory of its own. */
  read({ location, at, sizeBytes }: BlockCopy, isKept: boolean): PackedRecords {
    const bytes = isKept ? Buffer.allocUnsafeSlow(sizeBytes) : Buffer.allocUnsafe(sizeBytes);
    location.segment.read(bytes, at);
    return PackedRecords.decode(bytes);
  }

  remove(copy: BlockCopy): void {
    const { location, sizeBytes } = copy;
    if (!location.copies.delete(copy)) return;
    this.#liveBytes -= Math.max(MIN_COPY_BYTES, sizeBytes);
    if (location.copies.size > 0) return;
    if (location === this.#newest) location.endBytes = location.countedBytes = 0;
    else this.#spare.release(location.segment);
  }

  #findSpace(sizeBytes: number): FilledSegment | undefined {
    if (sizeBytes > SEGMENT_BYTES) return undefined;
    if (this.#newest !== undefined && this.#newest.countedBytes + sizeBytes <= SEGMENT_BYTES)
      return this.#newest;
    const segment = this.#spare.allocate();
    if (segment === undefined) return undefined;
    const location: FilledSegment = { segment, copies: new Set(), endBytes: 0, countedBytes: 0 };
    segment.onRelease = () => this.#lose(location);
    this.#segments.add(location);
    this.#newest = location;
    return location;
  }

  #lose(location: FilledSegment): void {
    if (this.#newest === location) this.#newest = undefined;
    for (const { owner } of location.copies) owner.loseCopy();
    this.#segments.delete(location);
  }
}
