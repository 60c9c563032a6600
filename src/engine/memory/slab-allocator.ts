/**
 * Cells of equal size in slabs, in the manner of memcached's slab allocator (after Bonwick, "The slab allocator", 1994), for
 * small records off the JavaScript heap. The content of a cell belongs to the owner; the first word of a free cell belongs to the
 * allocator.
 *
 * A cell is named by a reference, an unsigned number below `CELL_REFERENCES`: the slab's number (15 bits) and the cell's offset in
 * it (17 bits, in units of 8 bytes). 0 names nothing.
 *
 * Invariants:
 * - a slab holds cells of one size class only; a slab whose last cell is freed is released;
 * - a slab is in its class's `partialSlabs` list exactly when it has a free cell, except for the one that `compact` empties.
 *
 * Differences from memcached: slabs of a class start small and grow up to 1 MiB, so that a small bucket stays small. When memory
 * is bounded they grow in smaller steps, and `compact` moves the cells of a sparse slab to others of its class, so that memory
 * can serve records of another size.
 *
 * A small slab uses up a number just like a full one, and records of mixed sizes need many small slabs. There are twice as many
 * numbers as 16 GiB of full slabs need, and the steps grow as numbers are used: so 16 GiB fit in any mix of sizes.
 */
import { invariant } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { SlabChunks } from './slab-chunks.js';

const UNIT_BYTES = 8;
/** A slab's share of the reference space. */
const SLAB_BYTES = 1 << 20;
const UNIT_BITS = 17;
const UNIT_MASK = (1 << UNIT_BITS) - 1;
/** All numbers of 15 bits, except for the last 512: their references belong to records outside the slabs. */
export const MAX_SLABS = (1 << 15) - (1 << 9);
/** References from here on do not name cells. */
export const CELL_REFERENCES = MAX_SLABS * 2 ** UNIT_BITS;
const FIRST_SLAB_BYTES = 4096;
/** Full slabs come from chunks once a store has this many bytes. */
const CHUNKS_FROM_BYTES = 16 * SLAB_BYTES;
/** Greatest size of a new slab as a share of its class when memory is bounded, so that little memory is unused. */
const FINE_SLAB_SHARE = 1 / 32;
/** Once a third of the slab numbers is used, the share grows with this power of the used part, up to the whole class. */
const SHARE_GROWTH_POWER = 3;
/** The smallest cell. */
const MIN_CELL_BYTES = 24;
/** The largest cell: larger records are stored elsewhere. */
export const MAX_CELL_BYTES = 8192;
/** Memory counted for each slab beside its bytes: the JavaScript objects. */
export const OBJECT_BYTES = 400;

/** Cell sizes in units: every multiple of 8 bytes up to 512, then steps of an eighth. */
const CLASS_UNITS: number[] = [];
const CLASS_OF_UNITS = new Uint8Array(MAX_CELL_BYTES / UNIT_BYTES + 1);
{
  for (let units = MIN_CELL_BYTES / UNIT_BYTES; units <= 64; units++) CLASS_UNITS.push(units);
  let units = 64;
  while (units < MAX_CELL_BYTES / UNIT_BYTES) {
    units = Math.min(units + Math.ceil(units / 8), MAX_CELL_BYTES / UNIT_BYTES);
    CLASS_UNITS.push(units);
  }
  let sizeClass = 0;
  for (let size = 0; size < CLASS_OF_UNITS.length; size++) {
    if (size > CLASS_UNITS[sizeClass]!) sizeClass++;
    CLASS_OF_UNITS[size] = sizeClass;
  }
}

/** The class of the smallest cells for this many bytes. */
function classOfBytes(sizeBytes: number): number {
  return CLASS_OF_UNITS[(sizeBytes + 7) >>> 3]!;
}

/** Size of the cell for this many bytes, at most `MAX_CELL_BYTES`. */
export function cellBytesFor(sizeBytes: number): number {
  return CLASS_UNITS[classOfBytes(sizeBytes)]! * UNIT_BYTES;
}

