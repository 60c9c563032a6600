/** Combines the replies of a request whose parts went to several groups, or to several replicas of one group. */
import { ERRORS } from '../base/errors.js';
import type { CommandDefinition } from '../commands/definition.js';
import { ErrorReply, type Reply } from '../keyspace/reply.js';
import { type Completion, UNANSWERED } from './request.js';

/** Collects the replies to a request's parts. */
export class ReplyCollector {
  readonly #replies: Reply[];
  #missing: number;
  readonly #finish: (replies: readonly Reply[]) => void;

  constructor(parts: number, finish: (replies: readonly Reply[]) => void) {
    this.#replies = new Array<Reply>(parts).fill(null);
    this.#missing = parts;
    this.#finish = finish;
  }

  part(position: number): Completion {
    return {
      complete: (reply) => {
        this.#replies[position] = reply;
        if (--this.#missing === 0) this.#finish(this.#replies);
      },
    };
  }
}

/**
 * Returns one reply for a request with several parts. An error of one part describes only that part. If the request is a write
 * and other parts may have succeeded, the reply says that it was partly executed.
 */
export function combineReplies(
  definition: CommandDefinition,
  replies: readonly Reply[],
  merge: (replies: readonly Reply[]) => Reply,
): Reply {
  const error = replies.find((reply) => reply instanceof ErrorReply);
  if (error === undefined) return merge(replies);
  const isUndone = (reply: Reply): boolean => reply instanceof ErrorReply && ERRORS[reply.code].definite;
  if (!definition.isWrite || replies.every(isUndone)) return error;
  if (replies.every((reply) => reply === UNANSWERED || isUndone(reply))) return UNANSWERED;
  return toPartialError(error);
}

/** Returns the reply to a write of which one part has failed with this error, while another may have run. */
export function toPartialError(error: ErrorReply): ErrorReply {
  return ErrorReply.of('OUTCOME_UNKNOWN', `carried out in part: ${error.text}`);
}
