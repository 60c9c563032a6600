/**
 * One operation of a posted list (`routes/operations.ts`): the fields that it may have, the command of the store that it becomes, and its result.
 * Keys and values are text, or `{"base64": "..."}` for any bytes.
 */
import { QuoinError } from '../../base/errors.js';
import type { JsonObject } from '../../base/json-values.js';
import { nearest } from '../../base/suggestion.js';
import { exists } from '../../store/commands/exists.js';
import { getdel } from '../../store/commands/getdel.js';
import { incrby } from '../../store/commands/incrby.js';
import { quoinVersion } from '../../store/commands/quoin-version.js';
import { ErrorReply, type Reply } from '../../store/reply.js';
import type { CommitStep } from '../operations/commit.js';
import { buildCounterCreation } from '../operations/counters.js';
import {
  checkKey,
  type Gateway,
  type PreparedCommand,
  toQuoinError,
  unexpectedReply,
} from '../operations/gateway.js';
import {
  buildDelete,
  buildGet,
  buildPut,
  buildTouch,
  decodeStoredValue,
  isVersion,
} from '../operations/keys.js';
import { isObject, jsonBytes } from './json.js';
import { parseTtlMs } from './routes/kv.js';

/** An operation's position in the list (for error messages) and its fields, as passed to `OperationKind`. */
interface Item {
  readonly place: string;
  readonly fields: JsonObject;
  readonly gateway: Gateway;
  readonly key: Buffer;
}

interface OperationKind {
  /** The fields allowed in addition to `op` and `key`. */
  readonly fields: readonly string[];
  /** The right that it needs. */
  readonly right: string;
  commandOf(item: Item): PreparedCommand;
  resultOf(reply: Reply | undefined): JsonObject;
}

/** The reply of the last of its commands is the operation's result. */
export interface Operation extends CommitStep {
  readonly kind: OperationKind;
}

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

function ttlOf({ fields: { ttl }, place }: Item): number | undefined {
  if (ttl !== undefined && typeof ttl !== 'string')
    throw wrong(`${place}.ttl`, 'must be a text such as "30s"');
  return parseTtlMs(ttl);
}

const KINDS: Readonly<Record<string, OperationKind>> = {
  get: {
    fields: [],
    right: 'get',
    commandOf: ({ gateway, key }) => buildGet(gateway, key),
    resultOf(reply) {
      const stored = decodeStoredValue(reply);
      return stored === undefined
        ? { found: false }
        : { found: true, value: jsonBytes(stored.value), version: String(stored.version) };
    },
  },
  has: {
    fields: [],
    right: 'exists',
    commandOf: ({ key }) => ({ definition: exists, args: [key] }),
    resultOf: (reply) => ({ found: reply === 1 }),
  },
  check: {
    fields: ['ifAbsent', 'ifVersion'],
    right: 'exists',
    commandOf: ({ key }) => ({ definition: quoinVersion, args: [key] }),
    resultOf: (reply) => ({ found: reply !== 0 }),
  },
  put: {
    fields: ['value', 'ttl', 'ifAbsent', 'ifVersion'],
    right: 'set',
    commandOf(item) {
      const value = bytesOf(item.fields.value, `${item.place}.value`);
      return buildPut(item.gateway, { key: item.key, value, ttlMs: ttlOf(item) });
    },
    resultOf(reply) {
      if (!isVersion(reply)) throw unexpectedReply('quoin.put');
      return { version: String(reply) };
    },
  },
  delete: {
    fields: ['ifVersion'],
    right: 'del',
    commandOf: ({ gateway, key }) => buildDelete(gateway, { key }),
    resultOf: (reply) => ({ deleted: reply === 1 }),
  },
  take: {
    fields: ['ifVersion'],
    right: 'getdel',
    commandOf: ({ key }) => ({ definition: getdel, args: [key] }),
    resultOf: (reply) =>
      Buffer.isBuffer(reply) ? { found: true, value: jsonBytes(reply) } : { found: false },
  },
  increment: {
    fields: ['by', 'ttl', 'ifAbsent', 'ifVersion'],
    right: 'incrby',
    commandOf({ fields: { by = 1 }, place, key }) {
      if (!Number.isSafeInteger(by)) throw wrong(`${place}.by`, 'must be a whole number');
      return { definition: incrby, args: [key, Buffer.from(String(by))] };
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
      return buildTouch(item.key, Buffer.from(String(ttlOf(item))));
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
export function parseOperation(gateway: Gateway, fields: unknown, index: number): Operation {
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
  const item = { place, fields, gateway, key };
  const command = kind.commandOf(item);
  const ttlMs = command.definition === incrby ? ttlOf(item) : undefined;
  const commands =
    ttlMs === undefined ? [command] : [buildCounterCreation(key, Buffer.from(String(ttlMs))), command];
  for (const { definition, args } of commands) {
    const error = definition.validate?.(args);
    if (error !== undefined) throw wrong(place, toQuoinError(error).message);
  }
  return { kind, key, commands, version: conditionOf(fields, place) };
}

/** Converts a reply to the operation's JSON result. Throws if the reply is an error. */
export function resultOf({ kind }: Operation, reply: Reply | undefined): JsonObject {
  if (reply instanceof ErrorReply) throw toQuoinError(reply);
  return kind.resultOf(reply);
}
