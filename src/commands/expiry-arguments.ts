/**
 * Expiry arguments: the units and bases that SET, GETEX, SETEX and EXPIRE share, with Redis's checks in Redis's order.
 *
 * Difference from Redis: Redis keeps expiry in 64 bits; Quoin keeps safe integers (until the year 287396). A later time is stored
 * as the greatest safe integer. Level 1 rejects it as an invalid expire time.
 */
import { acceptsLatestExpiry } from '../base/legacy/entry-rules.js';
import { getLevel, HIGHEST_LEVEL } from '../base/levels.js';
import {
  encodeInteger,
  INT64_MAX,
  INT64_MIN,
  invalidExpireTime,
  isKeyword,
  NOT_AN_INTEGER,
  parseInteger,
} from '../keyspace/arguments.js';
import { ErrorReply } from '../keyspace/reply.js';
import type { ExecutionContext } from './definition.js';

export interface ExpiryUnit {
  readonly seconds: boolean;
  /** Counted from 1970 rather than from now. */
  readonly absolute: boolean;
}

export type ExpiryClock = Pick<ExecutionContext, 'nowMs' | 'level'>;

export const EX: ExpiryUnit = { seconds: true, absolute: false };
export const PX: ExpiryUnit = { seconds: false, absolute: false };
export const EXAT: ExpiryUnit = { seconds: true, absolute: true };
export const PXAT: ExpiryUnit = { seconds: false, absolute: true };

const PXAT_ARG = Buffer.from('PXAT');

const INT64_MAX_SECONDS = INT64_MAX / 1000n;
const INT64_MIN_SECONDS = INT64_MIN / 1000n;

/** Returns the unit that an option such as EX names. */
export function parseExpiryUnit(arg: Buffer): ExpiryUnit | undefined {
  if (isKeyword(arg, 'EX')) return EX;
  if (isKeyword(arg, 'PX')) return PX;
  if (isKeyword(arg, 'EXAT')) return EXAT;
  if (isKeyword(arg, 'PXAT')) return PXAT;
  return undefined;
}

/**
 * The absolute expiry for an argument at the clock's time. With `positiveOnly` zero and less are rejected (SET and similar
 * commands); without it they are times in the past (EXPIRE).
 */
export function parseExpiryTime(
  argument: Buffer,
  unit: ExpiryUnit,
  clock: ExpiryClock,
  positiveOnly: boolean,
  commandName: string,
): number | ErrorReply {
  const value = parseInteger(argument);
  if (value === undefined) return NOT_AN_INTEGER;
  if (positiveOnly && value <= 0) return invalidExpireTime(commandName);
  if (unit.seconds && (value > INT64_MAX_SECONDS || value < INT64_MIN_SECONDS))
    return invalidExpireTime(commandName);
  const [scale, fromMs] = [unit.seconds ? 1000 : 1, unit.absolute ? 0 : clock.nowMs];
  // A time so far before 1970 that it is not a safe number is equivalent to any other past time.
  if (typeof value === 'bigint' && value < 0n) return Number.MIN_SAFE_INTEGER;
  const at = Number(value) * scale + fromMs;
  if (at <= Number.MAX_SAFE_INTEGER) return Math.max(at, Number.MIN_SAFE_INTEGER);
  const overflows = BigInt(value) * BigInt(scale) + BigInt(Math.floor(fromMs)) > INT64_MAX;
  return !overflows && acceptsLatestExpiry(getLevel(clock))
    ? Number.MAX_SAFE_INTEGER
    : invalidExpireTime(commandName);
}

/** Rejects an expiry argument that is invalid at any time. */
export function checkExpiry(
  argument: Buffer,
  unit: ExpiryUnit,
  positiveOnly: boolean,
  commandName: string,
  level = HIGHEST_LEVEL,
): ErrorReply | undefined {
  const at = parseExpiryTime(argument, unit, { nowMs: 0, level }, positiveOnly, commandName);
  return at instanceof ErrorReply ? at : undefined;
}

/** An absolute time in milliseconds for a clock that is `aheadMs` ahead; undefined when the clock makes no difference. */
export function expiryOnOtherClock(argument: Buffer, unit: ExpiryUnit, aheadMs: number): Buffer | undefined {
  const value = parseInteger(argument);
  // The argument will be rejected, or is in the past for any clock.
  if (typeof value !== 'number' || value <= 0) return undefined;
  const at = (unit.seconds ? value * 1000 : value) + aheadMs;
  return at > Number.MAX_SAFE_INTEGER ? undefined : encodeInteger(Math.max(1, at));
}

/** `expiryOnOtherClock` for SET's and GETEX's options, which begin at `first`. */
export function optionsOnOtherClock(
  args: readonly Buffer[],
  first: number,
  aheadMs: number,
): readonly Buffer[] | undefined {
  let translated: Buffer[] | undefined;
  for (let i = first; i + 1 < args.length; i++) {
    const unit = parseExpiryUnit(args[i]!);
    if (unit === undefined) continue;
    // A second unit is rejected by the command, so a relative unit means that there is nothing to translate.
    if (!unit.absolute) return undefined;
    const at = expiryOnOtherClock(args[i + 1]!, unit, aheadMs);
    if (at === undefined) return undefined;
    translated ??= [...args];
    translated[i] = PXAT_ARG;
    translated[++i] = at;
  }
  return translated;
}

/** Writes a key, unless it has already expired. */
export function putUnlessExpired(
  context: ExecutionContext,
  key: Buffer,
  value: Buffer,
  expiresAtMs: number,
): void {
  if (expiresAtMs !== 0 && expiresAtMs <= context.nowMs) context.keyspace.remove(key);
  else context.keyspace.put(key, value, expiresAtMs);
}
