/**
 * Thrown when a command cannot continue, for example because the key holds another type or the bucket does not support
 * collections. `reply` is the error for the client.
 */
import { LIMITS } from '../../base/limits.js';
import { ErrorReply } from '../../keyspace/reply.js';

export class CommandRejection extends Error {
  override readonly name = 'CommandRejection';
  readonly reply: ErrorReply;

  constructor(reply: ErrorReply) {
    super(reply.text);
    this.reply = reply;
  }
}

/** A single shared instance, because client mistakes can cause it to be thrown very often. */
export const WRONG_TYPE = new CommandRejection(
  ErrorReply.of('WRONG_TYPE', 'Operation against a key holding the wrong kind of value'),
);
export const NAME_TOO_LONG = new CommandRejection(
  ErrorReply.of('KEY_TOO_LARGE', `a member or field is over the limit of ${LIMITS.maxKeyBytes} bytes`),
);
export const ELEMENTS_LOST = new CommandRejection(
  ErrorReply.of('VALUE_DAMAGED', 'elements of the collection are missing; QUOIN.RECOUNT corrects it'),
);
export const NO_COLLECTIONS = new CommandRejection(
  ErrorReply.of('NOT_SUPPORTED', 'collections need a bucket of raft, mencius or primary replication'),
);
