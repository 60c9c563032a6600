/** A command cannot go on: what it has found is of another type, or its bucket can hold no collections. Its reply is the error. */
import { LIMITS } from '../../base/limits.js';
import { ErrorReply } from '../reply.js';

export class Refusal extends Error {
  override readonly name = 'Refusal';
  readonly reply: ErrorReply;

  constructor(reply: ErrorReply) {
    super(reply.text);
    this.reply = reply;
  }
}

/** One for all, because it is thrown as often as clients err. */
export const WRONG_TYPE = new Refusal(
  ErrorReply.of('WRONG_TYPE', 'Operation against a key holding the wrong kind of value'),
);
export const NAME_TOO_LONG = new Refusal(
  ErrorReply.of('KEY_TOO_LARGE', `a member or field is over the limit of ${LIMITS.maxKeyBytes} bytes`),
);
export const ELEMENTS_LOST = new Refusal(
  ErrorReply.of('VALUE_DAMAGED', 'elements of the collection are missing; QUOIN.RECOUNT corrects it'),
);
export const NO_COLLECTIONS = new Refusal(
  ErrorReply.of('NOT_SUPPORTED', 'collections need a bucket of raft, mencius or primary replication'),
);
