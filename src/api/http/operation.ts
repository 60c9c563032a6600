/**
 * One operation of a posted list (`routes/operations.ts`): the fields that it may have, the command of the store that it becomes, and its result.
 * Keys and values are text, or `{"base64": "..."}` for any bytes.
 */
import { QuoinError } from '../../base/errors.js';
import type { JsonObject } from '../../base/json-values.js';
import { nearest } from '../../base/suggestion.js';
import type { CommandDefinition } from '../../store/command.js';
import { exists } from '../../store/commands/exists.js';
import { getdel } from '../../store/commands/getdel.js';
import { incrby } from '../../store/commands/incrby.js';
import { persist } from '../../store/commands/persist.js';
import { pexpire } from '../../store/commands/pexpire.js';
import { quoinDelete } from '../../store/commands/quoin-delete.js';
import { quoinGet } from '../../store/commands/quoin-get.js';
import { quoinPut } from '../../store/commands/quoin-put.js';
import { quoinVersion } from '../../store/commands/quoin-version.js';
import { ErrorReply, type Reply } from '../../store/reply.js';
import type { QueuedCommand } from '../../store/transaction.js';
import type { BucketDescription } from '../../store/types.js';
import { createCounter } from '../expiring-counter.js';
import {
  checkKey,
  checkValue,
  errorOfReply,
  type Gateway,
  isVersion,
  storedValue,
  unexpectedReply,
} from '../gateway.js';
import { isObject, jsonBytes } from './json.js';
import { ttlArgument } from './routes/kv.js';

/** An operation's position in the list (for error messages) and its fields, as passed to `OperationKind`. */
interface Item {
  readonly place: string;
  readonly fields: JsonObject;
  readonly gateway: Gateway;
}

interface OperationKind {
  /** The fields allowed in addition to `op` and `key`. */
  readonly fields: readonly string[];
  /** The right that it needs. */
  readonly right: string;
  /** Returns the command and the arguments that follow the key. */
  commandOf(item: Item): readonly [CommandDefinition, ...Buffer[]];
  resultOf(reply: Reply | undefined): JsonObject;
}

export interface Operation {
  readonly kind: OperationKind;
  readonly key: Buffer;
  readonly command: {
    readonly bucketId: number;
    readonly definition: CommandDefinition;
    readonly args: readonly Buffer[];
  };
  /** Runs before `command`, and has no result of its own. */
  readonly preparation: QueuedCommand | undefined;
  /** The version that the key must have, or 0 if the key must be absent. */
  readonly version: number | undefined;
}

const ANY = Buffer.from('any');
const NEVER = '0';

function wrong(place: string, message: string): QuoinError {
  return new QuoinError('WRONG_ARGUMENTS', `${place}: ${message}`);
}

export function bytesOf(value: unknown, place: string): Buffer {
  if (typeof value === 'string') return Buffer.from(value, 'utf8');
  const base64 = isObject(value) && Object.keys(value).length === 1 ? value.base64 : undefined;
  if (typeof base64 === 'string' && /^[A-Za-z0-9+/]*={0,2}$/.test(base64))
    return Buffer.from(base64, 'base64');
  throw wrong(place, 'must be a text or {"base64": "..."}');
}

function ttlOf({ fields: { ttl }, place }: Item): Buffer {
  if (ttl !== undefined && typeof ttl !== 'string')
    throw wrong(`${place}.ttl`, 'must be a text such as "30s"');
  return ttlArgument(ttl);
}

