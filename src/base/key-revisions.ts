/**
 * Shared memory in which a node says when each key has last changed. The application's thread tells from it whether an earlier reply,
 * or the data file, is still current (`docs/internals/local-reads.md`). Keys share cells by their hash, and a collision costs a call.
 *
 * Invariants:
 * - only the node's thread writes revisions, and it does so before it makes the change;
 * - within an epoch, the revision of a cell never falls;
 * - whatever changes replies and is not a write of a key ends the epoch. So a reader checks the epoch last.
 */
import { LIMITS } from './limits.js';

const [NOW, EPOCH, CLEARED, DURABLE, COMMITS] = [0, 1, 2, 3, 4];
/** The application's thread writes these words, so they are on other cache lines. */
const [KEPT_BYTES, FIRST_COUNTER] = [32, 33];
/** Each bucket with local reads has a counter of them. */
export const READ_COUNTERS: number = LIMITS.maxBuckets;
const FIRST_PREFIX = FIRST_COUNTER + READ_COUNTERS;
const PREFIX_CELLS = 2 ** 16;
const FIRST_KEY = FIRST_PREFIX + PREFIX_CELLS;
const KEY_CELLS = 2 ** 20;
/** V8 keeps integers up to this unboxed in every build. */
const LAST_REVISION = 2 ** 30 - 1;
const [COLON, HASH_SIGN] = [0x3a, 0x23];
const SEED = 0x811c9dc5 | 0;

const addByte = (hash: number, byte: number): number => Math.imul(hash ^ byte, 0x01000193);
const mixBits = (hash: number): number => Math.imul(hash ^ (hash >>> 15), 0x85ebca6b) >>> 12;
const hashToPrefixCell = (hash: number): number => FIRST_PREFIX + (mixBits(hash) & (PREFIX_CELLS - 1));
const hashToKeyCell = (hash: number): number => FIRST_KEY + mixBits(hash);

export function toKeyCell(key: Uint8Array): number {
  let hash = SEED;
  for (let at = 0; at < key.length; at++) hash = addByte(hash, key[at]!);
  return hashToKeyCell(hash);
}

/**
 * Returns a cell that each write of a key with this prefix raises. It is that of the prefix's longest part that ends with `:` or `#`,
 * or else the counter itself.
 */
export function toPrefixCell(prefix: Uint8Array): number {
  let [hash, cell] = [SEED, NOW];
  for (const byte of prefix) {
    hash = addByte(hash, byte);
    if (byte === COLON || byte === HASH_SIGN) cell = hashToPrefixCell(hash);
  }
  return cell;
}

export function createRevisionMemory(): SharedArrayBuffer {
  return new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT * (FIRST_KEY + KEY_CELLS));
}

/** The node's side. */
export class RevisionWriter {
  /** Called whenever an epoch has ended. */
  onEpochEnd: (() => void) | undefined;
  readonly #words: Int32Array;
  readonly #lastRevision: number;
  #now = 0;
  #wraps = 0;

  /** The counter starts again after `lastRevision`. */
  constructor(memory: SharedArrayBuffer, lastRevision = LAST_REVISION) {
    this.#words = new Int32Array(memory);
    this.#lastRevision = lastRevision;
  }

  /** The memory of the replies that the application's thread keeps. */
  get keptBytes(): number {
    return Atomics.load(this.#words, KEPT_BYTES);
  }

  /** Returns the reads that the application's thread has counted since the last call. */
  takeReads(counter: number): number {
    return Atomics.exchange(this.#words, FIRST_COUNTER + counter, 0);
  }

  noteKey(key: Uint8Array): void {
    const words = this.#words;
    const revision = this.#takeRevision();
    let hash = SEED;
    for (let at = 0; at < key.length; at++) {
      const byte = key[at]!;
      hash = addByte(hash, byte);
      if (byte === COLON || byte === HASH_SIGN) words[hashToPrefixCell(hash)] = revision;
    }
    words[hashToKeyCell(hash)] = revision;
    // This store publishes the plain ones.
    Atomics.store(words, NOW, revision);
  }

  /** Called when records change whose keys are not known. The data file is outdated until the next checkpoint. */
  noteAllKeys(): void {
    const revision = this.#takeRevision();
    Atomics.store(this.#words, CLEARED, revision);
    Atomics.store(this.#words, NOW, revision);
    this.endEpoch();
  }

  /** Ends all leases, and with them all kept replies. */
  endEpoch(): void {
    Atomics.add(this.#words, EPOCH, 1);
    this.onEpochEnd?.();
  }

  /** Called when a checkpoint freezes the state. The returned function is for when the data file has all of it. */
  beginCheckpoint(): () => void {
    const [revision, wraps] = [this.#now, this.#wraps];
    return () => {
      if (wraps === this.#wraps) Atomics.store(this.#words, DURABLE, revision);
    };
  }

  /** Called before a transaction of the data file begins, and again after it has ended. */
  noteCommit(): void {
    Atomics.add(this.#words, COMMITS, 1);
  }

  #takeRevision(): number {
    if (this.#now >= this.#lastRevision) this.#wrap();
    return ++this.#now;
  }

  /** The first new epoch stops readers before any revision falls. The second is for those that have read the counter meanwhile. */
  #wrap(): void {
    const words = this.#words;
    this.endEpoch();
    this.#wraps++;
    this.#now = 1;
    words.fill(0, FIRST_PREFIX);
    Atomics.store(words, DURABLE, 0);
    Atomics.store(words, CLEARED, 1);
    Atomics.store(words, NOW, 1);
    this.endEpoch();
  }
}

/** The application's side. */
export class RevisionReader {
  readonly #words: Int32Array;

  constructor(memory: SharedArrayBuffer) {
    this.#words = new Int32Array(memory);
  }

  get epoch(): number {
    return Atomics.load(this.#words, EPOCH);
  }

  /** The revision of the latest change. */
  get now(): number {
    return Atomics.load(this.#words, NOW);
  }

  /** The data file has all changes up to this revision. */
  get durable(): number {
    return Atomics.load(this.#words, DURABLE);
  }

  /** This grows by two with each transaction of the data file, and is odd while one is in flight. It wraps like a 32-bit integer. */
  get commits(): number {
    return Atomics.load(this.#words, COMMITS);
  }

  getRevision(cell: number): number {
    return Atomics.load(this.#words, cell);
  }

  isUnchanged(cell: number, revision: number): boolean {
    return Atomics.load(this.#words, cell) <= revision;
  }

  /** Returns whether the checkpoint with the revision `durable` has the current records of this cell. */
  isInFile(cell: number, durable: number): boolean {
    return this.isUnchanged(cell, durable) && this.isUnchanged(CLEARED, durable);
  }

  countRead(counter: number): void {
    Atomics.add(this.#words, FIRST_COUNTER + counter, 1);
  }

  reportKeptBytes(sizeBytes: number): void {
    Atomics.store(this.#words, KEPT_BYTES, sizeBytes);
  }
}
