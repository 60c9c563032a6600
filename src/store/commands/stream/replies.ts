/** Replies that several commands on streams share. */
import { quotedWord } from '../../arguments.js';
import type { StreamEntry } from '../../collections/stream.js';
import { idText } from '../../collections/stream-id.js';
import { ErrorReply, type Reply } from '../../reply.js';

export function entryReply({ id, fields }: StreamEntry): Reply {
  return [idText(id), fields];
}

export function invalid(message: string): ErrorReply {
  return ErrorReply.of('WRONG_ARGUMENTS', message);
}

/** For `validate`: the error of a parser, if it has returned one. */
export function errorIn(parsed: unknown): ErrorReply | undefined {
  return parsed instanceof ErrorReply ? parsed : undefined;
}

export function noKeyOrGroup(key: Buffer, group: Buffer, ending = ''): ErrorReply {
  const text = `NOGROUP No such key '${quotedWord(key)}' or consumer group '${quotedWord(group)}'${ending}`;
  return new ErrorReply('WRONG_ARGUMENTS', text);
}

export function noGroup(key: Buffer, group: Buffer): ErrorReply {
  const text = `NOGROUP No such consumer group '${quotedWord(group)}' for key name '${quotedWord(key)}'`;
  return new ErrorReply('WRONG_ARGUMENTS', text);
}
