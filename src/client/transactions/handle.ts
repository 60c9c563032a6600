/** The `tx` of a transaction's callback: validates arguments and converts values for a `TransactionBuffer`. */
import {
  checkBucketOptions,
  checkIncrement,
  checkLimit,
  checkTtl,
  parseKeptTtl,
  parseTtl,
} from '../bucket/arguments.js';
import { type Bytes, copyToBuffer } from '../bucket/bucket.js';
import { isDerivedRecord } from '../bucket/derived-keys.js';
import { namesExpiry } from '../bucket/expiry.js';
import { TEXT_CODEC } from '../collections/codecs.js';
import { toCheckedArray } from '../collections/command-arguments.js';
import { decodePages } from '../json/invalid-values.js';
import { createJsonFormat, type JsonFormat } from '../json/json-format.js';
import type { JsonOptions } from '../json/options.js';
import { distinguishFromSummary } from '../json/summaries.js';
import type { TransactionBuffer } from './buffer.js';
import {
  type BufferedCollection,
  bufferHash,
  bufferList,
  bufferSet,
  bufferSortedSet,
  bufferStream,
  openBufferedCollection,
} from './collections.js';
import { readTransactionRange } from './ranges.js';
import { joinStructure, TRANSACTION_BUFFER } from './structures.js';
import type {
  JsonTransaction,
  Transaction,
  TransactionEntry,
  TransactionKeyedEntry,
  TransactionRangeOptions,
} from './types.js';

interface ValueFormat<Input, Output> {
  encode(key: Bytes, value: Input): Buffer | Promise<Buffer>;
  decode(key: Bytes, bytes: Buffer): Output | Promise<Output>;
  /** Returns whether a loop leaves the entry out. */
  skips?(key: string, bytes: Buffer): boolean;
  readonly onInvalid?: JsonOptions['onInvalid'];
}

const BYTES: ValueFormat<Bytes, Buffer> = {
  encode: (_, value) => copyToBuffer(value),
  decode: (_, bytes) => Buffer.from(bytes),
};

function toValueFormat<Input, Output>(json: JsonFormat<Input, Output>): ValueFormat<Input, Output> {
  const toBytes = (text: string): Buffer => Buffer.from(distinguishFromSummary(text));
  return {
    encode: (key, value) => {
      const text = json.encode(key, value);
      return typeof text === 'string' ? toBytes(text) : text.then(toBytes);
    },
    decode: (key, bytes) => json.decode(key, bytes),
    skips: isDerivedRecord,
    onInvalid: json.onInvalid,
  };
}

function createHandle<Input, Output>(
  buffer: TransactionBuffer,
  format: ValueFormat<Input, Output>,
): JsonTransaction<Input, Output> {
  const getEntry = async (key: Bytes): Promise<TransactionEntry<Output> | undefined> => {
    const entry = await buffer.read(key);
    return entry && { ...entry, value: await format.decode(key, entry.value) };
  };
  const get = async (key: Bytes): Promise<Output | undefined> => (await getEntry(key))?.value;
  const toCollection = (key: Bytes): BufferedCollection => openBufferedCollection(buffer, copyToBuffer(key));
  async function* listValues(options: TransactionRangeOptions): AsyncIterable<[TransactionKeyedEntry]> {
    for await (const entry of readTransactionRange(buffer, options))
      if (format.skips?.(entry.key, entry.value) !== true) yield [entry];
  }
  return {
    get,
    getEntry,
    getText: async (key) => (await buffer.read(key))?.value.toString('utf8'),
    getMany: async (keys) => await Promise.all(toCheckedArray(keys).map(get)),
    has: async (key) => await buffer.has(key),
    entries: (options = {}) =>
      decodePages(() => {
        checkBucketOptions('tx.entries', options);
        return {
          pages: listValues(options),
          decode: async (entry) => ({ ...entry, value: await format.decode(entry.keyBytes, entry.value) }),
          onInvalid: format.onInvalid,
          signal: buffer.signal,
          limit: checkLimit(options.limit),
        };
      }),
    touch: (key, ttlMs) => buffer.touch(key, checkTtl(ttlMs)),
    set: (key, value, options) => {
      checkBucketOptions('tx.set', options);
      const ttlMs = parseKeptTtl(options);
      buffer.set(key, format.encode(key, value), ttlMs, !namesExpiry(options));
    },
    delete: (key) => buffer.delete(key),
    increment: (key, by = 1, options = {}) => {
      checkBucketOptions('tx.increment', options);
      return buffer.increment(key, checkIncrement(by), parseTtl(options));
    },
    json: (schema, options) => createHandle(buffer, toValueFormat(createJsonFormat(schema, options))),
    table: (table) => joinStructure('table', table, buffer),
    queue: (queue) => joinStructure('queue', queue, buffer),
    hash: (key) => bufferHash(toCollection(key), TEXT_CODEC),
    list: (key) => bufferList(toCollection(key), TEXT_CODEC),
    setOf: (key) => bufferSet(toCollection(key), TEXT_CODEC),
    sortedSet: (key) => bufferSortedSet(toCollection(key), TEXT_CODEC),
    stream: (key) => bufferStream(toCollection(key), TEXT_CODEC),
  };
}

export function createTransactionHandle(buffer: TransactionBuffer): Transaction {
  // The property is not enumerable, so that logging `tx` does not print the client with its login.
  return Object.defineProperty(createHandle(buffer, BYTES), TRANSACTION_BUFFER, { value: buffer });
}
