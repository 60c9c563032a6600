/**
 * Which calls have replies that may be kept, and on which cells these depend.
 *
 * Invariant: such a reply follows from the records of its cells and their expiry alone, and not from the time or from chance.
 */

import { decodeIndexPage } from '../../base/encoding/index-page.js';
import { RepeatedName } from '../../base/encoding/repeated-name.js';
import { findRangePrefix } from '../../base/key-range.js';
import { toKeyCell, toPrefixCell } from '../../base/key-revisions.js';
import { hash32 } from '../../base/slots.js';
import {
  type IndexQuery,
  parseIndexQuery,
  toIndexedRowKey,
} from '../../commands/internal/quoin-read-index.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { type CallResult, type CommandName, READ_COLLECTION } from '../packet.js';

/** Each of these reads one collection, and every write of a collection writes the record under its key. */
const COLLECTION_READS: ReadonlySet<string> = new Set([
  ...['HEXISTS', 'HGET', 'HGETALL', 'HLEN', 'HMGET', 'LINDEX', 'LLEN', 'LPOS', 'LRANGE'],
  ...['SCARD', 'SISMEMBER', 'SMEMBERS', 'ZCARD', 'ZCOUNT', 'ZRANGE', 'ZRANK', 'ZREVRANK', 'ZSCORE'],
  'QUOIN.VERSION',
]);
const COMMAND_NAME = new RepeatedName();
const READ_INDEX = 'QUOIN.READ-INDEX';
/** A request with more bytes is not worth its id. */
export const MAX_KEPT_REQUEST_BYTES = 1024;
/** No byte has this code. */
const SEPARATOR = 0x100;

/** Returns whether this is a read other than `quoin.get` whose reply is kept for some arguments. */
export function mayBeKept(command: CommandName): boolean {
  return command === READ_COLLECTION || command === 'quoin.range' || command === 'exists';
}

/** Returns a hash of such a read that V8 keeps unboxed, or undefined if the request is too large. It makes no string, unlike an id. */
export function hashRead(command: CommandName, args: readonly Buffer[]): number | undefined {
  let hash = command.length;
  let sizeBytes = 0;
  for (const arg of args) {
    sizeBytes += arg.length + 1;
    if (sizeBytes > MAX_KEPT_REQUEST_BYTES) return undefined;
    hash = Math.imul(hash, 31) ^ hash32(arg, 0, arg.length);
  }
  return hash >>> 2;
}

export function toReadId(command: CommandName, args: readonly Buffer[]): string {
  return [command, ...args.map((arg) => arg.toString('latin1')), ''].join(String.fromCharCode(SEPARATOR));
}

/** Returns whether `toReadId` would return this id. */
export function hasReadId(id: string, command: CommandName, args: readonly Buffer[]): boolean {
  let at = command.length;
  if (!id.startsWith(command) || id.charCodeAt(at++) !== SEPARATOR) return false;
  for (const arg of args) {
    for (let index = 0; index < arg.length; index++) if (id.charCodeAt(at++) !== arg[index]) return false;
    if (id.charCodeAt(at++) !== SEPARATOR) return false;
  }
  return at === id.length;
}

export interface KeepableRead {
  /** The cells that the request names. There is at least one. */
  readonly cells: readonly number[];
  /** The reply to a read of an index also depends on the rows that it names. */
  readonly index?: IndexQuery;
}

/** Returns undefined if the reply is not kept, or if the node will reject the call. */
export function describeRead(command: CommandName, args: readonly Buffer[]): KeepableRead | undefined {
  if (command === 'exists') return { cells: args.map(toKeyCell) };
  if (command === 'quoin.range') {
    const [from, to] = [args[1]!, args[2]!];
    return { cells: [toPrefixCell(findRangePrefix({ from, to: to.length === 0 ? undefined : to }))] };
  }
  if (args.length < 2) return undefined;
  const name = COMMAND_NAME.decode(args[0]!);
  if (name !== READ_INDEX) return COLLECTION_READS.has(name) ? { cells: [toKeyCell(args[1]!)] } : undefined;
  const index = parseIndexQuery(args.slice(1));
  if (index instanceof ErrorReply) return undefined;
  const entries = index.range === undefined ? toKeyCell(index.key) : toPrefixCell(index.key);
  return { cells: [entries, toKeyCell(index.catalogKey)], index };
}

/** Returns undefined for a reply that must not be kept. */
export function listReplyCells(
  { cells, index }: KeepableRead,
  reply: CallResult,
): readonly number[] | undefined {
  if (index === undefined) return cells;
  // The node has no page while it builds the order of the keys, which raises no revision.
  if (reply === null) return undefined;
  const [page] = reply as readonly [Buffer];
  const rows = decodeIndexPage(page, 0).entries.map(({ entry }) =>
    toKeyCell(toIndexedRowKey(index.rowPrefix, entry.value)!),
  );
  return cells.concat(rows);
}
