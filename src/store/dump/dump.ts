/**
 * DUMP and RESTORE: a value in Redis's own format (RDB), so that tools copy keys between Redis and Quoin.
 *
 *   dump = type u8 | value | version u16 | CRC-64 of all before it
 *
 * What is written here are the plain forms, which every Redis since 3.2 reads; streams need Redis 7.0.
 */
import { ByteWriter, DecodeError } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { Hash } from '../collections/hash.js';
import { List } from '../collections/list.js';
import { MemberSet } from '../collections/member-set.js';
import { parseScore } from '../collections/scores.js';
import { type ScoredMember, SortedSet } from '../collections/sorted-set.js';
import { headIn } from '../collections/stored-value.js';
import { Stream } from '../collections/stream.js';
import type { KeySpace } from '../command.js';
import { stringUnder } from '../pieces/pieced-string.js';
import { ErrorReply } from '../reply.js';
import { crc64 } from './crc64.js';
import { DumpReader, intsetIn, listpackIn } from './dump-reader.js';
import { writeLength, writeStrings } from './dump-writer.js';
import { type DumpedStream, readStream, restoreStream, writeStream } from './stream-dump.js';

const WRITTEN_VERSION = 7;
const WRITTEN_VERSION_OF_STREAMS = 10;
/** Of Redis 7.4. */
const LATEST_VERSION = 12;
const CHECKSUM_BYTES = 8;
const FOOTER_BYTES = 2 + CHECKSUM_BYTES;

/** What the first byte says. */
const FORM = {
  string: 0,
  list: 1,
  set: 2,
  hash: 4,
  sortedSet: 5,
  integers: 11,
  stream1: 15,
  compactHash: 16,
  compactSortedSet: 17,
  compactList: 18,
  stream2: 19,
  compactSet: 20,
  stream3: 21,
} as const;

/** In a compact list: the next element is a string of its own, and not several in a listpack. */
const ALONE = 1;

const BYTES_PER_ELEMENT = 64;
/** An entry of a stream has flags, the two parts of its id, a value and a length. */
const MIN_STRINGS_PER_ENTRY = 5;

const WRONG_FOOTER = ErrorReply.of('WRONG_ARGUMENTS', 'DUMP payload version or checksum are wrong');
const BAD_FORMAT = ErrorReply.of('WRONG_ARGUMENTS', 'Bad data format');

/** Undefined: there is no such key. */
export function dumpOf(keyspace: KeySpace, key: Buffer): Buffer | undefined {
  const record = keyspace.find(key);
  if (record === undefined) return undefined;
  const writer = new ByteWriter(64 + record.value.length);
  const type = headIn(record.value)?.type;
  if (type === undefined) {
    writer.u8(FORM.string);
    writeStrings(writer, [stringUnder(keyspace, key, record)]);
  } else if (type === 'hash') {
    const entries = [...(Hash.find(keyspace, key)?.entries() ?? [])];
    writer.u8(FORM.hash);
    writeLength(writer, entries.length);
    for (const [field, { value }] of entries) writeStrings(writer, [field, value]);
  } else if (type === 'set') {
    const members = MemberSet.find(keyspace, key)?.all() ?? [];
    writer.u8(FORM.set);
    writeLength(writer, members.length);
    writeStrings(writer, members);
  } else if (type === 'list') {
    const elements = List.find(keyspace, key)?.all() ?? [];
    writer.u8(FORM.list);
    writeLength(writer, elements.length);
    writeStrings(writer, elements);
  } else if (type === 'zset') {
    const members = SortedSet.find(keyspace, key)?.all() ?? [];
    writer.u8(FORM.sortedSet);
    writeLength(writer, members.length);
    for (const { member, score } of members) {
      writeStrings(writer, [member]);
      writer.f64(score);
    }
  } else {
    writer.u8(FORM.stream2);
    writeStream(writer, Stream.open(keyspace, key));
  }
  writer.u16(type === 'stream' ? WRITTEN_VERSION_OF_STREAMS : WRITTEN_VERSION);
  writer.raw(crc64(writer.view()));
  return writer.take();
}

export function checkDump(dump: Buffer): ErrorReply | undefined {
  if (dump.length < FOOTER_BYTES) return WRONG_FOOTER;
  const end = dump.length - CHECKSUM_BYTES;
  const isKnown = dump.readUInt16LE(end - 2) <= LATEST_VERSION;
  return isKnown && crc64(dump.subarray(0, end)).equals(dump.subarray(end)) ? undefined : WRONG_FOOTER;
}

type Restored =
  | { readonly type: 'string'; readonly value: Buffer }
  | { readonly type: 'hash'; readonly pairs: readonly Buffer[] }
  | { readonly type: 'set'; readonly members: readonly Buffer[] }
  | { readonly type: 'list'; readonly elements: readonly Buffer[] }
  | { readonly type: 'zset'; readonly scored: readonly ScoredMember[] }
  | { readonly type: 'stream'; readonly stream: DumpedStream };

/** The value of a dump that `checkDump` has accepted. */
export function readDump(dump: Buffer): Restored | ErrorReply {
  try {
    const reader = new DumpReader(dump.subarray(1, dump.length - FOOTER_BYTES));
    const restored = readValue(reader, dump[0]!);
    reader.end();
    return restored.type === 'hash' && restored.pairs.length % 2 !== 0 ? BAD_FORMAT : restored;
  } catch (error) {
    if (error instanceof DecodeError) return BAD_FORMAT;
    throw error;
  }
}

