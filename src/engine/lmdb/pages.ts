/**
 * The structure of pages in LMDB's data file, which LMDB itself does not check.
 *
 * Layout (LMDB data version 2, 64-bit, little-endian), in bytes:
 * - page: number (u64), transaction that wrote it (u64), padding (u16), flags (u16, at 18), end of the list of nodes (u16, at
 *   20), start of the nodes (u16, at 22); then, from 24 on, the positions of the nodes (u16 each). All these positions count from
 *   24;
 * - node: three u16 and the key's length (u16), then the key. In a branch the three are the number of the page below, in a leaf
 *   the data's length (two) and flags (one), and the data follows the key. Data too large for a page is on pages of its own: the
 *   node then has the first page's number, a transaction and the number of pages (u64 each);
 * - tree: depth (u16, at 6), numbers of branch, leaf and overflow pages (u64 each, from 8 on), number of entries (u64, at 32),
 *   root (u64, at 40), in a record of 48 bytes.
 *
 * The nodes of a page lie without a gap up to its end, each of an even size, and their keys ascend.
 */
import type { DiskFile } from '../../env/env.js';

const HEADER_BYTES = 24;
const TRANSACTION_AT = 8;
const FLAGS_AT = 18;
const LOWER_AT = 20;
const UPPER_AT = 22;
const BRANCH = 0x01;
const LEAF = 0x02;
/** Flags for the layout of a page, and for pages that are not written yet; other flags may be left over from LMDB's work. */
const LAYOUT = 0xcfef;

const NODE_BYTES = 8;
const KEY_LENGTH_AT = 6;
const NODE_FLAGS_AT = 4;
/** The data is on overflow pages. */
const OVERFLOW = 0x01;
const OVERFLOW_REFERENCE_BYTES = 24;
const OVERFLOW_PAGES_AT = 16;
/** The data is the record of a tree. */
const TREE = 0x02;

export const TREE_BYTES = 48;
const TREE_FLAGS_AT = 4;
/** Keys are numbers of the machine's byte order, as in the free list. */
const NUMBERS = 0x08;
const DEPTH_AT = 6;
const BRANCH_PAGES_AT = 8;
const LEAF_PAGES_AT = 16;
const TREE_OVERFLOW_PAGES_AT = 24;
const ENTRIES_AT = 32;
const ROOT_AT = 40;
const NO_ROOT = 2n ** 64n - 1n;

export const LIST_OF_TABLES = 'the list of tables';

export interface Tree {
  /** The name for messages. */
  readonly name: string;
  readonly depth: number;
  readonly entries: number;
  readonly root: number;
  /** The number of pages of all kinds. */
  readonly pages: number;
  readonly leafPages: number;
  /** False: the keys are numbers. */
  readonly hasBytes: boolean;
}

export type ReadableFile = Pick<DiskFile, 'path' | 'sizeBytes' | 'readAt' | 'readInBackground' | 'close'>;

export interface DataFile {
  readonly file: ReadableFile;
  readonly pageBytes: number;
  /** All pages in use are below this number. */
  readonly pages: number;
  /** The last committed transaction. LMDB mistakes a page of a later transaction for its own dirty copy, and changes it in place. */
  readonly transaction: number;
}

/** Describes the damage of a page, without the file's name. */
export class PageDamageError extends Error {}

export function treeAt(name: string, bytes: Buffer, at: number): Tree | undefined {
  const root = bytes.readBigUInt64LE(at + ROOT_AT);
  const count = (offset: number): number => Number(bytes.readBigUInt64LE(at + offset));
  return root === NO_ROOT
    ? undefined
    : {
        name,
        depth: readU16(bytes, at + DEPTH_AT),
        entries: count(ENTRIES_AT),
        pages: count(BRANCH_PAGES_AT) + count(LEAF_PAGES_AT) + count(TREE_OVERFLOW_PAGES_AT),
        leafPages: count(LEAF_PAGES_AT),
        root: Number(root),
        hasBytes: (readU16(bytes, at + TREE_FLAGS_AT) & NUMBERS) === 0,
      };
}

