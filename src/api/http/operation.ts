/**
 * One operation of a posted list (`routes/operations.ts`): the fields that it may have, the command of the store that it becomes,
 * and its result. Keys and values are text, or `{"base64": "..."}` for any bytes.
 */

import type { JsonObject } from '../../base/encoding/json-values.js';
import { replyToJson } from '../../base/encoding/plain-reply.js';
import { QuoinError } from '../../base/errors.js';
import { findNearestWord } from '../../base/suggestion.js';
import { quoinVersion } from '../../commands/internal/quoin-version.js';
import { exists } from '../../commands/keys/exists.js';
import { getdel } from '../../commands/string/getdel.js';
import { incrby } from '../../commands/string/incrby.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import { checkArgCount, parseCollectionWrite, toPlainReply } from '../operations/collection-call.js';
import { buildRangeCheck, type CommitStep } from '../operations/commit.js';
import { buildCounterCreation } from '../operations/counters.js';
import {
  checkKeySize,
  type Gateway,
  type PreparedCommand,
  toQuoinError,
  unexpectedReply,
} from '../operations/gateway.js';
import {
  buildDelete,
  buildGet,
  buildPut,
  buildPutKeepingTtl,
  buildTouch,
  decodeStoredValue,
  isVersion,
} from '../operations/keys.js';
import { isObject } from './json.js';
import { deferValue } from './json-stream.js';
import { parseTtlMs } from './routes/kv.js';

/** An operation's position in the list (for error messages) and its fields, as passed to `OperationKind`. */
interface Item {
  readonly location: string;
  readonly fields: JsonObject;
  readonly gateway: Gateway;
  readonly bucket: BucketDescription;
  readonly key: Buffer;
}

interface OperationKind {
  /** The fields allowed in addition to `op` and `key`. */
  readonly fields: readonly string[];
  /** The right that it needs, or undefined if that follows from its command. */
  readonly right: string | undefined;
  /** Whether it can fail because of the value that its key holds. */
  readonly mayFail?: true;
  /** The number of keys that it walks. Only operations on a range have it, and they have no `key`. */
  readonly countKeys?: (fields: JsonObject) => number;
  toCommands(item: Item): PreparedCommand[];
  toResult(reply: Reply | undefined): JsonObject;
}

/** The reply of the last of its commands is the operation's result. */
export interface PostedOperation extends CommitStep {
  readonly kind: OperationKind;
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

const KINDS: Readonly<Record<string, OperationKind>> = {
  get: {
    fields: [],
    right: 'get',
    mayFail: true,
    toCommands: ({ gateway, key }) => [buildGet(gateway, key)],
    toResult(reply) {
      const stored = decodeStoredValue(reply);
      return stored === undefined
        ? { found: false }
        : { found: true, value: deferValue(stored.value), version: String(stored.version) };
    },
  },
  has: {
    fields: [],
    right: 'exists',
    toCommands: ({ key }) => [{ definition: exists, args: [key] }],
    toResult: (reply) => ({ found: reply === 1 }),
  },
  check: {
    fields: ['ifAbsent', 'ifVersion'],
    right: 'exists',
    toCommands: ({ key }) => [{ definition: quoinVersion, args: [key] }],
    toResult: (reply) => ({ found: reply !== 0 }),
  },
  put: {
    fields: ['value', 'ttl', 'keepTtl', 'ifAbsent', 'ifVersion'],
    right: 'set',
    toCommands(item) {
      const value = parseJsonBytes(item.fields.value, `${item.location}.value`);
      if (parseKeepTtl(item)) return buildPutKeepingTtl(item.gateway, item.key, value);
      return [buildPut(item.gateway, { key: item.key, value, ttlMs: parseTtl(item) })];
    },
    toResult(reply) {
      if (!isVersion(reply)) throw unexpectedReply('quoin.put');
      return { version: String(reply) };
    },
  },
  delete: {
    fields: ['ifVersion'],
    right: 'del',
    toCommands: ({ gateway, key }) => [buildDelete(gateway, { key })],
    toResult: (reply) => ({ deleted: reply === 1 }),
  },
  take: {
    fields: ['ifVersion'],
    right: 'getdel',
    mayFail: true,
    toCommands: ({ key }) => [{ definition: getdel, args: [key] }],
    toResult: (reply) =>
      Buffer.isBuffer(reply) ? { found: true, value: deferValue(reply) } : { found: false },
  },
  increment: {
    fields: ['by', 'ttl', 'ifAbsent', 'ifVersion'],
    right: 'incrby',
    mayFail: true,
    toCommands(item) {
      const { fields, location, key } = item;
      const { by = 1 } = fields;
      if (!Number.isSafeInteger(by)) throw invalidField(`${location}.by`, 'must be a whole number');
      const command = { definition: incrby, args: [key, Buffer.from(String(by))] };
      const ttlMs = parseTtl(item);
      return ttlMs === undefined
        ? [command]
        : [buildCounterCreation(key, Buffer.from(String(ttlMs))), command];
    },
    toResult(reply) {
      if (!isVersion(reply)) throw unexpectedReply('incrby');
      return { value: String(reply) };
    },
  },
  touch: {
    fields: ['ttl', 'ifVersion'],
    right: 'pexpire',
    toCommands(item) {
      if (item.fields.ttl === undefined) throw invalidField(`${item.location}.ttl`, 'is missing');
      return [buildTouch(item.key, Buffer.from(String(parseTtl(item))))];
    },
    toResult: (reply) => ({ changed: reply === 1 }),
  },
  command: {
    fields: ['name', 'args'],
    right: undefined,
    mayFail: true,
    toCommands({ fields: { name, args = [] }, location, key, bucket, gateway }) {
      if (!Array.isArray(args)) throw invalidField(`${location}.args`, 'must be a list');
      checkArgCount(args.length);
      const rest = args.map((arg) =>
        parseJsonBytes(typeof arg === 'number' ? String(arg) : arg, `${location}.args`),
      );
      return [
        parseCollectionWrite([parseJsonBytes(name, `${location}.name`), key, ...rest], bucket, gateway),
      ];
    },
    toResult: (reply = null) => ({ reply: replyToJson(toPlainReply(reply)) }),
  },
  checkRange: {
    fields: ['from', 'to', 'count'],
    right: 'scan',
    countKeys: ({ count }) => Number(count),
    toCommands: ({ fields: { from = '', to = '', count }, location, bucket, gateway }) => [
      buildRangeCheck(
        gateway,
        bucket,
        parseJsonBytes(from, `${location}.from`),
        parseJsonBytes(to, `${location}.to`),
        count,
      ),
    ],
    toResult: () => ({}),
  },
};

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
  const kind = typeof op === 'string' && Object.hasOwn(KINDS, op) ? KINDS[op] : undefined;
  if (kind === undefined)
    throw invalidField(`${location}.op`, `must be one of ${Object.keys(KINDS).join(', ')}`);
  const hasKey = kind.countKeys === undefined;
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
  const commands = kind.toCommands({ location, fields, gateway, bucket, key });
  for (const { definition, args } of commands) {
    const error = definition.validate?.(args);
    if (error !== undefined) throw invalidField(location, toQuoinError(error).message);
  }
  return {
    kind,
    key,
    commands,
    rangeKeys: kind.countKeys?.(fields),
    version: parseCondition(fields, location),
  };
}

/** Converts a reply to the operation's JSON result. Throws if the reply is an error. */
export function toOperationResult({ kind }: PostedOperation, reply: Reply | undefined): JsonObject {
  if (reply instanceof ErrorReply) throw toQuoinError(reply);
  return kind.toResult(reply);
}
