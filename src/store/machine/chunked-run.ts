/**
 * Executes `quoin.with-pieces`. The wrapped command runs as usual. A value that it only stores is passed as the metadata of its
 * chunks, which are not read. Other arguments are reassembled first, and large strings that the command writes are split into
 * chunks again.
 *
 * Invariant: the command runs only if all its chunks are present. Afterwards each chunk either belongs to a key or is removed.
 */
import { DecodeError } from '../../base/encoding/bytes.js';
import { keyIndex } from '../../commands/command-keys.js';
import type { CommandDefinition } from '../../commands/definition.js';
import { commandById } from '../../commands/registry.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import { createPlaceholder } from '../../types/collections/stored-value.js';
import {
  type ChunkedCall,
  decodeChunkedCall,
  decodeMetadataArgument,
  unpackArguments,
} from '../../types/large-strings/chunked-call.js';
import { ChunkedString } from '../../types/large-strings/chunked-string.js';
import type { BucketKeySpace } from '../buckets/bucket-key-space.js';
import { concernsTimes, translateTimes } from '../expiry/times-of-day.js';
import { NO_KEY_HASH } from './key-prefetcher.js';

const INTERRUPTED = ErrorReply.of(
  'WRITE_INTERRUPTED',
  'the pieces of a large value were removed before the last one had arrived; nothing was written',
);
const MALFORMED = ErrorReply.of('WRONG_ARGUMENTS', 'malformed command with pieces');

interface ChunkedValue {
  readonly key: Buffer;
  readonly metadata: Buffer;
  readonly string: ChunkedString;
}

interface JoinedCommand {
  readonly call: ChunkedCall;
  readonly definition: CommandDefinition;
  readonly args: readonly Buffer[];
  /** The chunked string that held the arguments, if they were packed. */
  readonly packed: ChunkedString | undefined;
  readonly values: readonly ChunkedValue[];
}

/** Returns undefined if chunks are missing. Throws `DecodeError`. */
export function joinCommand(
  keyspace: BucketKeySpace,
  callArgs: readonly Buffer[],
): JoinedCommand | undefined {
  const call = decodeChunkedCall(callArgs[1]!);
  const definition = commandById(call.commandId);
  if (definition?.scope !== 'keys') throw new DecodeError(`command ${call.commandId} cannot have pieces`);
  const packed = call.isPacked
    ? ChunkedString.of(keyspace, callArgs[0]!, decodeMetadataArgument(callArgs[2]))
    : undefined;
  if (packed?.isReceived() === false) return undefined;
  const args = packed === undefined ? callArgs.slice(2) : unpackArguments(packed.subarray(0, packed.length));
  const values = call.keyNumbers.map((number) => {
    const keyAt = keyIndex(definition, number);
    const valueAt = keyAt + (definition.valueAfterKey ?? args.length);
    const string = ChunkedString.of(keyspace, callArgs[0]!, decodeMetadataArgument(args[valueAt]));
    const metadata = createPlaceholder(string);
    args[valueAt] = metadata;
    return { key: args[keyAt]!, metadata, string };
  });
  return values.every(({ string }) => string.isReceived())
    ? { call, definition, args, packed, values }
    : undefined;
}

/** Runs the command once its chunks have been joined (`GroupCommandRunner`). */
interface JoinedCommandRunner {
  run(
    bucketId: number,
    definition: CommandDefinition,
    args: readonly Buffer[],
    keyHash: number,
    reading: boolean,
  ): Reply;
}

export function runWithChunks(
  runner: JoinedCommandRunner,
  keyspace: BucketKeySpace,
  callArgs: readonly Buffer[],
): Reply {
  let joined: JoinedCommand | undefined;
  try {
    joined = joinCommand(keyspace, callArgs);
  } catch (error) {
    if (error instanceof DecodeError) return MALFORMED;
    throw error;
  }
  if (joined === undefined) return INTERRUPTED;
  const { call, packed, values } = joined;
  const translated = concernsTimes(joined.definition, joined.args)
    ? translateTimes(joined.definition, joined.args, call.aheadMs)
    : undefined;
  const { definition, args } = translated ?? joined;
  let reply: Reply;
  keyspace.chunking = call;
  try {
    reply = runner.run(keyspace.bucket.id, definition, args, NO_KEY_HASH, false);
  } finally {
    keyspace.chunking = undefined;
  }
  packed?.discard();
  for (const { key, metadata, string } of values) {
    if (keyspace.hasWritten(key, metadata)) string.keep();
    else string.discard();
  }
  return translated?.restore?.(reply) ?? reply;
}
