/**
 * Checks LMDB's data file before LMDB opens it. LMDB reads through a map of the file: a file of another kind, or one that was cut
 * short, would end the process instead of giving an error.
 *
 * Layout of the first two pages (LMDB data version 2, 64-bit, in the machine's byte order): 24 bytes of page header, then magic
 * (u32), version (u32), map address (u64), map size (u64), two tree records of 48 bytes (see `pages.ts`) of which the first
 * begins with the page size (u32, at 48), last page (u64, at 144), transaction (u64, at 152). Of these two meta pages, the one
 * with the newer transaction is current.
 */
import { LOST_DATA_REMEDY, QuoinError } from '../../base/errors.js';
import type { Disk, DiskFile } from '../../env/env.js';
import { findSystemError, isDiskFull } from '../../env/system-errors.js';
import type { DataFile, ReadableFile } from './pages.js';

const MAGIC = 0xbeefc0de;
const DATA_VERSION = 2;
const MAGIC_AT = 24;
/** Where most other programs have the magic: LMDB 0.9 has a shorter page header. */
const OTHER_MAGIC_AT = 16;
const VERSION_AT = 28;
const PAGE_SIZE_AT = 48;
const LAST_PAGE_AT = 144;
const TRANSACTION_AT = 152;
const META_BYTES = 160;
const MAX_PAGE_BYTES = 65536;
const PAGE_SIZES = [512, 1024, 2048, 4096, 8192, 16384, 32768, MAX_PAGE_BYTES];
/** A file without a meta page is recognized by one of its first pages. */
const SEARCHED_PAGES = 64;
/** Far more than any store needs, and more than any usual limit on the size of files. */
const FAR_BYTES = 2 ** 40;
/** Enough for the lock file and the first two transactions. */
const NEW_STORE_BYTES = 256 * 1024;

export function dataFilePath(directory: string): string {
  return `${directory}/data.mdb`;
}

/** The data file as one of its meta pages describes it. */
export interface MetaPage extends DataFile {
  /** The records of the free list and of the list of tables. */
  readonly trees: Buffer;
}

function isMetaPage(bytes: Buffer): boolean {
  return (
    bytes.length === META_BYTES &&
    bytes.readUInt32LE(MAGIC_AT) === MAGIC &&
    bytes.readUInt32LE(VERSION_AT) === DATA_VERSION
  );
}

/** Tells damage from another program's file, by the pages after an invalid first one. */
function explainFirstPage(file: ReadableFile, first: Buffer): QuoinError {
  const { path } = file;
  const hasMagic = [MAGIC_AT, OTHER_MAGIC_AT].some((at) => first.readUInt32LE(at) === MAGIC);
  const isDamaged = hasMagic
    ? PAGE_SIZES.some((pageBytes) => isMetaPage(file.readAt(pageBytes, META_BYTES)))
    : first.every((byte) => byte === 0) || hasLaterPages(file);
  if (isDamaged)
    return new QuoinError('CHECKPOINT_DAMAGED', `${path} is damaged: its first meta page is invalid`);
  if (hasMagic)
    return new QuoinError('FOREIGN_DIRECTORY', `${path} is a data file of another version of LMDB`);
  return new QuoinError('FOREIGN_DIRECTORY', `${path} is not a data file of LMDB`, {
    remedy: `If this is the node's own directory, the file has been overwritten: put it back. ${LOST_DATA_REMEDY}`,
  });
}

/** Returns whether a file whose first page is not a meta page has other pages of LMDB. Each begins with its own number. */
function hasLaterPages(file: ReadableFile): boolean {
  return PAGE_SIZES.some((pageBytes) => {
    for (let page = 1; page < SEARCHED_PAGES; page++) {
      const bytes = file.readAt(page * pageBytes, 8);
      if (bytes.length === 8 && bytes.readBigUInt64LE() === BigInt(page)) return true;
    }
    return false;
  });
}

/**
 * Returns the newest meta page, or undefined if the file is empty, in which case LMDB creates a new one. Throws unless the file
 * is an LMDB data file.
 */
