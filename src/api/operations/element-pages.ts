/**
 * Reads a collection of any type page by page, with Redis's own commands. The dashboard's routes and the command line share it.
 *
 * Hashes, sets and streams continue at a cursor that concurrent writes do not disturb. Lists and sorted sets continue at an index, so a page
 * skips or repeats elements when others are removed or inserted before it.
 */

import type { PlainReply } from '../../base/encoding/plain-reply.js';
import { QuoinError } from '../../base/errors.js';
import { hash32 } from '../../base/slots.js';

export const COLLECTION_TYPES = ['hash', 'list', 'set', 'zset', 'stream'] as const;

export type PagedCollectionType = (typeof COLLECTION_TYPES)[number];

export type Pair = readonly [name: Buffer, value: Buffer];

export interface Element {
  /** The field of a hash, the member of a set or sorted set, the index in a list, or the id of a stream entry. */
  readonly name: Buffer;
  /** The value in a hash or list, or the score in a sorted set. */
  readonly value?: Buffer;
  /** The fields of a stream entry. */
  readonly fields?: readonly Pair[];
}

export interface ElementPage {
  readonly elements: readonly Element[];
  /** The last page has no cursor. */
  readonly cursor: string | undefined;
}

export interface PageRequest {
  readonly type: PagedCollectionType;
  readonly key: Buffer;
  /** The request for the first page has no cursor. */
  readonly cursor: string | undefined;
  readonly limit: number;
  /** Sorted sets and streams begin with their last element. The other types ignore it. */
  readonly isReverse?: boolean;
}

/** Runs a read-only command. `args` are the arguments after its name. */
export type ReadCommand = (name: string, args: readonly Buffer[]) => Promise<PlainReply>;

/** The command that counts the elements of each type. */
export const LENGTH_COMMANDS: Readonly<Record<PagedCollectionType, string>> = {
  hash: 'hlen',
  list: 'llen',
  set: 'scard',
  zset: 'zcard',
  stream: 'xlen',
};

/** The command that reads a page of each type. A stream in reverse needs XREVRANGE. */
export const PAGE_COMMANDS: Readonly<Record<PagedCollectionType, string>> = {
  hash: 'hscan',
  list: 'lrange',
  set: 'sscan',
  zset: 'zrange',
  stream: 'xrange',
};

export const isPagedCollectionType = (type: unknown): type is PagedCollectionType =>
  COLLECTION_TYPES.some((known) => known === type);

const unexpected = (): QuoinError =>
  new QuoinError('PROTOCOL_ERROR', 'a page of elements has an unexpected shape');

function toList(reply: PlainReply | undefined): readonly PlainReply[] {
  if (!Array.isArray(reply)) throw unexpected();
  return reply as readonly PlainReply[];
}

function toBytes(reply: PlainReply | undefined): Buffer {
  if (!Buffer.isBuffer(reply)) throw unexpected();
  return reply;
}

function toPairs(reply: PlainReply | undefined): Pair[] {
  const items = toList(reply);
  return Array.from({ length: items.length / 2 }, (_, index) => [
    toBytes(items[2 * index]),
    toBytes(items[2 * index + 1]),
  ]);
}

const toElements = (reply: PlainReply | undefined): Element[] =>
  toPairs(reply).map(([name, value]) => ({ name, value }));

function parseIndex(cursor = '0'): number {
  if (!/^\d{1,15}$/.test(cursor))
    throw new QuoinError('WRONG_ARGUMENTS', 'cursor must come from a previous page');
  return Number(cursor);
}

/**
 * Trims a page to the limit, because a scan returns an inline collection whole. The scan cursor is the hash of the next member,
 * so a page can end before any member.
 */
function trimScanPage(page: ElementPage, limit: number): ElementPage {
  if (page.elements.length <= limit) return page;
  const hashes = page.elements.map(({ name }) => hash32(name)).sort((left, right) => left - right);
  const next = hashes.find((hash) => hash > hashes[limit - 1]!);
  if (next === undefined) return page;
  return { elements: page.elements.filter(({ name }) => hash32(name) < next), cursor: String(next) };
}

/** A page may be short. Rejects with WRONG_TYPE when the key holds another type; a missing key has one empty page. */
export async function readElementPage(run: ReadCommand, request: PageRequest): Promise<ElementPage> {
  const { type, key, cursor, limit, isReverse = false } = request;
  const name = type === 'stream' && isReverse ? 'XREVRANGE' : PAGE_COMMANDS[type].toUpperCase();
  const read = (...args: readonly (string | number)[]): Promise<PlainReply> =>
    run(name, [key, ...args.map((arg) => Buffer.from(String(arg)))]);

  if (type === 'hash' || type === 'set') {
    const [next, found] = toList(await read(parseIndex(cursor), 'COUNT', limit));
    const elements =
      type === 'hash' ? toElements(found) : toList(found).map((member) => ({ name: toBytes(member) }));
    return trimScanPage(
      { elements, cursor: String(next) === '0' ? undefined : toBytes(next).toString() },
      limit,
    );
  }
  if (type === 'stream') {
    const [start, end] = isReverse ? ['+', '-'] : ['-', '+'];
    const elements = toList(await read(cursor === undefined ? start : `(${cursor}`, end, 'COUNT', limit))
      .map(toList)
      .map(([id, fields]) => ({ name: toBytes(id), fields: toPairs(fields) }));
    return { elements, cursor: elements.length < limit ? undefined : elements.at(-1)?.name.toString() };
  }
  const first = parseIndex(cursor);
  const last = first + limit - 1;
  const elements =
    type === 'zset'
      ? toElements(await read(first, last, ...(isReverse ? ['REV'] : []), 'WITHSCORES'))
      : toList(await read(first, last)).map((value, offset) => ({
          name: Buffer.from(String(first + offset)),
          value: toBytes(value),
        }));
  return { elements, cursor: elements.length < limit ? undefined : String(last + 1) };
}
