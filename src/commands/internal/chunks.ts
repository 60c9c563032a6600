/**
 * The commands that carry a large write into the log in chunks (`node/routing/chunked-write.ts`), in the order of their
 * use.
 */
import { DecodeError } from '../../base/encoding/bytes.js';
import { NOT_AN_INTEGER, parseCount } from '../../keyspace/arguments.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { ErrorReply, OK } from '../../keyspace/reply.js';
import {
  decodeChunkedCall,
  decodeMetadataArgument,
  encodeChunkedCall,
} from '../../types/large-strings/chunked-call.js';
import { ChunkedString } from '../../types/large-strings/chunked-string.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { ONE_KEY } from '../shapes.js';

const NO_METADATA = ErrorReply.of('WRONG_ARGUMENTS', 'malformed head of pieces');
const NO_GROUP = ErrorReply.of('NOT_SUPPORTED', 'pieces need the state machine of a group');

const CHUNK_COMMAND = {
  ...ONE_KEY,
  flags: ['write', 'denyoom'],
  category: 'string',
  inEventualBuckets: 'control',
  peeks: true,
} as const;

/** Returns undefined if `metadata` is not valid metadata of a chunked string. */
function openChunkedString(keyspace: KeySpace, key: Buffer, metadata: Buffer): ChunkedString | undefined {
  try {
    return ChunkedString.of(keyspace, key, decodeMetadataArgument(metadata));
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/**
 * quoin.reserve key bytes -> OK. It changes nothing: before the first chunk, the leader frees memory for all of them, or rejects
 * the write.
 */
export const quoinReserve = defineCommand({
  ...CHUNK_COMMAND,
  name: 'quoin.reserve',
  id: 150,
  arity: 3,
  summary: 'Reserves space for the chunks of a write.',
  announcedBytes: (args) => parseCount(args[1]) ?? 0,
  execute: () => OK,
});

/** quoin.piece key metadata offset keptMs bytes -> OK. The key only names the slot. */
export const quoinChunk = defineCommand({
  ...CHUNK_COMMAND,
  name: 'quoin.piece',
  id: 151,
  arity: 6,
  summary: 'Stores a chunk of a string that is not assigned to a key yet.',
  execute({ keyspace, nowMs }, [key, metadata, offsetText, keptText, bytes]) {
    const string = openChunkedString(keyspace, key!, metadata!);
    if (string === undefined) return NO_METADATA;
    const [offset, keptMs] = [parseCount(offsetText), parseCount(keptText)];
    if (offset === undefined || offset >= string.length || keptMs === undefined) return NOT_AN_INTEGER;
    string.receive(offset, bytes!, nowMs + keptMs);
    return OK;
  },
});

/** quoin.with-pieces key call argument... -> the reply of the command in the call (`types/large-strings/chunked-call.ts`), or WRITE_INTERRUPTED */
export const quoinWithChunks: CommandDefinition = defineCommand({
  ...CHUNK_COMMAND,
  name: 'quoin.with-pieces',
  id: 152,
  arity: -4,
  summary: 'Executes a command whose large arguments have arrived in chunks.',
  onOtherClock([key, header, ...args], aheadMs) {
    const call = decodeChunkedCall(header!);
    const translated = encodeChunkedCall({ ...call, aheadMs: call.aheadMs + aheadMs });
    return { definition: quoinWithChunks, args: [key!, translated, ...args] };
  },
  execute: ({ control, bucketId = 0 }, args) =>
    control === undefined ? NO_GROUP : control.executeWithChunks(bucketId, args),
});

/** quoin.drop-pieces key metadata... -> OK. Chunks that already belong to a key are kept. */
export const quoinDropChunks = defineCommand({
  ...CHUNK_COMMAND,
  name: 'quoin.drop-pieces',
  id: 153,
  arity: -3,
  flags: ['write'],
  summary: 'Removes the chunks of an abandoned write.',
  execute({ keyspace }, [key, ...metadataList]) {
    for (const metadata of metadataList) openChunkedString(keyspace, key!, metadata)?.discard();
    return OK;
  },
});

export const CHUNK_COMMANDS = [quoinReserve, quoinChunk, quoinWithChunks, quoinDropChunks];
