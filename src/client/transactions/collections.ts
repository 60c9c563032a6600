/** Collections inside a transaction. A read uses the bucket's own handle, and a write buffers the command that it would send. */
import { invariant, QuoinError } from '../../base/errors.js';
import { checkIncrement } from '../bucket/arguments.js';
import { copyToBuffer } from '../bucket/bucket.js';
import { BYTES_CODEC, JsonCodec, type PlainCodec, type ValueCodec } from '../collections/codecs.js';
import { CollectionKey, type CommandArg } from '../collections/collection-key.js';
import {
  checkCollectionOptions,
  toCheckedArray,
  toFloatArg,
  toIntegerArg,
  toSliceArgs,
  toStreamIdArg,
} from '../collections/command-arguments.js';
import { toFieldArgs } from '../collections/fields.js';
import { BucketHash } from '../collections/hash.js';
import { BucketList } from '../collections/list.js';
import { BucketSet } from '../collections/set.js';
import { BucketSortedSet, toMemberArgs } from '../collections/sorted-set.js';
import { BucketStream, toAddArgs, toTrimArgs } from '../collections/stream.js';
import type { TransactionBuffer } from './buffer.js';
import { toFieldWrite } from './field-expiries.js';
import type {
  TransactionHash,
  TransactionList,
  TransactionSet,
  TransactionSortedSet,
  TransactionStream,
} from './types.js';

export interface BufferedCollection {
  readonly key: Buffer;
  /**
   * `args` are the arguments after the key. Without any, nothing is written. It rejects unknown `options`, such as an
   * expiry that the element would never get.
   */
  readonly write: (name: string, args: readonly CommandArg[], options?: unknown) => void;
  /** Returns the key for one read, or for the pages of one loop. */
  openReader(): CollectionKey;
}

function rejectWrite(): never {
  invariant(false, 'the reading methods of a collection neither write nor wait');
}

export function openBufferedCollection(buffer: TransactionBuffer, key: Buffer): BufferedCollection {
  const { clock } = buffer.source;
  return {
    key,
    write(name, args, options) {
      checkCollectionOptions(name, options);
      buffer.addCommand(key, name, args);
    },
    openReader() {
      let requests = 0;
      return new CollectionKey(
        {
          clock,
          runCommand(command, options) {
            options?.signal?.throwIfAborted();
            return buffer.readCollection(command, requests++ > 0);
          },
          rejectOuterCall: () => undefined,
          delete: rejectWrite,
          waitUntilReady: rejectWrite,
        },
        key,
      );
    },
  };
}

/** Returns the iterator and the named methods of a handle. Each call opens a handle of its own. */
function pickReads<Handle extends AsyncIterable<unknown>, Name extends keyof Handle>(
  open: () => Handle,
  names: readonly Name[],
): Pick<Handle, Name | typeof Symbol.asyncIterator> {
  const bind =
    (name: keyof Handle) =>
    (...args: unknown[]): unknown => {
      const handle = open();
      return (handle[name] as (...args: unknown[]) => unknown)(...args);
    };
  const all = [...names, Symbol.asyncIterator] as (keyof Handle)[];
  return Object.fromEntries(all.map((name) => [name, bind(name)])) as Pick<
    Handle,
    Name | typeof Symbol.asyncIterator
  >;
}

/** Rejects a call such as `push('a', 'b')`, whose second value would be dropped. */
function takeSingle<Value>(values: readonly [Value]): Value {
  if (values.length === 1) return values[0];
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    'the method takes one element; methods whose name ends in Many take several',
  );
}

export function bufferHash<Input, Value>(
  target: BufferedCollection,
  codec: ValueCodec<Value, Input>,
): TransactionHash<Input, Value> {
  const { key, write } = target;
  return {
    ...pickReads(
      () => new BucketHash(target.openReader(), codec),
      ['size', 'get', 'getMany', 'has', 'toObject', 'keys', 'values', 'entries'],
    ),
    bytes: () => bufferHash(target, BYTES_CODEC),
    set: (field, value, options) =>
      write(...toFieldWrite([copyToBuffer(field), codec.encode(value)], options)),
    setMany: (entries, options) => write(...toFieldWrite(toFieldArgs(entries, codec), options)),
    setIfAbsent: (field, value, options?: unknown) =>
      write('HSETNX', [copyToBuffer(field), codec.encode(value)], options),
    increment: (field, by = 1, options?: unknown) =>
      write('HINCRBY', [copyToBuffer(field), String(checkIncrement(by))], options),
    delete: (...field) => write('HDEL', [copyToBuffer(takeSingle(field))]),
    deleteMany: (fields) => write('HDEL', toCheckedArray(fields).map(copyToBuffer)),
    json: (schema, options) => bufferHash(target, new JsonCodec(key, schema, options)),
  };
}

