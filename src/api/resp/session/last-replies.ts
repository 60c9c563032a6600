/**
 * Chooses the replies that an abandoned connection still sends. Its client repeats every command that gets no reply.
 *
 * Invariants:
 * - a command that is known to have taken effect is answered, and so are all before it;
 * - the commands after the last such one are answered all or none, because ioredis fails the rest of a partly answered pipeline
 *   or transaction.
 */
import type { ErrorCode } from '../../../base/errors.js';
import { ErrorReply, QUEUED } from '../../../keyspace/reply.js';
import { UNANSWERED } from '../../../replication/request.js';
import { type PendingReply, StoreRequest } from './pending.js';

/** A command with one of these errors has not run, and may succeed on the client's next connection. */
const NOT_RUN: ReadonlySet<ErrorCode> = new Set(['TIMEOUT', 'NO_LEADER', 'SHUTTING_DOWN']);

/** These commands are no writes of the store themselves, but may change more than their connection. */
const CHANGING_COMMANDS: ReadonlySet<string> = new Set(['exec', 'acl', 'config']);

export interface LastReplies {
  /** The first request that is not answered, as far as is known now. */
  readonly firstWithheld: PendingReply | undefined;
  /** Whether a reply that is still awaited can change that. */
  readonly mayChange: boolean;
}

function mayTakeEffect({ isWrite, entry, reply }: PendingReply): boolean {
  if (entry === undefined || reply === QUEUED) return isWrite;
  return isWrite || entry.isWrite || entry.publishes || CHANGING_COMMANDS.has(entry.name);
}

function isLeftToClient({ reply }: PendingReply): boolean {
  return reply === UNANSWERED || (reply instanceof ErrorReply && NOT_RUN.has(reply.code));
}

/** A node that is cut off awaits only writes, which end at once if their log is lost (`abandonment.ts`). */
export function chooseLastReplies(first: PendingReply | undefined, isCutOff: boolean): LastReplies {
  let rest = first;
  let isRestComplete = true;
  let mayChange = false;
  for (let pending = first; pending !== undefined; pending = pending.next) {
    if (!pending.done) {
      isRestComplete = false;
      mayChange ||= isCutOff ? pending.isWrite : pending instanceof StoreRequest || mayTakeEffect(pending);
    } else if (isLeftToClient(pending)) isRestComplete = false;
    else if (mayTakeEffect(pending)) {
      rest = pending.next;
      isRestComplete = true;
    }
  }
  return { firstWithheld: isRestComplete ? undefined : rest, mayChange };
}

/** Chooses for a connection with a write that may still be cancelled. A handshake or a health check before it does not wait. */
export function chooseCertainReplies(first: PendingReply | undefined): LastReplies {
  let pending = first;
  while (pending !== undefined && !(pending instanceof StoreRequest) && pending.entry?.name !== 'multi')
    pending = pending.next;
  return { ...chooseLastReplies(pending, false), mayChange: true };
}