/** Estimates the number of elements in a dump from its headers. Throws `DecodeError`. */
export function estimateDump(dump: Buffer): number {
  const form = dump[0];
  if (form === undefined || form === FORM.string) return 0;
  // The size stands in for what no header counts, such as the pending entries of a stream.
  return Math.max(
    countInHeaders(new DumpReader(dump.subarray(1)), form),
    Math.floor(dump.length / BYTES_PER_ELEMENT),
  );
}

function countInHeaders(reader: DumpReader, form: number): number {
  switch (form) {
    case FORM.list:
    case FORM.set:
    case FORM.hash:
    case FORM.sortedSet:
      // Each element takes at least one byte, so a greater count is reported as a malformed dump.
      return Math.min(reader.length(), reader.remainingBytes);
    case FORM.integers:
      return reader.skipIntset();
    case FORM.compactSet:
    case FORM.compactHash:
    case FORM.compactSortedSet:
      return reader.skipListpack();
    case FORM.compactList:
      return countInNodes(reader, () => {
        if (reader.length() !== ALONE) return reader.skipListpack();
        reader.skipString();
        return 1;
      });
    case FORM.stream1:
    case FORM.stream2:
    case FORM.stream3:
      return countInNodes(reader, () => {
        reader.skipString();
        return Math.ceil(reader.skipListpack() / MIN_STRINGS_PER_ENTRY);
      });
    default:
      return 0;
  }
}

/** It stops at the limit of a command, because the exact count no longer matters there. */
function countInNodes(reader: DumpReader, skipNode: () => number): number {
  let count = 0;
  for (let left = reader.length(); left > 0 && count <= LIMITS.maxCommandElements; left--)
    count += Math.max(1, skipNode());
  return count;
}

function readValue(reader: DumpReader, form: number): Restored {
  switch (form) {
    case FORM.string:
      return { type: 'string', value: reader.string() };
    case FORM.hash:
      return { type: 'hash', pairs: reader.strings(reader.length() * 2) };
    case FORM.compactHash:
      return { type: 'hash', pairs: listpackIn(reader.string()) };
    case FORM.set:
      return { type: 'set', members: reader.strings(reader.length()) };
    case FORM.compactSet:
      return { type: 'set', members: listpackIn(reader.string()) };
    case FORM.integers:
      return { type: 'set', members: intsetIn(reader.string()) };
    case FORM.list:
      return { type: 'list', elements: reader.strings(reader.length()) };
    case FORM.compactList:
      return { type: 'list', elements: readCompactList(reader) };
    case FORM.sortedSet: {
      const scored: ScoredMember[] = [];
      for (let left = reader.length(); left > 0; left--)
        scored.push({ member: reader.string(), score: reader.double() });
      return { type: 'zset', scored };
    }
    case FORM.compactSortedSet:
      return { type: 'zset', scored: scoredIn(listpackIn(reader.string())) };
    case FORM.stream1:
      return { type: 'stream', stream: readStream(reader, 1) };
    case FORM.stream2:
      return { type: 'stream', stream: readStream(reader, 2) };
    case FORM.stream3:
      return { type: 'stream', stream: readStream(reader, 3) };
    default:
      throw new DecodeError(`form ${form} of a dump is not known`);
  }
}

/** Members and their scores in turns. */
function scoredIn(strings: readonly Buffer[]): ScoredMember[] {
  const scored: ScoredMember[] = [];
  for (let i = 0; i < strings.length; i += 2) {
    const score = strings[i + 1] && parseScore(strings[i + 1]!);
    if (score === undefined) throw new DecodeError('a member of a dump has no score');
    scored.push({ member: strings[i]!, score });
  }
  return scored;
}

function readCompactList(reader: DumpReader): Buffer[] {
  const elements: Buffer[] = [];
  for (let left = reader.length(); left > 0; left--) {
    const isAlone = reader.length() === ALONE;
    const node = reader.string();
    if (isAlone) elements.push(node);
    else for (const element of listpackIn(node)) elements.push(element);
  }
  return elements;
}

/** Gives the value to a key, which must be absent. */
export function restoreValue(keyspace: KeySpace, key: Buffer, restored: Restored, expiresAtMs: number): void {
  if (restored.type === 'string') {
    keyspace.put(key, restored.value, expiresAtMs);
    return;
  }
  if (restored.type === 'set') MemberSet.store(keyspace, key, restored.members);
  else if (restored.type === 'zset') SortedSet.store(keyspace, key, restored.scored);
  else if (restored.type === 'stream') restoreStream(Stream.open(keyspace, key), restored.stream);
  else if (restored.type === 'list') {
    const list = List.open(keyspace, key);
    list.append(restored.elements);
    list.save();
  } else {
    const { pairs } = restored;
    const hash = Hash.open(keyspace, key);
    hash.addMany(pairs.length / 2, () => {
      for (let i = 0; i < pairs.length; i += 2) hash.set(pairs[i]!, pairs[i + 1]!);
    });
    hash.save();
  }
  keyspace.setExpiry(key, expiresAtMs);
}
