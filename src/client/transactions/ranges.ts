/**
 * Reads a range inside a transaction, merged with the transaction's own writes.
 *
 * Invariant: before an entry is yielded, the commit checks the range up to it: the version of each stored key, and their number.
 * If all those keys are unchanged and there are no more, the range is unchanged, even if its pages were read at different times.
 */
import { restOfRange, toKeyRange } from '../../base/key-range.js';
import { toEntriesRequest } from '../bucket/arguments.js';
import type { KeyedEntry } from '../bucket/bucket.js';
import type { TransactionBuffer } from './buffer.js';
import type { TransactionKeyedEntry, TransactionRangeOptions } from './types.js';

/** Yields the keys of both ordered sources once, each with its stored entry if it has one. */
async function* mergeKeys(
  stored: AsyncIterable<KeyedEntry>,
  written: Buffer[],
  isReverse: boolean,
): AsyncIterable<[Buffer, KeyedEntry?]> {
  const compare = (one: Buffer, other: Buffer): number =>
    isReverse ? other.compare(one) : one.compare(other);
  written.sort(compare);
  let next = 0;
  for await (const entry of stored) {
    while (next < written.length && compare(written[next]!, entry.keyBytes) < 0) yield [written[next++]!];
    if (written[next]?.equals(entry.keyBytes) === true) next++;
    yield [Buffer.from(entry.keyBytes), entry];
  }
  for (const key of written.slice(next)) yield [key];
}

/**
 * `limit` only sizes the pages. The caller ends the loop, because it may skip entries. A caller that has its own way to list the
 * stored keys of the range passes `listing`.
 */
export async function* readTransactionRange(
  buffer: TransactionBuffer,
  options: TransactionRangeOptions,
  listing?: AsyncIterable<KeyedEntry>,
): AsyncIterable<TransactionKeyedEntry> {
  const { from, to, prefix, isReverse, limit, pageSize } = toEntriesRequest(options);
  const whole = toKeyRange({ from, to, prefix });
  const check = buffer.addRange(whole);
  const written = await buffer.listWrittenKeys(whole);
  const stored =
    listing ??
    buffer.source.entries({
      from,
      to,
      prefix,
      reverse: isReverse,
      pageSize: Math.min(limit, pageSize),
      signal: buffer.signal,
    });
  let count = 0;
  for await (const [keyBytes, listed] of mergeKeys(buffer.trackLoop(stored), written, isReverse)) {
    const reading = buffer.readListed(keyBytes, listed);
    if (listed !== undefined) count++;
    check.range = { ...restOfRange(whole, keyBytes, !isReverse), count };
    const entry = await reading;
    if (entry !== undefined)
      yield { key: keyBytes.toString('utf8'), keyBytes: Buffer.from(keyBytes), ...entry };
  }
  buffer.checkOpen(whole.from);
  check.range = { ...whole, count };
}
