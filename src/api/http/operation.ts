/**
 * One operation of a posted list (`routes/operations.ts`): the fields that it may have, the operation of the store that it names
 * (`operations/translation.ts`), and its result. Keys and values are text, or `{"base64": "..."}` for any bytes.
 */

import type { JsonObject } from '../../base/encoding/json-values.js';
import { replyToJson } from '../../base/encoding/plain-reply.js';
import { QuoinError } from '../../base/errors.js';
import { findNearestWord } from '../../base/suggestion.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { checkArgCount, toPlainReply } from '../operations/collection-call.js';
import { checkKeySize, type Gateway, toQuoinError, unexpectedReply } from '../operations/gateway.js';
import { decodeStoredValue, isVersion } from '../operations/keys.js';
import {
  type OperationName,
  type OperationStep,
  type StoreOperation,
  translateOperation,
} from '../operations/translation.js';
import { isObject } from './json.js';
import { deferValue } from './json-stream.js';
import { parseTtlMs } from './routes/kv.js';

/** An operation's position in the list (for error messages) and its fields, as passed to `OperationKind`. */
interface Item {
  readonly location: string;
  readonly fields: JsonObject;
  readonly bucket: BucketDescription;
  readonly key: Buffer;
}

interface OperationKind {
  /** The fields allowed in addition to `op` and `key`. */
  readonly fields: readonly string[];
  parse(item: Item): StoreOperation;
  toResult(reply: Reply | undefined): JsonObject;
}

export interface PostedOperation extends OperationStep {
  /** The number of keys in its range, or undefined if it works on one key. */
  readonly rangeKeys: number | undefined;
}

function invalidField(location: string, message: string): QuoinError {
  return new QuoinError('WRONG_ARGUMENTS', `${location}: ${message}`);
}

export function parseJsonBytes(value: unknown, location: string): Buffer {
  if (typeof value === 'string') return Buffer.from(value, 'utf8');
  const base64 = isObject(value) && Object.keys(value).length === 1 ? value.base64 : undefined;
  if (typeof base64 === 'string' && /^[A-Za-z0-9+/]*={0,2}$/.test(base64))
    return Buffer.from(base64, 'base64');
  throw invalidField(location, 'must be a text or {"base64": "..."}');
}

function parseTtl({ fields: { ttl }, location }: Item): number | undefined {
  if (ttl !== undefined && typeof ttl !== 'string')
    throw invalidField(`${location}.ttl`, 'must be a text such as "30s"');
  return parseTtlMs(ttl);
}

function parseKeepTtl({ fields: { keepTtl = false, ttl }, location, bucket }: Item): boolean {
  if (typeof keepTtl !== 'boolean') throw invalidField(`${location}.keepTtl`, 'must be true or false');
  if (keepTtl && ttl !== undefined) throw invalidField(location, 'give ttl or keepTtl, not both');
  if (keepTtl && !getReplication(bucket).linearizable)
    throw new QuoinError(
      'READ_MODIFY_WRITE',
      `keepTtl needs a linearizable bucket; '${bucket.name}' is eventually consistent`,
    );
  return keepTtl;
}