export function readMetaPage(file: ReadableFile): MetaPage | undefined {
  const { path } = file;
  const sizeBytes = file.sizeBytes();
  if (sizeBytes === 0) return undefined;
  const first = file.readAt(0, META_BYTES);
  if (first.length < META_BYTES) throw truncatedError(path, sizeBytes);
  const pageBytes = first.readUInt32LE(PAGE_SIZE_AT);
  if (!isMetaPage(first)) throw explainFirstPage(file, first);
  if (!PAGE_SIZES.includes(pageBytes))
    throw new QuoinError('CHECKPOINT_DAMAGED', `${path} is damaged: its page size is ${pageBytes}`);
  if (sizeBytes < 2 * pageBytes) throw truncatedError(path, sizeBytes);
  const second = file.readAt(pageBytes, META_BYTES);
  if (second.readUInt32LE(MAGIC_AT) !== MAGIC)
    throw new QuoinError('CHECKPOINT_DAMAGED', `${path} is damaged: its second meta page is invalid`);
  const newest =
    second.readBigUInt64LE(TRANSACTION_AT) > first.readBigUInt64LE(TRANSACTION_AT) ? second : first;
  const pages = Number(newest.readBigUInt64LE(LAST_PAGE_AT)) + 1;
  const transaction = Number(newest.readBigUInt64LE(TRANSACTION_AT));
  return { file, pageBytes, pages, transaction, trees: newest.subarray(PAGE_SIZE_AT, LAST_PAGE_AT) };
}

/**
 * Returns the page size of a damaged file. The position of the second meta page proves it, while damage can turn the size in the first
 * one into another valid size.
 */
function findPageSize(file: DiskFile): number | undefined {
  const readField = (at: number): number => {
    const bytes = file.readAt(at, 4);
    return bytes.length < 4 ? 0 : bytes.readUInt32LE(0);
  };
  return (
    PAGE_SIZES.find(
      (size) => readField(size + MAGIC_AT) === MAGIC && readField(size + PAGE_SIZE_AT) === size,
    ) ?? PAGE_SIZES.find((size) => size === readField(PAGE_SIZE_AT))
  );
}

/** Returns the valid meta pages of a damaged file, newest first. */
export function listMetaPages(file: DiskFile): MetaPage[] {
  const sizeBytes = file.sizeBytes();
  const pageBytes = findPageSize(file);
  if (pageBytes === undefined) return [];
  const metaPages = [0, pageBytes].flatMap((at) => {
    const bytes = file.readAt(at, META_BYTES);
    if (bytes.length < META_BYTES || bytes.readUInt32LE(MAGIC_AT) !== MAGIC) return [];
    // A file that was cut short still has some of the pages.
    const pages = Math.min(
      Number(bytes.readBigUInt64LE(LAST_PAGE_AT)) + 1,
      Math.floor(sizeBytes / pageBytes),
    );
    const transaction = Number(bytes.readBigUInt64LE(TRANSACTION_AT));
    return [{ file, pageBytes, pages, transaction, trees: bytes.subarray(PAGE_SIZE_AT, LAST_PAGE_AT) }];
  });
  return metaPages.sort((left, right) => right.transaction - left.transaction);
}

export function truncatedError(path: string, sizeBytes: number): QuoinError {
  return new QuoinError('CHECKPOINT_DAMAGED', `${path} has been cut short: it holds ${sizeBytes} bytes`);
}

function writeProbe(disk: Disk, directory: string, position: number, sizeBytes: number): void {
  const path = `${directory}/probe`;
  const probe = disk.open(path, { create: true });
  try {
    probe.writeAt(position, Buffer.alloc(sizeBytes));
  } finally {
    probe.close();
    disk.remove(path);
  }
}

/** Throws DISK_FULL if LMDB has to create a file and lacks the space for it, in which case it would end the process. */
export function checkSpaceToOpen(disk: Disk, directory: string): void {
  if (!disk.exists(dataFilePath(directory)) || !disk.exists(`${directory}/lock.mdb`))
    writeProbe(disk, directory, 0, NEW_STORE_BYTES);
}

/**
 * True when the disk has no space for the writes of a commit. LMDB reports an incomplete write as an input or output error,
 * whatever the reason; so this writes a test file of the same length beside the data file.
 */
export function isOutOfSpace(disk: Disk, directory: string, furtherBytes = 0): boolean {
  try {
    const data = disk.open(dataFilePath(directory), { create: false });
    const sizeBytes = data.sizeBytes();
    data.close();
    // Everything but the last bytes is a hole, which takes no space.
    writeProbe(disk, directory, sizeBytes + furtherBytes, MAX_PAGE_BYTES);
    return false;
  } catch (error) {
    return isDiskFull(error);
  }
}

/**
 * Returns whether a commit failed with EFBIG although the system allows far larger files. That means LMDB has used a damaged page
 * number.
 */
export function isBadPageNumberError(cause: unknown, disk: Disk, directory: string): boolean {
  return findSystemError(cause)?.name === 'EFBIG' && !isOutOfSpace(disk, directory, FAR_BYTES);
}
