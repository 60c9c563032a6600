/**
 * COPY source destination [DB index] [REPLACE]
 *
 * Unlike in Redis, keys cannot be copied to another bucket, so the only valid index is that of the bucket itself. Elements that
 * are not inline are copied one by one.
 */
import { getLevel } from '../../base/levels.js';
import {
  type Integer,
  isKeyword,
  NOT_AN_INTEGER,
  parseInteger,
  SYNTAX_ERROR,
} from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { copyElements } from '../../types/collections/copying.js';
import { decodeChunksMetadata, decodeMetadata } from '../../types/collections/stored-value.js';
import { ChunkedString, readString } from '../../types/large-strings/chunked-string.js';
import { defineCommand } from '../definition.js';
import { TWO_KEYS } from '../shapes.js';

const SAME_OBJECT = ErrorReply.of('WRONG_ARGUMENTS', 'source and destination objects are the same');
const NO_SUCH_DATABASE = ErrorReply.of('WRONG_ARGUMENTS', 'DB index is out of range');

interface CopyOptions {
  replace: boolean;
  /** The target bucket, or undefined for the same bucket. */
  bucketId: Integer | undefined;
}

function parse(args: readonly Buffer[]): CopyOptions | ErrorReply {
  const options: CopyOptions = { replace: false, bucketId: undefined };
  for (let i = 2; i < args.length; i++) {
    const arg = args[i]!;
    if (isKeyword(arg, 'REPLACE')) options.replace = true;
    else if (isKeyword(arg, 'DB') && i + 1 < args.length) {
      const bucketId = parseInteger(args[++i]!);
      if (bucketId === undefined) return NOT_AN_INTEGER;
      if (bucketId < 0) return NO_SUCH_DATABASE;
      options.bucketId = bucketId;
    } else return SYNTAX_ERROR;
  }
  return options;
}

/** Returns the index after DB, or undefined if there is none or the arguments are invalid. */
export function parseCopyTarget(args: readonly Buffer[]): number | undefined {
  const options = parse(args);
  return options instanceof ErrorReply || options.bucketId === undefined
    ? undefined
    : Number(options.bucketId);
}

export const copy = defineCommand({
  ...TWO_KEYS,
  name: 'copy',
  id: 40,
  arity: -3,
  flags: ['write', 'denyoom'],
  category: 'generic',
  since: '6.2.0',
  summary: 'Copies the value and expiry of a key to another key.',
  syntax: 'source destination [DB destination-db] [REPLACE]',
  complexity: 'O(N) for N elements of a collection, O(1) for a string',
  keyAccess: ['read', 'write'],
  inEventualBuckets: 'read-modify-write',
  validate(args) {
    const options = parse(args);
    return options instanceof ErrorReply ? options : undefined;
  },
  estimateElements: (sizes, args) => sizes.store(args[1], sizes.count(args[0]!)),
  estimateBytes: (sizes, args) => sizes.store(args[1], sizes.measure(args[0]!)),
  execute(context, args) {
    const { keyspace } = context;
    const options = parse(args);
    if (options instanceof ErrorReply) return options;
    const { replace, bucketId = context.bucketId } = options;
    if (bucketId !== context.bucketId) return NO_SUCH_DATABASE;
    if (args[0]!.equals(args[1]!)) return SAME_OBJECT;
    const record = keyspace.find(args[0]!);
    if (record === undefined) return 0;
    if (!replace && keyspace.find(args[1]!) !== undefined) return 0;
    const metadata = decodeMetadata(record.value);
    const chunks = decodeChunksMetadata(record.value);
    let copied: Buffer | ErrorReply = record.value;
    if (metadata?.id !== undefined) copied = copyElements(keyspace, metadata, args[1]!, getLevel(context));
    else if (chunks !== undefined)
      copied = ChunkedString.writeChunks(
        keyspace,
        args[1]!,
        readString(keyspace, args[0]!, record),
        chunks.chunkBytes,
      );
    if (copied instanceof ErrorReply) return copied;
    keyspace.remove(args[1]!);
    keyspace.putStored(args[1]!, copied, record.expiresAtMs);
    return 1;
  },
});
