/**
 * The fields of a hash or the members of a set, in one section. Their names begin with their hashes, so a scan can resume at a
 * numeric cursor, and finds every member that exists throughout the scan, whatever else is added or removed.
 * `api/operations/element-pages.ts` makes such cursors too.
 *
 *   name = hash u32 | member
 */

import type { ByteSpan } from '../base/encoding/byte-span.js';
import { copyBytes } from '../base/encoding/short-bytes.js';
import { LIMITS } from '../base/limits.js';
import { hash32 } from '../base/slots.js';
import { clampToSafe, isKeyword, NOT_AN_INTEGER, parseInteger, SYNTAX_ERROR } from '../keyspace/arguments.js';
import { GlobPattern } from '../keyspace/glob.js';
import { ErrorReply, type Reply } from '../keyspace/reply.js';
import type { Section } from './collections/section.js';

const HASH_BYTES = 4;
const LAST_HASH = 2 ** 32 - 1;
const INVALID_CURSOR = ErrorReply.of('WRONG_ARGUMENTS', 'invalid cursor');
const DEFAULT_COUNT = 10;

export function memberName(member: Buffer): Buffer {
  const name = Buffer.allocUnsafe(HASH_BYTES + member.length);
  name.writeUInt32BE(hash32(member));
  copyBytes(member, 0, member.length, name, HASH_BYTES);
  return name;
}

export function decodeMember(name: Buffer): Buffer {
  return name.subarray(HASH_BYTES);
}

export function decodeMemberSpan(name: ByteSpan): ByteSpan {
  return name.skip(HASH_BYTES);
}

function hashName(hash: number): Buffer {
  const name = Buffer.allocUnsafe(HASH_BYTES);
  name.writeUInt32BE(hash);
  return name;
}

/** The options of HSCAN, SSCAN and ZSCAN. */
export interface MemberScan {
  /** The hash to continue at. */
  readonly from: number;
  readonly count: number;
  readonly pattern: GlobPattern | undefined;
  readonly withoutValues: boolean;
}

/** The reply to a scan of a key that does not exist. */
export const EMPTY_SCAN_REPLY: Reply = [Buffer.from('0'), []];

/** Checks only the cursor, because Redis checks the other arguments only if the key exists. */
export function checkCursor(cursor: Buffer): ErrorReply | undefined {
  const value = parseInteger(cursor);
  return value === undefined || value < 0 ? INVALID_CURSOR : undefined;
}

/** `args` holds the cursor and the arguments after it. */
export function parseMemberScan(args: readonly Buffer[], mayOmitValues = false): MemberScan | ErrorReply {
  const cursor = parseInteger(args[0]!);
  if (cursor === undefined || cursor < 0) return INVALID_CURSOR;
  let count = DEFAULT_COUNT;
  let pattern: GlobPattern | undefined;
  let withoutValues = false;
  for (let i = 1; i < args.length; i++) {
    const argument = args[i + 1];
    if (mayOmitValues && isKeyword(args[i]!, 'NOVALUES')) {
      withoutValues = true;
      continue;
    }
    if (argument === undefined) return SYNTAX_ERROR;
    if (isKeyword(args[i]!, 'COUNT')) {
      const wanted = parseInteger(argument);
      if (wanted === undefined) return NOT_AN_INTEGER;
      if (wanted < 1) return SYNTAX_ERROR;
      count = Math.min(clampToSafe(wanted), LIMITS.maxScanKeys);
    } else if (isKeyword(args[i]!, 'MATCH')) pattern = new GlobPattern(argument);
    else return SYNTAX_ERROR;
    i++;
  }
  return { from: clampToSafe(cursor), count, pattern, withoutValues };
}

export interface ScannedMembers {
  /** The next cursor, or 0 when the scan is complete. */
  readonly next: number;
  readonly members: readonly Buffer[];
}

/** The next members, about as many as were asked for. Members of equal hash are never separated. */
export function scanMembers(section: Section, { from, count, pattern }: MemberScan): ScannedMembers {
  const members: Buffer[] = [];
  let next = 0;
  // An inline collection is returned whole, as in Redis. A scan that began before it was inline gets the members from its cursor
  // on.
  let left = section.isInline ? Number.POSITIVE_INFINITY : count;
  let last = -1;
  if (from > LAST_HASH) return { next, members };
  section.walk(
    (name) => {
      const hash = name.readUInt32BE();
      if (left <= 0 && hash !== last) {
        next = hash;
        return false;
      }
      last = hash;
      left--;
      const member = decodeMember(name);
      if (pattern === undefined || pattern.matches(member)) members.push(member);
      return true;
    },
    { from: hashName(from) },
  );
  return { next, members };
}

/** Completes a scan in one step, in the order of the given members. */
export function scanWhole(members: readonly Buffer[], { pattern }: MemberScan): ScannedMembers {
  return { next: 0, members: members.filter((member) => pattern?.matches(member) ?? true) };
}
