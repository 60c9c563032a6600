/**
 * Fields that expire by themselves, as in Redis 7.4: HEXPIRE and its relatives, HTTL and its relatives, and HPERSIST.
 *
 *   HEXPIRE key time [NX|XX|GT|LT] FIELDS count field...     HTTL key FIELDS count field...
 *
 * The reply has a number for each field, which is -2 if the field does not exist.
 */
import { HIGHEST_LEVEL } from '../../base/levels.js';
import { isKeyword, parseInteger } from '../../keyspace/arguments.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import { Hash } from '../../types/hash.js';
import type { CommandDefinition, ExecutionContext } from '../definition.js';
import { type ExpiryClock, type ExpiryUnit, parseExpiryTime } from '../expiry-arguments.js';
import { areConditionsMet, type ExpiryConditions } from '../keys/set-expiry.js';
import { noteEvents } from '../noted-events.js';

const NO_FIELD = -2;
/** The per-field replies of HEXPIRE. */
const UNCHANGED = 0;
const CHANGED = 1;
const REMOVED = 2;
/** The reply of HTTL and HPERSIST for a field without an expiry. */
const NO_EXPIRY = -1;

const NO_FIELDS = ErrorReply.of(
  'WRONG_ARGUMENTS',
  'Mandatory argument FIELDS is missing or not at the right position',
);
const NO_COUNT = ErrorReply.of('WRONG_ARGUMENTS', 'Parameter `numFields` should be greater than 0');
const OTHER_COUNT = ErrorReply.of(
  'WRONG_ARGUMENTS',
  'The `numfields` parameter must match the number of arguments',
);
const NEGATIVE = ErrorReply.of('WRONG_ARGUMENTS', 'invalid expire time, must be >= 0');

/** Parses `FIELDS count field...`, which begins at argument `at`. */
export function parseFields(
  args: readonly Buffer[],
  at: number,
  wrongCount = NO_COUNT,
): readonly Buffer[] | ErrorReply {
  if (args[at] === undefined || !isKeyword(args[at], 'FIELDS')) return NO_FIELDS;
  const count = args[at + 1] === undefined ? undefined : parseInteger(args[at + 1]!);
  if (count === undefined || count < 1) return wrongCount;
  return args.length - at - 2 === count ? args.slice(at + 2) : OTHER_COUNT;
}

const CONDITIONS: readonly (readonly [string, keyof ExpiryConditions])[] = [
  ['NX', 'withoutExpiry'],
  ['XX', 'withExpiry'],
  ['GT', 'later'],
  ['LT', 'earlier'],
];

interface Expiry {
  readonly atMs: number;
  readonly conditions: ExpiryConditions;
  readonly fields: readonly Buffer[];
}

export function parseFieldExpiry(
  argument: Buffer,
  unit: ExpiryUnit,
  clock: ExpiryClock,
  commandName: string,
): number | ErrorReply {
  const time = parseInteger(argument);
  return time !== undefined && time < 0
    ? NEGATIVE
    : parseExpiryTime(argument, unit, clock, false, commandName);
}

function parseExpiry(
  args: readonly Buffer[],
  unit: ExpiryUnit,
  clock: ExpiryClock,
  commandName: string,
): Expiry | ErrorReply {
  const wanted = CONDITIONS.find(([keyword]) => args[2] !== undefined && isKeyword(args[2], keyword));
  const conditions = { withoutExpiry: false, withExpiry: false, later: false, earlier: false };
  if (wanted !== undefined) conditions[wanted[1]] = true;
  const fields = parseFields(args, wanted === undefined ? 2 : 3);
  const atMs = parseFieldExpiry(args[1]!, unit, clock, commandName);
  if (atMs instanceof ErrorReply) return atMs;
  return fields instanceof ErrorReply ? fields : { atMs, conditions, fields };
}

function expireFields(context: ExecutionContext, key: Buffer, expiry: Expiry): Reply {
  const { keyspace, nowMs } = context;
  const { atMs, conditions, fields } = expiry;
  const hash = Hash.find(keyspace, key);
  if (hash === undefined) return fields.map(() => NO_FIELD);
  const replies = fields.map((field) => {
    const record = hash.get(field);
    if (record === undefined) return NO_FIELD;
    if (!areConditionsMet(conditions, record.expiresAtMs, atMs)) return UNCHANGED;
    if (atMs <= nowMs) {
      hash.remove(field);
      return REMOVED;
    }
    hash.set(field, record.value, atMs);
    return CHANGED;
  });
  if (atMs <= nowMs) noteEvents(context, 'hdel');
  if (replies.some((reply) => reply > 0)) hash.save();
  return replies;
}

/** What the four commands that set an expiry share. */
export function fieldExpiryCommand(
  commandName: string,
  unit: ExpiryUnit,
): Required<Pick<CommandDefinition, 'validate' | 'execute'>> {
  return {
    validate(args, level = HIGHEST_LEVEL) {
      const expiry = parseExpiry(args, unit, { nowMs: 0, level }, commandName);
      return expiry instanceof ErrorReply ? expiry : undefined;
    },
    execute(context, args) {
      const expiry = parseExpiry(args, unit, context, commandName);
      return expiry instanceof ErrorReply ? expiry : expireFields(context, args[0]!, expiry);
    },
  };
}

/** Rounded up, so that a field never seems to expire earlier than it does. */
export function toSeconds(milliseconds: number): number {
  return Math.ceil(milliseconds / 1000);
}

/** The shared part of the commands that report an expiry. `shown` converts the expiry time, in milliseconds, to the reply. */
export function fieldTimeCommand(
  shown: (expiresAtMs: number, nowMs: number) => number,
): Required<Pick<CommandDefinition, 'validate' | 'execute'>> {
  return {
    validate: checkFieldList,
    execute({ keyspace, nowMs }, args) {
      const fields = parseFields(args, 1);
      if (fields instanceof ErrorReply) return fields;
      const hash = Hash.find(keyspace, args[0]!);
      return fields.map((field) => {
        const record = hash?.get(field);
        if (record === undefined) return NO_FIELD;
        return record.expiresAtMs === 0 ? NO_EXPIRY : shown(record.expiresAtMs, nowMs);
      });
    },
  };
}

export function checkFieldList(args: readonly Buffer[]): ErrorReply | undefined {
  const fields = parseFields(args, 1);
  return fields instanceof ErrorReply ? fields : undefined;
}

/** HPERSIST. */
export function persistFields({ keyspace }: ExecutionContext, args: readonly Buffer[]): Reply {
  const fields = parseFields(args, 1);
  if (fields instanceof ErrorReply) return fields;
  const hash = Hash.find(keyspace, args[0]!);
  const replies = fields.map((field) => {
    const record = hash?.get(field);
    if (record === undefined) return NO_FIELD;
    if (record.expiresAtMs === 0) return NO_EXPIRY;
    hash?.set(field, record.value);
    return CHANGED;
  });
  if (replies.includes(CHANGED)) hash?.save();
  return replies;
}