export function bufferList<Input, Value>(
  target: BufferedCollection,
  codec: ValueCodec<Value, Input>,
): TransactionList<Input, Value> {
  const { key, write } = target;
  const encode = (value: Input): CommandArg => codec.encode(value);
  return {
    ...pickReads(
      () => new BucketList(target.openReader(), codec),
      ['length', 'at', 'slice', 'indexOf', 'includes', 'values'],
    ),
    bytes: () => bufferList(target, BYTES_CODEC),
    push: (...value) => write('RPUSH', [encode(takeSingle(value))]),
    pushMany: (values, options?: unknown) => write('RPUSH', toCheckedArray(values).map(encode), options),
    unshift: (...value) => write('LPUSH', [encode(takeSingle(value))]),
    unshiftMany: (values, options?: unknown) =>
      write('LPUSH', toCheckedArray(values).reverse().map(encode), options),
    set: (index, value, options?: unknown) =>
      write('LSET', [toIntegerArg('an index', index), encode(value)], options),
    trim: (start, end) => write('LTRIM', toSliceArgs(start, end)),
    remove: (...value) => write('LREM', ['0', encode(takeSingle(value))]),
    json: (schema, options) => bufferList(target, new JsonCodec(key, schema, options)),
  };
}

export function bufferSet<Value>(
  target: BufferedCollection,
  codec: PlainCodec<Value>,
): TransactionSet<Value> {
  const { write } = target;
  return {
    ...pickReads(() => new BucketSet(target.openReader(), codec), ['size', 'has', 'toArray', 'values']),
    bytes: () => bufferSet(target, BYTES_CODEC),
    add: (...member) => write('SADD', [copyToBuffer(takeSingle(member))]),
    addMany: (members, options?: unknown) =>
      write('SADD', toCheckedArray(members).map(copyToBuffer), options),
    delete: (...member) => write('SREM', [copyToBuffer(takeSingle(member))]),
    deleteMany: (members) => write('SREM', toCheckedArray(members).map(copyToBuffer)),
  };
}

export function bufferSortedSet<Value>(
  target: BufferedCollection,
  codec: PlainCodec<Value>,
): TransactionSortedSet<Value> {
  const { write } = target;
  return {
    ...pickReads(
      () => new BucketSortedSet(target.openReader(), codec),
      ['size', 'has', 'score', 'rank', 'count', 'slice', 'entries'],
    ),
    bytes: () => bufferSortedSet(target, BYTES_CODEC),
    add: (member, score, options?: unknown) => write('ZADD', toMemberArgs([[member, score]]), options),
    addMany: (members, options?: unknown) => write('ZADD', toMemberArgs(members), options),
    increment: (member, by = 1, options?: unknown) =>
      write('ZINCRBY', [toFloatArg('an increment', by), copyToBuffer(member)], options),
    delete: (...member) => write('ZREM', [copyToBuffer(takeSingle(member))]),
    deleteMany: (members) => write('ZREM', toCheckedArray(members).map(copyToBuffer)),
  };
}

export function bufferStream<Input, Value>(
  target: BufferedCollection,
  codec: ValueCodec<Value, Input>,
): TransactionStream<Input, Value> {
  const { key, write } = target;
  const toIdArg = (id: string): string => toStreamIdArg('an id', id);
  return {
    ...pickReads(() => new BucketStream(target.openReader(), codec), ['length', 'get', 'lastId', 'entries']),
    bytes: () => bufferStream(target, BYTES_CODEC),
    add: (fields, options = {}) => {
      checkCollectionOptions('XADD', options);
      write('XADD', toAddArgs(fields, options, codec));
    },
    delete: (...id) => write('XDEL', [toIdArg(takeSingle(id))]),
    deleteMany: (ids) => write('XDEL', toCheckedArray(ids).map(toIdArg)),
    trim: (options = {}) => {
      checkCollectionOptions('XTRIM', options);
      write('XTRIM', toTrimArgs(options));
    },
    json: (schema, options) => bufferStream(target, new JsonCodec(key, schema, options)),
  };
}