const KINDS: Readonly<Record<string, OperationKind>> = {
  get: {
    fields: [],
    right: 'get',
    commandOf: () => [quoinGet],
    resultOf(reply) {
      const stored = storedValue(reply);
      return stored === undefined
        ? { found: false }
        : { found: true, value: jsonBytes(stored.value), version: String(stored.version) };
    },
  },
  has: {
    fields: [],
    right: 'exists',
    commandOf: () => [exists],
    resultOf: (reply) => ({ found: reply === 1 }),
  },
  check: {
    fields: ['ifAbsent', 'ifVersion'],
    right: 'exists',
    commandOf: () => [quoinVersion],
    resultOf: (reply) => ({ found: reply !== 0 }),
  },
  put: {
    fields: ['value', 'ttl', 'ifAbsent', 'ifVersion'],
    right: 'set',
    commandOf(item) {
      const value = checkValue(item.gateway, bytesOf(item.fields.value, `${item.place}.value`));
      return [quoinPut, value, ttlOf(item), ANY];
    },
    resultOf(reply) {
      if (!isVersion(reply)) throw unexpectedReply('quoin.put');
      return { version: String(reply) };
    },
  },
  delete: {
    fields: ['ifVersion'],
    right: 'del',
    commandOf: () => [quoinDelete, ANY],
    resultOf: (reply) => ({ deleted: reply === 1 }),
  },
  take: {
    fields: ['ifVersion'],
    right: 'getdel',
    commandOf: () => [getdel],
    resultOf: (reply) =>
      Buffer.isBuffer(reply) ? { found: true, value: jsonBytes(reply) } : { found: false },
  },
  increment: {
    fields: ['by', 'ttl', 'ifAbsent', 'ifVersion'],
    right: 'incrby',
    commandOf({ fields: { by = 1 }, place }) {
      if (!Number.isSafeInteger(by)) throw wrong(`${place}.by`, 'must be a whole number');
      return [incrby, Buffer.from(String(by))];
    },
    resultOf(reply) {
      if (!isVersion(reply)) throw unexpectedReply('incrby');
      return { value: String(reply) };
    },
  },
  touch: {
    fields: ['ttl', 'ifVersion'],
    right: 'pexpire',
    commandOf(item) {
      if (item.fields.ttl === undefined) throw wrong(`${item.place}.ttl`, 'is missing');
      const ttl = ttlOf(item);
      return ttl.toString() === NEVER ? [persist] : [pexpire, ttl];
    },
    resultOf: (reply) => ({ changed: reply === 1 }),
  },
};

/** The version that an operation is conditional on. */
function conditionOf({ ifAbsent, ifVersion }: JsonObject, place: string): number | undefined {
  if (ifAbsent !== undefined && typeof ifAbsent !== 'boolean')
    throw wrong(`${place}.ifAbsent`, 'must be true or false');
  if (ifVersion === undefined) return ifAbsent === true ? 0 : undefined;
  if (ifAbsent === true) throw wrong(place, 'give ifAbsent or ifVersion, not both');
  const text = typeof ifVersion === 'number' ? String(ifVersion) : ifVersion;
  const digits = typeof text === 'string' ? /^"?([1-9]\d{0,15})"?$/.exec(text)?.[1] : undefined;
  const version = digits === undefined ? Number.NaN : Number(digits);
  if (!Number.isSafeInteger(version)) throw wrong(`${place}.ifVersion`, 'must be the version of an ETag');
  return version;
}

/** Throws WRONG_ARGUMENTS, KEY_TOO_LARGE or VALUE_TOO_LARGE. */
export function parseOperation(
  gateway: Gateway,
  bucket: BucketDescription,
  fields: unknown,
  index: number,
): Operation {
  const place = `[${index}]`;
  if (!isObject(fields)) throw wrong(place, 'must be a JSON object');
  const { op } = fields;
  const kind = typeof op === 'string' && Object.hasOwn(KINDS, op) ? KINDS[op] : undefined;
  if (kind === undefined) throw wrong(`${place}.op`, `must be one of ${Object.keys(KINDS).join(', ')}`);
  const known = ['op', 'key', ...kind.fields];
  for (const name of Object.keys(fields)) {
    if (known.includes(name)) continue;
    const guess = nearest(name, known);
    throw wrong(
      `${place}.${name}`,
      `unknown key; ${guess === undefined ? `known are ${known.join(', ')}` : `did you mean ${guess}?`}`,
    );
  }
  const key = checkKey(gateway, bytesOf(fields.key, `${place}.key`));
  const [definition, ...rest] = kind.commandOf({ place, fields, gateway });
  const args = [key, ...rest];
  const refusal = definition.validate?.(args);
  if (refusal !== undefined) throw wrong(place, errorOfReply(refusal).message);
  const command = { bucketId: bucket.id, definition, args };
  const isExpiring = definition === incrby && fields.ttl !== undefined;
  const preparation = isExpiring ? createCounter(bucket, key, ttlOf({ place, fields, gateway })) : undefined;
  const wrongTtl = preparation?.definition.validate?.(preparation.args);
  if (wrongTtl !== undefined) throw wrong(place, errorOfReply(wrongTtl).message);
  return { kind, key, command, preparation, version: conditionOf(fields, place) };
}

/** Converts a reply to the operation's JSON result. Throws if the reply is an error. */
export function resultOf({ kind }: Operation, reply: Reply | undefined): JsonObject {
  if (reply instanceof ErrorReply) throw errorOfReply(reply);
  return kind.resultOf(reply);
}
