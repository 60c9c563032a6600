/** Replies that several commands on streams share. */
import { quoteArg } from '../../keyspace/arguments.js';
import { ErrorReply, type Reply, type ReplyMember } from '../../keyspace/reply.js';
import type { EncodedEntry, StoredStreamEntry } from '../../types/stream/stream.js';
import { formatEncodedId, formatStreamId } from '../../types/stream/stream-id.js';

export function entryReply({ id, fields }: StoredStreamEntry): Reply {
  return [formatStreamId(id), fields];
}

export function encodedEntryReply({ encodedId, fields }: EncodedEntry): ReplyMember {
  return [formatEncodedId(encodedId), fields];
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
