/** The `tx` of a transaction's callback: validates arguments and converts values for a `TransactionBuffer`. */
import { QuoinError } from '../../base/errors.js';
import { checkBucketOptions, checkIncrement, parseTtl } from '../bucket/arguments.js';
import { type Bytes, copyToBuffer } from '../bucket/bucket.js';
import { BYTES_CODEC } from '../collections/codecs.js';
import { toCheckedArray } from '../collections/command-arguments.js';
import { JsonFormat } from '../json/json-format.js';
import { distinguishFromSummary } from '../json/summaries.js';
import type { TransactionBuffer } from './buffer.js';
import {
  type BufferedCollection,
  bufferHash,
  bufferList,
  bufferSet,
  bufferSortedSet,
  bufferStream,
} from './collections.js';
import type { JsonTransaction, Transaction, TransactionEntry, TransactionSetOptions } from './types.js';

interface ValueFormat<Input, Output> {
  encode(key: Bytes, value: Input): Buffer | Promise<Buffer>;
  decode(key: Bytes, bytes: Buffer): Output | Promise<Output>;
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
  };
}

function parseSetOptions(options: TransactionSetOptions | undefined): number | 'keep' | undefined {
  checkBucketOptions('tx.set', options);
  const keepTtl = options?.keepTtl ?? false;
  if (keepTtl === false) return parseTtl(options);
  if (keepTtl === true && options?.ttlMs === undefined) return 'keep';
  throw new QuoinError('WRONG_ARGUMENTS', 'keepTtl must be true or false, and excludes ttlMs');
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
  const toCollection = (key: Bytes): BufferedCollection => {
    const own = copyToBuffer(key);
    return { key: own, write: (name, args) => buffer.addCommand(own, name, args) };
  };
  return {
    get,
    getEntry,
    getText: async (key) => (await buffer.read(key))?.value.toString('utf8'),
    getMany: async (keys) => await Promise.all(toCheckedArray(keys).map(get)),
    has: async (key) => (await buffer.read(key)) !== undefined,
    set: (key, value, options) => {
      const ttlMs = parseSetOptions(options);
      buffer.set(key, format.encode(key, value), ttlMs);
    },
    delete: (key) => buffer.delete(key),
    increment: (key, by = 1, options = {}) => {
      checkBucketOptions('tx.increment', options);
      return buffer.increment(key, checkIncrement(by), parseTtl(options));
    },
    json: (schema, options) => createHandle(buffer, toValueFormat(new JsonFormat(schema, options))),
    hash: (key) => bufferHash(toCollection(key), BYTES_CODEC),
    list: (key) => bufferList(toCollection(key), BYTES_CODEC),
    setOf: (key) => bufferSet(toCollection(key)),
    sortedSet: (key) => bufferSortedSet(toCollection(key)),
    stream: (key) => bufferStream(toCollection(key), BYTES_CODEC),
  };
}

export function createTransactionHandle(buffer: TransactionBuffer): Transaction {
  return createHandle(buffer, BYTES);
}