const KINDS: Readonly<Record<OperationName, OperationKind>> = {
  get: {
    fields: [],
    parse: ({ key }) => ({ op: 'get', key }),
    toResult(reply) {
      const stored = decodeStoredValue(reply);
      return stored === undefined
        ? { found: false }
        : { found: true, value: deferValue(stored.value), version: String(stored.version) };
    },
  },
  has: {
    fields: [],
    parse: ({ key }) => ({ op: 'has', key }),
    toResult: (reply) => ({ found: reply === 1 }),
  },
  check: {
    fields: ['ifAbsent', 'ifVersion'],
    parse: ({ key }) => ({ op: 'check', key }),
    toResult: (reply) => ({ found: reply !== 0 }),
  },
  put: {
    fields: ['value', 'ttl', 'keepTtl', 'ifAbsent', 'ifVersion'],
    parse: (item) => ({
      op: 'put',
      key: item.key,
      value: parseJsonBytes(item.fields.value, `${item.location}.value`),
      ttlMs: parseKeepTtl(item) ? 'keep' : parseTtl(item),
    }),
    toResult(reply) {
      if (!isVersion(reply)) throw unexpectedReply('quoin.put');
      return { version: String(reply) };
    },
  },
  delete: {
    fields: ['ifVersion'],
    parse: ({ key }) => ({ op: 'delete', key }),
    toResult: (reply) => ({ deleted: reply === 1 }),
  },
  take: {
    fields: ['ifVersion'],
    parse: ({ key }) => ({ op: 'take', key }),
    toResult: (reply) =>
      Buffer.isBuffer(reply) ? { found: true, value: deferValue(reply) } : { found: false },
  },
  increment: {
    fields: ['by', 'ttl', 'ifAbsent', 'ifVersion'],
    parse(item) {
      const { by = 1 } = item.fields;
      if (!Number.isSafeInteger(by)) throw invalidField(`${item.location}.by`, 'must be a whole number');
      return { op: 'increment', key: item.key, by: Number(by), ttlMs: parseTtl(item) };
    },
    toResult(reply) {
      if (!isVersion(reply)) throw unexpectedReply('incrby');
      return { value: String(reply) };
    },
  },
  touch: {
    fields: ['ttl', 'ifVersion'],
    parse(item) {
      const ttlMs = parseTtl(item);
      if (ttlMs === undefined) throw invalidField(`${item.location}.ttl`, 'is missing');
      return { op: 'touch', key: item.key, ttlMs };
    },
    toResult: (reply) => ({ changed: reply === 1 }),
  },
  command: {
    fields: ['name', 'args'],
    parse({ fields: { name, args = [] }, location, key }) {
      if (!Array.isArray(args)) throw invalidField(`${location}.args`, 'must be a list');
      checkArgCount(args.length);
      const rest = args.map((arg) =>
        parseJsonBytes(typeof arg === 'number' ? String(arg) : arg, `${location}.args`),
      );
      return { op: 'command', key, name: parseJsonBytes(name, `${location}.name`), args: rest };
    },
    toResult: (reply = null) => ({ reply: replyToJson(toPlainReply(reply)) }),
  },
  checkRange: {
    fields: ['from', 'to', 'count'],
    parse: ({ fields: { from = '', to = '', count }, location }) => ({
      op: 'checkRange',
      key: parseJsonBytes(from, `${location}.from`),
      to: parseJsonBytes(to, `${location}.to`),
      count: typeof count === 'number' ? count : Number.NaN,
    }),
    toResult: () => ({}),
  },
};

function isOperationName(op: unknown): op is OperationName {
  return typeof op === 'string' && Object.hasOwn(KINDS, op);
}

/** The version that an operation is conditional on. */
function parseCondition({ ifAbsent, ifVersion }: JsonObject, location: string): number | undefined {
  if (ifAbsent !== undefined && typeof ifAbsent !== 'boolean')
    throw invalidField(`${location}.ifAbsent`, 'must be true or false');
  if (ifVersion === undefined) return ifAbsent === true ? 0 : undefined;
  if (ifAbsent === true) throw invalidField(location, 'give ifAbsent or ifVersion, not both');
  const text = typeof ifVersion === 'number' ? String(ifVersion) : ifVersion;
  const digits = typeof text === 'string' ? /^"?([1-9]\d{0,15})"?$/.exec(text)?.[1] : undefined;
  const version = digits === undefined ? Number.NaN : Number(digits);
  if (!Number.isSafeInteger(version))
    throw invalidField(`${location}.ifVersion`, 'must be the version of an ETag');
  return version;
}

/** Throws WRONG_ARGUMENTS, KEY_TOO_LARGE or VALUE_TOO_LARGE. */
export function parseOperation(
  gateway: Gateway,
  bucket: BucketDescription,
  fields: unknown,
  index: number,
): PostedOperation {
  const location = `[${index}]`;
  if (!isObject(fields)) throw invalidField(location, 'must be a JSON object');
  const { op } = fields;
  if (!isOperationName(op))
    throw invalidField(`${location}.op`, `must be one of ${Object.keys(KINDS).join(', ')}`);
  const kind = KINDS[op];
  const hasKey = op !== 'checkRange';
  const known = ['op', ...(hasKey ? ['key'] : []), ...kind.fields];
  for (const name of Object.keys(fields)) {
    if (known.includes(name)) continue;
    const guess = findNearestWord(name, known);
    throw invalidField(
      `${location}.${name}`,
      `unknown key; ${guess === undefined ? `known are ${known.join(', ')}` : `did you mean ${guess}?`}`,
    );
  }
  const key = checkKeySize(gateway, parseJsonBytes(hasKey ? fields.key : '', `${location}.key`));
  const operation = kind.parse({ location, fields, bucket, key });
  const commands = translateOperation(operation, gateway, bucket);
  for (const { definition, args } of commands) {
    const error = definition.validate?.(args);
    if (error !== undefined) throw invalidField(location, toQuoinError(error).message);
  }
  return {
    op,
    key,
    commands,
    rangeKeys: operation.op === 'checkRange' ? operation.count : undefined,
    version: parseCondition(fields, location),
  };
}

/** Converts a reply to the operation's JSON result. Throws if the reply is an error. */
export function toOperationResult({ op }: PostedOperation, reply: Reply | undefined): JsonObject {
  if (reply instanceof ErrorReply) throw toQuoinError(reply);
  return KINDS[op].toResult(reply);
}