/** A branch or leaf that has passed `checkPage`. */
export class TreePage {
  readonly bytes: Buffer;
  readonly nodeCount: number;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
    this.nodeCount = readU16(bytes, LOWER_AT) / 2;
  }

  /** The number of nodes that would fit, at the average size of the existing ones. */
  get capacity(): number {
    const usableBytes = this.bytes.length - HEADER_BYTES;
    const unusedBytes = readU16(this.bytes, UPPER_AT) - readU16(this.bytes, LOWER_AT);
    return Math.floor((this.nodeCount * usableBytes) / (usableBytes - unusedBytes));
  }

  #node(index: number): number {
    return HEADER_BYTES + readU16(this.bytes, HEADER_BYTES + 2 * index);
  }

  /** Returns the number of the page below an entry of a branch page. */
  child(index: number): number {
    return this.bytes.readUIntLE(this.#node(index), 6);
  }

  key(index: number): Buffer {
    const node = this.#node(index);
    const keyAt = node + NODE_BYTES;
    return this.bytes.subarray(keyAt, keyAt + readU16(this.bytes, node + KEY_LENGTH_AT));
  }

  /** For a branch page: returns the index of the child that covers `key`. The first node's key counts as the lowest possible. */
  findChildIndex(key: Buffer): number {
    let low = 0;
    let high = this.nodeCount;
    while (high - low > 1) {
      const middle = (low + high) >>> 1;
      if (this.#isAfter(middle, key)) high = middle;
      else low = middle;
    }
    return low;
  }

  hasKeyAt(index: number, key: Buffer): boolean {
    return this.#compareKey(index, key) === 0;
  }

  /** Returns whether `findChildIndex` would return this index. */
  covers(index: number, key: Buffer): boolean {
    if (index + 1 < this.nodeCount && !this.#isAfter(index + 1, key)) return false;
    return index === 0 || !this.#isAfter(index, key);
  }

  #isAfter(index: number, key: Buffer): boolean {
    return this.#compareKey(index, key) > 0;
  }

  #compareKey(index: number, key: Buffer): number {
    const { bytes } = this;
    const node = this.#node(index);
    const keyAt = node + NODE_BYTES;
    return compareRanges(bytes, keyAt, keyAt + readU16(bytes, node + KEY_LENGTH_AT), key, 0, key.length);
  }

  /** For a leaf: the data of a node. Data on pages of its own is read from the file. */
  data(index: number, from: DataFile): Buffer {
    const position = this.locateOverflow(index, from);
    if (position !== undefined) return from.file.readAt(position, this.dataBytes(index));
    const dataAt = this.#dataAt(this.#node(index));
    return this.bytes.subarray(dataAt, dataAt + this.dataBytes(index));
  }

  dataBytes(index: number): number {
    return this.bytes.readUInt32LE(this.#node(index));
  }

  /** For a leaf: the position in the file of a node's data, if that is on pages of its own. */
  locateOverflow(index: number, { pageBytes }: DataFile): number | undefined {
    const node = this.#node(index);
    if ((readU16(this.bytes, node + NODE_FLAGS_AT) & OVERFLOW) === 0) return undefined;
    return Number(this.bytes.readBigUInt64LE(this.#dataAt(node))) * pageBytes + HEADER_BYTES;
  }

  #dataAt(node: number): number {
    return node + NODE_BYTES + readU16(this.bytes, node + KEY_LENGTH_AT);
  }

  /** For a leaf: the tree of that name whose record is in a node; undefined when the node holds something else, or an empty tree. */
  readTree(index: number, name: string): Tree | undefined {
    const node = this.#node(index);
    if ((readU16(this.bytes, node + NODE_FLAGS_AT) & TREE) === 0) return undefined;
    const dataAt = node + NODE_BYTES + this.key(index).length;
    if (dataAt + TREE_BYTES > this.bytes.length)
      throw new PageDamageError(`the record of ${name} is cut short`);
    return treeAt(name, this.bytes, dataAt);
  }
}

export function readPage({ file, pageBytes }: DataFile, number: number): Buffer {
  return file.readAt(number * pageBytes, pageBytes);
}

/** Throws `PageDamageError` unless the page is a leaf or a branch with that number, and all its nodes are intact. */
export function checkPage(from: DataFile, tree: Tree, number: number, page: Buffer, isLeaf: boolean): void {
  const nodeFlags = tree.name === LIST_OF_TABLES ? TREE : OVERFLOW;
  if (!isIntact(from, number, page, isLeaf, tree.hasBytes, nodeFlags))
    throw new PageDamageError(`page ${number} of ${tree.name} is damaged`);
}

export function isHeaderIntact(
  { transaction }: DataFile,
  number: number,
  header: Buffer,
  isLeaf: boolean,
): boolean {
  return (
    readU64(header, 0) === number &&
    readU64(header, TRANSACTION_AT) <= transaction &&
    (readU16(header, FLAGS_AT) & LAYOUT) === (isLeaf ? LEAF : BRANCH)
  );
}

/** V8 does not inline the method of `Buffer` here, and the check of a leaf needs hundreds of calls. */
function readU16(bytes: Buffer, at: number): number {
  if (at + 2 > bytes.length) throw new RangeError(`position ${at} is outside the page`);
  return bytes[at]! | (bytes[at + 1]! << 8);
}

/** Reads a u64. Returns infinity, which exceeds any number in use, if the two highest bytes are not zero. */
function readU64(bytes: Buffer, at: number): number {
  return readU16(bytes, at + 6) === 0 ? bytes.readUIntLE(at, 6) : Number.POSITIVE_INFINITY;
}

function isIntact(
  from: DataFile,
  number: number,
  page: Buffer,
  isLeaf: boolean,
  isOrdered: boolean,
  nodeFlags: number,
): boolean {
  const { pageBytes, pages } = from;
  if (page.length < pageBytes || !isHeaderIntact(from, number, page, isLeaf)) return false;
  const lower = readU16(page, LOWER_AT);
  const upper = readU16(page, UPPER_AT);
  if (lower === 0 || lower % 2 !== 0 || lower > upper) return false;
  let nodesBytes = 0;
  let lastKeyAt = 0;
  let lastKeyEnd = 0;
  for (let at = HEADER_BYTES; at < HEADER_BYTES + lower; at += 2) {
    const node = HEADER_BYTES + readU16(page, at);
    if (node < HEADER_BYTES + upper || node + NODE_BYTES > pageBytes) return false;
    const keyAt = node + NODE_BYTES;
    const dataAt = keyAt + readU16(page, node + KEY_LENGTH_AT);
    if (dataAt > pageBytes) return false;
    // The first key of a branch counts as the lowest, whatever it is.
    const isCompared = isOrdered && lastKeyAt > 0 && (isLeaf || at > HEADER_BYTES + 2);
    if (isCompared && compareRanges(page, lastKeyAt, lastKeyEnd, page, keyAt, dataAt) >= 0) return false;
    lastKeyAt = keyAt;
    lastKeyEnd = dataAt;
    if (!isLeaf) {
      nodesBytes += roundUpToEven(dataAt - node);
      continue;
    }
    const dataBytes = readU16(page, node) + readU16(page, node + 2) * 0x10000;
    const flags = readU16(page, node + NODE_FLAGS_AT);
    // LMDB would misinterpret the data.
    if ((flags & ~nodeFlags) !== 0) return false;
    if ((flags & OVERFLOW) === 0) {
      if (dataAt + dataBytes > pageBytes) return false;
      nodesBytes += roundUpToEven(dataAt + dataBytes - node);
      continue;
    }
    if (dataAt + OVERFLOW_REFERENCE_BYTES > pageBytes) return false;
    nodesBytes += roundUpToEven(dataAt + OVERFLOW_REFERENCE_BYTES - node);
    const first = Number(page.readBigUInt64LE(dataAt));
    const count = Number(page.readBigUInt64LE(dataAt + OVERFLOW_PAGES_AT));
    if (first < 2 || first + count > pages || HEADER_BYTES + dataBytes > count * pageBytes) return false;
  }
  return HEADER_BYTES + upper + nodesBytes === pageBytes;
}

/** Compares two keys in place. Keys begin with hashes, so the loop ends after a few bytes and is faster than a native call. */
function compareRanges(
  one: Buffer,
  at: number,
  end: number,
  other: Buffer,
  otherAt: number,
  otherEnd: number,
): number {
  for (; at < end && otherAt < otherEnd; at++, otherAt++)
    if (one[at] !== other[otherAt]) return one[at]! - other[otherAt]!;
  return end - at - (otherEnd - otherAt);
}

function roundUpToEven(bytes: number): number {
  return bytes + (bytes & 1);
}
