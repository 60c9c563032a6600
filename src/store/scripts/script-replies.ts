/** Converts replies of commands to values of scripts, and the results of scripts to replies, as Redis does. */

import { ByteSpan } from '../../base/encoding/byte-span.js';
import { encodeLatin1 } from '../../base/encoding/short-bytes.js';
import { followsRedis7 } from '../../base/legacy/entry-rules.js';
import { LIMITS } from '../../base/limits.js';
import { SpanReply } from '../../keyspace/packed-replies.js';
import {
  BigNumberReply,
  DoubleReply,
  ErrorReply,
  FormattedReply,
  isMemberList,
  MapReply,
  NullArray,
  type Reply,
  type ReplyMember,
  type ReplyShape,
  SetReply,
  SimpleString,
  splitAggregate,
  VerbatimReply,
} from '../../keyspace/reply.js';
import type { Spend } from '../../keyspace/undo-list.js';
import type { Meter } from '../../lua/meter.js';
import { NULL_POINTER } from '../../lua/pointer.js';
import { LuaTable } from '../../lua/table.js';
import type { LuaValue } from '../../lua/values.js';
import { formatScore } from '../../types/scores.js';
import { SpanDecoder } from './span-decoder.js';

/** Deeper results are cut off: a table may contain itself. */
const MAX_DEPTH = 100;
const TOO_DEEP = ErrorReply.of('WRONG_ARGUMENTS', 'reached lua stack limit');
/** What each member adds to the size of a reply, besides its bytes. */
const BYTES_PER_MEMBER = 32;
const BYTES_PER_TABLE = 64;

function field(name: string, value: LuaValue): LuaTable {
  return new LuaTable([], 1).with(name, value);
}

/** Converts the replies that one script gets from its commands to Lua values. */
export class ReplyConverter {
  readonly #level: number;
  readonly #spend: Spend;
  readonly #spans = new SpanDecoder();
  #isResp3 = false;

  constructor(level: number, spend: Spend) {
    this.#level = level;
    this.#spend = spend;
  }

  /** `protocol` is the RESP version that the script has chosen. */
  toLuaValue(reply: Reply, protocol: 2 | 3): LuaValue {
    this.#isResp3 = protocol === 3;
    this.#spans.reset();
    return this.#convert(reply);
  }