/** Number of cells in a new slab, given the bytes that the class already has in slabs and the number of used slab numbers. */
export function cellsOfNewSlab(
  cellBytes: number,
  classBytes: number,
  takenNumbers: number,
  fine: boolean,
): number {
  const share = fine ? Math.max(FINE_SLAB_SHARE, (takenNumbers / MAX_SLABS) ** SHARE_GROWTH_POWER) : 1;
  const wantedBytes = Math.min(SLAB_BYTES, Math.max(FIRST_SLAB_BYTES, cellBytes, classBytes * share));
  return Math.floor(wantedBytes / cellBytes);
}

/** Index of a cell's first word in its slab. */
export function cellWordIndex(reference: number): number {
  return (reference & UNIT_MASK) << 1;
}

interface Slab {
  readonly number: number;
  readonly sizeClass: number;
  readonly cellUnits: number;
  readonly bytes: Buffer;
  readonly words: Uint32Array;
  readonly cellLimit: number;
  /** Cells handed out at least once. */
  touched: number;
  live: number;
  /** First freed cell, as units + 1; 0 = none. A freed cell's first word is the next one. */
  freeHead: number;
  /** Index in its class's `partialSlabs` list; -1 if it is not listed, -2 while `compact` empties it. */
  partialIndex: number;
}

const NOT_PARTIAL = -1;
const EMPTYING = -2;

interface SizeClass {
  /** Slabs with a free cell; allocations use the last one. */
  readonly partialSlabs: Slab[];
  /** Bytes of all slabs of the class. */
  slabBytes: number;
  /** Number of cells in all its slabs, and of cells in use. */
  cells: number;
  live: number;
}

/** The slab that `compact` empties, and its progress. */
interface Emptying {
  readonly slab: Slab;
  nextCell: number;
}

export class SlabAllocator {
  readonly #fine: boolean;
  readonly #firstNumber: number;
  #slabs: (Slab | undefined)[];
  #freeSlabNumbers: number[] = [];
  #classes: (SizeClass | undefined)[] = new Array<SizeClass | undefined>(CLASS_UNITS.length).fill(undefined);
  #memoryBytes = 0;
  readonly #chunks = new SlabChunks(SLAB_BYTES);
  /** Bytes of cells not in use. */
  #freeBytes = 0;
  #emptying: Emptying | undefined;

  /** `fine`: slabs grow in small steps. `firstNumber`: lower numbers count as used; for tests, which do not have 16 GiB. */
  constructor(fine: boolean, firstNumber = 0) {
    this.#fine = fine;
    this.#firstNumber = firstNumber;
    this.#slabs = new Array<Slab | undefined>(firstNumber);
  }

  /** Bytes of all slabs, in use or not. */
  get memoryBytes(): number {
    return this.#memoryBytes;
  }

  /** Bytes of cells not in use. */
  get freeBytes(): number {
    return this.#freeBytes;
  }

  /** Whether the free space, counting unused slab numbers and free cells, has fallen below the reserve. */
  get isNearlyFull(): boolean {
    const spareSlabs = MAX_SLABS - this.#taken + this.#freeBytes / SLAB_BYTES;
    return spareSlabs < LIMITS.reservedSlabs;
  }

  getBytes(reference: number): Buffer {
    return this.#slabs[reference >>> UNIT_BITS]!.bytes;
  }

  /** The words of the slab with this cell; the cell's first word is at `cellWordIndex(reference)`. Valid until the cell is freed. */
  getWords(reference: number): Uint32Array {
    return this.#slabs[reference >>> UNIT_BITS]!.words;
  }

  /** Returns whether this many bytes belong to the same size class as this cell. */
  fits(reference: number, sizeBytes: number): boolean {
    return classOfBytes(sizeBytes) === this.#slabs[reference >>> UNIT_BITS]!.sizeClass;
  }

