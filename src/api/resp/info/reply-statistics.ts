/**
 * The hits, misses and errors of INFO. They are derived from the replies to this node's clients, because the keys may be read on other nodes.
 * So a read of an absent field or an empty range is a miss here, where Redis counts a hit if the key exists.
 */
import {
  type ErrorReply,
  isArrayReply,
  MapReply,
  NullArray,
  PairsReply,
  QUEUED,
  type Reply,
  SetReply,
  SimpleString,
} from '../../../keyspace/reply.js';

import type { CommandEntry } from '../commands/command-entry.js';

/** Scripts can invent error codes. Redis has the same limit. */
const MAX_ERROR_CODES = 128;
const ERROR_CODE = /^[\w-]{1,32}(?= |$)/;

/** Commands that return the value of a key, besides the reads of the store. */
const OTHER_READS: ReadonlySet<string> = new Set(['getdel', 'getex', 'getset', 'quoin.entry', 'quoin.read']);

/** The integer reply for an absent key. */
const ABSENT_REPLIES: ReadonlyMap<string, number> = new Map([
  ...['ttl', 'pttl', 'expiretime', 'pexpiretime'].map((name) => [name, -2] as const),
  ...['strlen', 'hlen', 'llen', 'scard', 'zcard', 'xlen', 'hexists', 'sismember'].map(
    (name) => [name, 0] as const,
  ),
]);

function isMiss(name: string, reply: Reply): boolean {
  if (Buffer.isBuffer(reply)) return false;
  if (reply === null || reply instanceof NullArray) return true;
  if (isArrayReply(reply)) return reply.every((item) => item === null);
  if (reply instanceof MapReply) return reply.entries.length === 0;
  if (reply instanceof SetReply) return reply.members.length === 0;
  if (reply instanceof PairsReply) return reply.pairs.length === 0;
  return reply instanceof SimpleString ? reply.text === 'none' : reply === ABSENT_REPLIES.get(name);
}

export class ReplyStatistics {
  hits = 0;
  misses = 0;
  errorCount = 0;
  /** Error counts, keyed by the first word of the error. */
  readonly errors = new Map<string, number>();

  /** Counts a reply that is not an error. */
  countReply({ name, data }: CommandEntry, argumentCount: number, reply: Reply): void {
    const readsKeys = (data?.isWrite === false && data.scope === 'keys') || OTHER_READS.has(name);
    if (!readsKeys || reply === QUEUED) return;
    if (name === 'mget' && isArrayReply(reply)) {
      for (const value of reply) this.#count(1, value === null ? 0 : 1);
    } else if (name === 'exists' || name === 'touch') this.#count(argumentCount, Number(reply));
    else this.#count(1, isMiss(name, reply) ? 0 : 1);
  }

  #count(keys: number, found: number): void {
    this.hits += found;
    this.misses += keys - found;
  }

  countError({ text }: ErrorReply): void {
    this.errorCount++;
    const code = ERROR_CODE.exec(text)?.[0] ?? 'ERR';
    const count = this.errors.get(code) ?? 0;
    if (count > 0 || this.errors.size < MAX_ERROR_CODES) this.errors.set(code, count + 1);
  }
}