  #convert(member: ReplyMember): LuaValue {
    if (member instanceof ByteSpan) {
      this.#spend(member.length + BYTES_PER_MEMBER);
      return this.#spans.decode(member);
    }
    return isMemberList(member) ? this.#convertAggregate('array', member) : this.#convertOther(member);
  }

  #convertOther(reply: Reply): LuaValue {
    const isResp3 = this.#isResp3;
    if (Buffer.isBuffer(reply)) {
      this.#spend(reply.length + BYTES_PER_MEMBER);
      return reply.toString('latin1');
    }
    if (reply === null || reply instanceof NullArray) return isResp3 ? undefined : false;
    if (typeof reply === 'number') return reply;
    if (typeof reply === 'bigint') return Number(reply);
    if (typeof reply === 'boolean') return isResp3 ? reply : Number(reply);
    if (reply instanceof SimpleString) return field('ok', reply.text);
    if (reply instanceof ErrorReply) return field('err', reply.text);
    if (reply instanceof DoubleReply) {
      if (isResp3) return field('double', reply.value);
      // Level 1 has JavaScript's `Infinity` instead of `inf`.
      return followsRedis7(this.#level) ? formatScore(reply.value) : String(reply.value);
    }
    if (reply instanceof VerbatimReply) {
      const text = Buffer.from(reply.text).toString('latin1');
      return isResp3 ? field('verbatim_string', field('format', 'txt').with('string', text)) : text;
    }
    const aggregate = reply instanceof SpanReply ? reply : splitAggregate(reply);
    if (aggregate !== undefined) return this.#convertAggregate(aggregate.shape, aggregate.members);
    this.#spend(BYTES_PER_TABLE);
    return undefined;
  }

  #convertAggregate(shape: ReplyShape, members: readonly ReplyMember[]): LuaTable {
    const pairs = members as readonly (readonly [ReplyMember, ReplyMember])[];
    if (shape === 'array') this.#spend(BYTES_PER_TABLE);
    else if (this.#isResp3 && shape !== 'pairs') {
      const table = new LuaTable();
      if (shape === 'set')
        for (const member of members) table.set(this.#convert(member) ?? NULL_POINTER, true);
      else
        for (const [key, value] of pairs) table.set(this.#convert(key) ?? NULL_POINTER, this.#convert(value));
      return field(shape === 'set' ? 'set' : 'map', table);
    }
    if (this.#isResp3 || (shape !== 'map' && shape !== 'pairs'))
      return new LuaTable(members.map((member) => this.#convert(member)));
    const values: LuaValue[] = [];
    for (const pair of pairs) values.push(this.#convert(pair[0]), this.#convert(pair[1]));
    return new LuaTable(values);
  }
}

/** Replaces CR and LF with spaces, since a status or error reply must be a single line. */
export function toSingleLine(text: string): string {
  const bytes = Buffer.from(text, 'latin1');
  if (/[\r\n]/.test(text))
    for (let i = 0; i < bytes.length; i++) if (bytes[i] === 0x0d || bytes[i] === 0x0a) bytes[i] = 0x20;
  return bytes.toString('utf8');
}

/** Converts the result of a script. */
export function toReply(result: LuaValue, protocol: 2 | 3, meter: Meter): Reply {
  // A table can hold the same large value many times, so a reply can be far larger than the script's memory.
  let sizeBytes = 0;
  const grow = (bytes: number): void => {
    sizeBytes += bytes;
    if (sizeBytes > LIMITS.maxScriptReplyBytes) meter.end('its reply is too large');
  };
  const toLine = (text: string): string => {
    grow(text.length);
    meter.work(text.length >> 2, text.length);
    return toSingleLine(text);
  };
  const toTypedString = (table: LuaTable): Reply | undefined => {
    const digits = table.get('big_number');
    if (typeof digits === 'string') return new BigNumberReply(toLine(digits));
    const verbatim = table.get('verbatim_string');
    if (!(verbatim instanceof LuaTable)) return undefined;
    const [format, text] = [verbatim.get('format'), verbatim.get('string')];
    if (typeof format !== 'string' || typeof text !== 'string') return undefined;
    meter.spendBytes(text.length + format.length);
    grow(text.length);
    return new FormattedReply(format.slice(0, 3).padEnd(3), Buffer.from(text, 'latin1'));
  };
  const convert = (value: LuaValue, depth: number): Reply => {
    grow(BYTES_PER_MEMBER);
    meter.work(4);
    if (typeof value === 'string') {
      meter.spendBytes(value.length + BYTES_PER_MEMBER);
      grow(value.length);
      return encodeLatin1(value);
    }
    if (typeof value === 'number') return toIntegerReply(value);
    if (typeof value === 'boolean') return protocol === 3 ? value : value ? 1 : null;
    if (!(value instanceof LuaTable)) return null;
    if (depth > MAX_DEPTH) return TOO_DEEP;
    meter.spendBytes(BYTES_PER_TABLE);
    const special =
      toScalar(value, toLine) ??
      (followsRedis7(meter.clusterLevel) ? toTypedString(value) : undefined) ??
      toMapOrSet(value, (member) => convert(member, depth + 1));
    if (special !== undefined) return special;
    const members: Reply[] = [];
    for (let i = 1; ; i++) {
      const member = value.get(i);
      if (member === undefined) return members;
      members.push(convert(member, depth + 1));
    }
  };
  return convert(result, 0);
}

/** Converts a table with the field `err`, `ok` or `double`, which stands for a single value rather than an array. */
function toScalar(table: LuaTable, toLine: (text: string) => string): Reply | undefined {
  const error = table.get('err');
  if (typeof error === 'string') return new ErrorReply('WRONG_ARGUMENTS', toLine(error));
  const status = table.get('ok');
  if (typeof status === 'string') return new SimpleString(toLine(status));
  const double = table.get('double');
  return typeof double === 'number' ? new DoubleReply(double) : undefined;
}

function toMapOrSet(table: LuaTable, convert: (member: LuaValue) => Reply): Reply | undefined {
  const map = table.get('map');
  if (map instanceof LuaTable) {
    const entries: [Reply, Reply][] = [];
    for (let pair = map.next(undefined); pair; pair = map.next(pair[0]))
      entries.push([convert(pair[0]), convert(pair[1])]);
    return new MapReply(entries);
  }
  const set = table.get('set');
  if (!(set instanceof LuaTable)) return undefined;
  const members: Reply[] = [];
  for (let pair = set.next(undefined); pair; pair = set.next(pair[0])) members.push(convert(pair[0]));
  return new SetReply(members);
}

/** Numbers are truncated, not rounded. */
function toIntegerReply(value: number): Reply {
  const whole = Math.trunc(value) + 0;
  if (Number.isSafeInteger(whole)) return whole;
  return Math.abs(whole) < 2 ** 63 ? BigInt(whole) : -(2n ** 63n);
}
