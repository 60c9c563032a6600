/** Estimates the number of elements in a dump from its headers, without decoding or decompressing it (`work-estimate.ts`). */
import { ByteReader } from '../../base/encoding/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { UNKNOWN_COUNT } from './compact-lists.js';
import { DumpReader } from './dump-reader.js';
import { PLAIN_NODE, RDB_TYPE, STREAM_EDITIONS } from './value-codec.js';

const BYTES_PER_ELEMENT = 64;
/** An entry of a stream has flags, the two parts of its id, a value and a length. */
const MIN_STRINGS_PER_ENTRY = 5;
/** The offsets of the counts in the headers. */
const LISTPACK_COUNT_AT = 4;
const INTSET_COUNT_AT = 4;
const ZIPLIST_COUNT_AT = 8;

/** Throws `DecodeError`. */
export function estimateDump(dump: Buffer): number {
  const rdbType = dump[0];
  if (rdbType === undefined || rdbType === RDB_TYPE.string) return 0;
  // The size stands in for what no header counts, such as the pending entries of a stream.
  return Math.max(
    countElements(new DumpReader(dump.subarray(1)), rdbType),
    Math.floor(dump.length / BYTES_PER_ELEMENT),
  );
}

function countElements(reader: DumpReader, rdbType: number): number {
  if (rdbType === RDB_TYPE.expiringHash || rdbType === RDB_TYPE.expiringHashListpack) reader.int64();
  switch (rdbType) {
    case RDB_TYPE.list:
    case RDB_TYPE.set:
    case RDB_TYPE.hash:
    case RDB_TYPE.expiringHash:
    case RDB_TYPE.valkeyExpiringHash:
    case RDB_TYPE.zset:
    case RDB_TYPE.zsetWithTextScores:
      // Each element takes at least one byte, so a greater count is reported as a malformed dump.
      return Math.min(reader.length(), reader.remainingBytes);
    case RDB_TYPE.setIntset: {
      const { sizeBytes, start } = reader.skipString();
      return Math.min(sizeBytes, new ByteReader(start, INTSET_COUNT_AT).u32());
    }
    case RDB_TYPE.setListpack:
    case RDB_TYPE.hashListpack:
    case RDB_TYPE.expiringHashListpack:
    case RDB_TYPE.zsetListpack:
      return skipCompactList(reader, LISTPACK_COUNT_AT);
    case RDB_TYPE.listZiplist:
    case RDB_TYPE.hashZiplist:
    case RDB_TYPE.zsetZiplist:
      return skipCompactList(reader, ZIPLIST_COUNT_AT);
    case RDB_TYPE.hashZipmap:
      return Math.floor(reader.skipString().sizeBytes / 3);
    case RDB_TYPE.listOfZiplists:
      return sumNodes(reader, () => skipCompactList(reader, ZIPLIST_COUNT_AT));
    case RDB_TYPE.listOfListpacks:
      return sumNodes(reader, () => {
        if (reader.length() !== PLAIN_NODE) return skipCompactList(reader, LISTPACK_COUNT_AT);
        reader.skipString();
        return 1;
      });
    default:
      if (!STREAM_EDITIONS.has(rdbType)) return 0;
      return sumNodes(reader, () => {
        reader.skipString();
        return Math.ceil(skipCompactList(reader, LISTPACK_COUNT_AT) / MIN_STRINGS_PER_ENTRY);
      });
  }
}

/** Returns the number of entries, or an upper bound where the header cannot hold that number. */
function skipCompactList(reader: DumpReader, countAt: number): number {
  const { sizeBytes, start } = reader.skipString();
  const count = new ByteReader(start, countAt).u16();
  return count === UNKNOWN_COUNT ? Math.floor(sizeBytes / 2) : count;
}

/** The sum stops at the limit of a command, because the exact count no longer matters there. */
function sumNodes(reader: DumpReader, skipNode: () => number): number {
  let count = 0;
  for (let left = reader.length(); left > 0 && count <= LIMITS.maxCommandElements; left--)
    count += Math.max(1, skipNode());
  return count;
}
