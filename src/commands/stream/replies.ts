/** Replies that several commands on streams share. */
import { quoteArg } from '../../keyspace/arguments.js';
import { ErrorReply, type Reply } from '../../keyspace/reply.js';
import { ReplyBuilder, type ReplyDestination } from '../../keyspace/reply-builder.js';
import type { StoredStreamEntry, Stream } from '../../types/stream/stream.js';
import { formatEncodedId, formatStreamId, type StreamId } from '../../types/stream/stream-id.js';

export function entryReply({ id, fields }: StoredStreamEntry): Reply {
  return [formatStreamId(id), fields];
}

/** The ids from `start` to `end`, both included, and the greatest number of entries. */
export interface EntryRange {
  readonly start: StreamId;
  readonly end: StreamId;
  readonly count: number;
}

export function buildRangeReply(
  destination: ReplyDestination,
  stream: Stream,
  { start, end, count }: EntryRange,
  isReverse = false,
): Reply {
  const reply = new ReplyBuilder(destination);
  stream.forEachInRange(start, end, count, isReverse, (id, fields) =>
    reply.add([formatEncodedId(id), fields]),
  );
  return reply.finish();
}

export function invalid(message: string): ErrorReply {
  return ErrorReply.of('WRONG_ARGUMENTS', message);
}

/** For `validate`: the error of a parser, if it has returned one. */
export function toValidationError(parsed: unknown): ErrorReply | undefined {
  return parsed instanceof ErrorReply ? parsed : undefined;
}

export function noKeyOrGroup(key: Buffer, group: Buffer, ending = ''): ErrorReply {
  const text = `NOGROUP No such key '${quoteArg(key)}' or consumer group '${quoteArg(group)}'${ending}`;
  return new ErrorReply('WRONG_ARGUMENTS', text);
}

export function noGroup(key: Buffer, group: Buffer): ErrorReply {
  const text = `NOGROUP No such consumer group '${quoteArg(group)}' for key name '${quoteArg(key)}'`;
  return new ErrorReply('WRONG_ARGUMENTS', text);
}