  /** Number of slab numbers in use. */
  get #taken(): number {
    return this.#slabs.length - this.#freeSlabNumbers.length;
  }

  /** Allocates a cell for this many bytes, at most `MAX_CELL_BYTES`; 0 when that needs another slab and no number is left. */
  allocate(sizeBytes: number): number {
    return this.#allocateFromClass(classOfBytes(sizeBytes));
  }

  #allocateFromClass(classIndex: number): number {
    let sizeClass = this.#classes[classIndex];
    if (sizeClass === undefined) {
      sizeClass = { partialSlabs: [], slabBytes: 0, cells: 0, live: 0 };
      this.#classes[classIndex] = sizeClass;
    }
    const partialSlabs = sizeClass.partialSlabs;
    if (partialSlabs.length === 0 && this.#taken >= MAX_SLABS) return 0;
    const slab =
      partialSlabs.length > 0 ? partialSlabs[partialSlabs.length - 1]! : this.#newSlab(classIndex, sizeClass);
    let unit: number;
    if (slab.freeHead !== 0) {
      unit = slab.freeHead - 1;
      slab.freeHead = slab.words[unit * 2]!;
    } else {
      // Unit 0 of slab 0 would be reference 0, which names nothing: cells of that slab start one unit later.
      unit = slab.touched * slab.cellUnits + (slab.number === 0 ? 1 : 0);
      slab.touched++;
    }
    slab.live++;
    sizeClass.live++;
    this.#freeBytes -= slab.cellUnits * UNIT_BYTES;
    if (slab.freeHead === 0 && slab.touched === slab.cellLimit) {
      partialSlabs.pop();
      slab.partialIndex = NOT_PARTIAL;
    }
    return ((slab.number << UNIT_BITS) | unit) >>> 0;
  }

  #newSlab(classIndex: number, sizeClass: SizeClass): Slab {
    const cellUnits = CLASS_UNITS[classIndex]!;
    const cellBytes = cellUnits * UNIT_BYTES;
    const cellLimit = cellsOfNewSlab(cellBytes, sizeClass.slabBytes, this.#taken, this.#fine);
    const number = this.#freeSlabNumbers.pop() ?? this.#slabs.length;
    const spareBytes = number === 0 ? UNIT_BYTES : 0;
    const sizeBytes = cellLimit * cellBytes + spareBytes;
    const isOfMany = sizeBytes > SLAB_BYTES / 2 && this.#memoryBytes >= CHUNKS_FROM_BYTES;
    const bytes = isOfMany ? this.#chunks.take(sizeBytes) : Buffer.allocUnsafeSlow(sizeBytes);
    const slab: Slab = {
      number,
      sizeClass: classIndex,
      cellUnits,
      bytes,
      words: new Uint32Array(bytes.buffer, bytes.byteOffset, bytes.length >>> 2),
      cellLimit,
      touched: 0,
      live: 0,
      freeHead: 0,
      partialIndex: sizeClass.partialSlabs.length,
    };
    this.#slabs[number] = slab;
    sizeClass.partialSlabs.push(slab);
    sizeClass.slabBytes += bytes.length;
    sizeClass.cells += cellLimit;
    this.#freeBytes += cellLimit * cellBytes;
    this.#memoryBytes += bytes.length + OBJECT_BYTES;
    return slab;
  }

  free(reference: number): void {
    const slab = this.#slabs[reference >>> UNIT_BITS]!;
    const sizeClass = this.#classes[slab.sizeClass]!;
    const unit = reference & UNIT_MASK;
    invariant(slab.live > 0, 'a cell is freed that was not in use');
    slab.live--;
    sizeClass.live--;
    this.#freeBytes += slab.cellUnits * UNIT_BYTES;
    if (slab.live === 0) {
      this.#release(slab, sizeClass);
      return;
    }
    slab.words[unit * 2] = slab.freeHead;
    slab.freeHead = unit + 1;
    if (slab.partialIndex === NOT_PARTIAL) {
      slab.partialIndex = sizeClass.partialSlabs.length;
      sizeClass.partialSlabs.push(slab);
    }
  }

  #release(slab: Slab, sizeClass: SizeClass): void {
    this.#removeFromPartial(slab, sizeClass);
    if (this.#emptying?.slab === slab) this.#emptying = undefined;
    this.#slabs[slab.number] = undefined;
    this.#chunks.release(slab.bytes);
    this.#freeSlabNumbers.push(slab.number);
    sizeClass.slabBytes -= slab.bytes.length;
    sizeClass.cells -= slab.cellLimit;
    this.#freeBytes -= slab.cellLimit * slab.cellUnits * UNIT_BYTES;
    this.#memoryBytes -= slab.bytes.length + OBJECT_BYTES;
  }

  #removeFromPartial(slab: Slab, sizeClass: SizeClass): void {
    if (slab.partialIndex < 0) return;
    const last = sizeClass.partialSlabs.pop()!;
    if (last === slab) return;
    sizeClass.partialSlabs[slab.partialIndex] = last;
    last.partialIndex = slab.partialIndex;
  }

  /**
   * Moves up to `maxCells` cells out of sparse slabs into others of their class, which frees the slabs; `moved` is called for
   * each while both copies exist. Returns the number of moved cells: 0 when no slab's cells fit into the rest of its class.
   */
  compact(maxCells: number, moved: (from: number, to: number) => void): number {
    let left = maxCells;
    while (left > 0) {
      this.#emptying ??= this.#chooseSparse();
      if (this.#emptying === undefined) break;
      left = this.#empty(this.#emptying, left, moved);
    }
    return maxCells - left;
  }

  /** The slab with the most unused bytes among those whose cells fit elsewhere. */
  #chooseSparse(): Emptying | undefined {
    let best: Slab | undefined;
    let bestFree = 0;
    for (const slab of this.#slabs) {
      if (slab === undefined) continue;
      const { cells, live } = this.#classes[slab.sizeClass]!;
      const freeCells = slab.cellLimit - slab.live;
      const freeBytes = freeCells * slab.cellUnits;
      if (freeBytes > bestFree && cells - live - freeCells >= slab.live) {
        best = slab;
        bestFree = freeBytes;
      }
    }
    if (best === undefined) return undefined;
    this.#removeFromPartial(best, this.#classes[best.sizeClass]!);
    best.partialIndex = EMPTYING;
    return { slab: best, nextCell: 0 };
  }

  /** Moves cells out of a slab until it is released, the others are full, or `left` cells are moved; returns how many are left to move. */
  #empty(emptying: Emptying, left: number, moved: (from: number, to: number) => void): number {
    const { slab } = emptying;
    const { partialSlabs } = this.#classes[slab.sizeClass]!;
    const isFree = new Uint8Array(slab.touched);
    const first = slab.number === 0 ? 1 : 0;
    for (let next = slab.freeHead; next !== 0; next = slab.words[(next - 1) * 2]!)
      isFree[(next - 1 - first) / slab.cellUnits] = 1;
    for (; emptying.nextCell < slab.touched && left > 0; emptying.nextCell++) {
      if (isFree[emptying.nextCell] === 1) continue;
      if (partialSlabs.length === 0) {
        // The others have filled up in the meantime: this slab is used again.
        this.#emptying = undefined;
        slab.partialIndex = partialSlabs.length;
        partialSlabs.push(slab);
        return left;
      }
      const unit = emptying.nextCell * slab.cellUnits + first;
      const from = ((slab.number << UNIT_BITS) | unit) >>> 0;
      const to = this.#allocateFromClass(slab.sizeClass);
      const words = slab.cellUnits * 2;
      this.getWords(to).set(slab.words.subarray(unit * 2, unit * 2 + words), cellWordIndex(to));
      moved(from, to);
      this.free(from);
      left--;
    }
    invariant(left === 0 || this.#emptying === undefined, 'a slab with cells in use is released');
    return left;
  }

  /** Frees everything. */
  clear(): void {
    this.#chunks.clear();
    this.#slabs = new Array<Slab | undefined>(this.#firstNumber);
    this.#freeSlabNumbers = [];
    this.#classes = new Array<SizeClass | undefined>(CLASS_UNITS.length).fill(undefined);
    this.#memoryBytes = 0;
    this.#freeBytes = 0;
    this.#emptying = undefined;
  }
}
