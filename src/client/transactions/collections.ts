/** The writes to collections inside a transaction. Each method buffers the command that the bucket's own handle would send. */
import { QuoinError } from '../../base/errors.js';
import { checkIncrement } from '../bucket/arguments.js';
import { copyToBuffer } from '../bucket/bucket.js';
import { JsonCodec, type ValueCodec } from '../collections/codecs.js';
import type { CommandArg } from '../collections/collection-key.js';
import {
  checkCollectionOptions,
  toCheckedArray,
  toFloatArg,
  toIntegerArg,
  toSliceArgs,
  toStreamIdArg,
} from '../collections/command-arguments.js';
import { toFieldArgs } from '../collections/fields.js';
import { toMemberArgs } from '../collections/sorted-set.js';
import { toAddArgs, toTrimArgs } from '../collections/stream.js';
import type {
  TransactionHash,
  TransactionList,
  TransactionSet,
  TransactionSortedSet,
  TransactionStream,
} from './types.js';

export interface BufferedCollection {
  readonly key: Buffer;
  /** `args` are the arguments after the key. Without any, nothing is written. */
  readonly write: (name: string, args: readonly CommandArg[]) => void;
}

/** Rejects a call such as `push('a', 'b')`, whose second value would be dropped. */
function takeSingle<Value>(values: readonly [Value]): Value {
  if (values.length === 1) return values[0];
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    'the method takes one element; methods whose name ends in Many take several',
  );
}

export function bufferHash<Input>(
  target: BufferedCollection,
  codec: ValueCodec<unknown, Input>,
): TransactionHash<Input> {
  const { key, write } = target;
  return {
    set: (field, value) => write('HSET', [copyToBuffer(field), codec.encode(value)]),
    setMany: (entries) => write('HSET', toFieldArgs(entries, codec)),
    setIfAbsent: (field, value) => write('HSETNX', [copyToBuffer(field), codec.encode(value)]),
    increment: (field, by = 1) => write('HINCRBY', [copyToBuffer(field), String(checkIncrement(by))]),
    delete: (...field) => write('HDEL', [copyToBuffer(takeSingle(field))]),
    deleteMany: (fields) => write('HDEL', toCheckedArray(fields).map(copyToBuffer)),
    json: (schema, options) => bufferHash(target, new JsonCodec(key, schema, options)),
  };
}

export function bufferList<Input>(
  target: BufferedCollection,
  codec: ValueCodec<unknown, Input>,
): TransactionList<Input> {
  const { key, write } = target;
  const encode = (value: Input): CommandArg => codec.encode(value);
  return {
    push: (...value) => write('RPUSH', [encode(takeSingle(value))]),
    pushMany: (values) => write('RPUSH', toCheckedArray(values).map(encode)),
    unshift: (...value) => write('LPUSH', [encode(takeSingle(value))]),
    unshiftMany: (values) => write('LPUSH', toCheckedArray(values).reverse().map(encode)),
    set: (index, value) => write('LSET', [toIntegerArg('an index', index), encode(value)]),
    trim: (start, end) => write('LTRIM', toSliceArgs(start, end)),
    remove: (...value) => write('LREM', ['0', encode(takeSingle(value))]),
    json: (schema, options) => bufferList(target, new JsonCodec(key, schema, options)),
  };
}

export function bufferSet({ write }: BufferedCollection): TransactionSet {
  return {
    add: (...member) => write('SADD', [copyToBuffer(takeSingle(member))]),
    addMany: (members) => write('SADD', toCheckedArray(members).map(copyToBuffer)),
    delete: (...member) => write('SREM', [copyToBuffer(takeSingle(member))]),
    deleteMany: (members) => write('SREM', toCheckedArray(members).map(copyToBuffer)),
  };
}

export function bufferSortedSet({ write }: BufferedCollection): TransactionSortedSet {
  return {
    add: (member, score) => write('ZADD', toMemberArgs([[member, score]])),
    addMany: (members) => write('ZADD', toMemberArgs(members)),
    increment: (member, by = 1) => write('ZINCRBY', [toFloatArg('an increment', by), copyToBuffer(member)]),
    delete: (...member) => write('ZREM', [copyToBuffer(takeSingle(member))]),
    deleteMany: (members) => write('ZREM', toCheckedArray(members).map(copyToBuffer)),
  };
}

export function bufferStream<Input>(
  target: BufferedCollection,
  codec: ValueCodec<unknown, Input>,
): TransactionStream<Input> {
  const { key, write } = target;
  const toIdArg = (id: string): string => toStreamIdArg('an id', id);
  return {
    add: (fields, options = {}) => {
      checkCollectionOptions('XADD', options);
      write('XADD', toAddArgs(fields, options, codec));
    },
    delete: (...id) => write('XDEL', [toIdArg(takeSingle(id))]),
    deleteMany: (ids) => write('XDEL', toCheckedArray(ids).map(toIdArg)),
    trim: (options = {}) => write('XTRIM', toTrimArgs(options)),
    json: (schema, options) => bufferStream(target, new JsonCodec(key, schema, options)),
  };
}
