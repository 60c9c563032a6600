/**
 * Tracks the outcomes of a call's attempts and decides whether it may be retried. The HTTP and RESP transports both report to it.
 *
 * Reads can always be retried. A write is retried if it definitely had no effect, or if a retry is harmless: either the node
 * recognizes it by its idempotency key (`stamp`), or the write is idempotent. A write that is abandoned while one of its attempts
 * may have taken effect fails with OUTCOME_UNKNOWN, whatever the last node responded.
 */
import { type ErrorCode, QuoinError } from '../../base/errors.js';
import type { NodeAddress } from '../discovery/node-choice.js';
import type { WriteStamp } from './write-sessions.js';

/** Errors caused by the node rather than by the request, so that another node may succeed. */
const TROUBLE_OF_THE_NODE: ReadonlySet<ErrorCode> = new Set([
  'STARTING',
  'SHUTTING_DOWN',
  'SYNC_FAILED',
  'DISK_FULL',
  'DISK_FAILED',
  'LOST_DISK',
]);

export function isTroubleOfNode({ code }: QuoinError): boolean {
  return TROUBLE_OF_THE_NODE.has(code);
}

/** Parses the newer version that an OVERTAKEN error reports. */
function newerVersionIn({ message }: QuoinError): number {
  return Number(/\d+/.exec(message)?.[0] ?? 0);
}

/** One attempt of a call. */
export interface Attempt {
  readonly node: NodeAddress;
  /** How long to wait for the node to send anything before the attempt times out. */
  readonly silenceMs: number;
  /** Aborts the attempt. */
  readonly signal: AbortSignal;
  /** The idempotency key by which the node recognizes a retried write. */
  readonly stamp: WriteStamp | undefined;
}

export class Attempts {
  readonly isWrite: boolean;
  /** Whether the write is idempotent, even without a `stamp`. */
  readonly isRepeatable: boolean;
  /** The idempotency key, shared by all attempts. If it is undefined, nodes cannot recognize a retry. */
  stamp: WriteStamp | undefined;
  /** The error of a failed attempt that may still have taken effect, or undefined if there was no such attempt. */
  doubt: QuoinError | undefined;
  /** The error of the latest attempt. */
  last: QuoinError | undefined;
  /** Whether an attempt failed with OVERTAKEN. Some replicas may then have stored a version that a newer one hides. */
  #isOvertaken = false;

  constructor({ isWrite, isRepeatable }: { readonly isWrite: boolean; readonly isRepeatable: boolean }) {
    this.isWrite = isWrite;
    this.isRepeatable = isRepeatable;
  }

  /** Records that a node rejected the call. Returns the final error, or undefined if the call may be retried. */
  refused(failure: QuoinError): QuoinError | undefined {
    this.last = failure;
    if (failure.code === 'OVERTAKEN' && this.stamp !== undefined) return this.#overtaken(failure, this.stamp);
    if (this.isWrite && !failure.definite) {
      this.doubt = failure;
      if (!this.#mayRepeat) return failure;
    }
    const mayHelp = failure.retriable || failure.code === 'OUTCOME_UNKNOWN' || isTroubleOfNode(failure);
    return mayHelp ? undefined : failure;
  }

  /** Records that a node did not respond. `mayHaveArrived` means that it may have executed the call. Returns the same as `refused`. */
  unanswered(failure: QuoinError, mayHaveArrived: boolean): QuoinError | undefined {
    this.last = failure;
    if (!this.isWrite || !mayHaveArrived) return undefined;
    const text = `${failure.message}; the write may have happened`;
    this.doubt = this.last = new QuoinError('OUTCOME_UNKNOWN', text, { cause: failure });
    return this.#mayRepeat ? undefined : this.doubt;
  }

  /**
   * Returns the error for a call that is abandoned because it timed out or the client was closed. The last attempt's failure is
   * included, since it is more informative than `reason`. `isPending` means that an attempt has reached a node that has not
   * responded.
   */
  givenUp(reason: QuoinError, isPending: boolean): QuoinError {
    const { last } = this;
    const text = last === undefined ? reason.message : `${reason.message}; the last attempt: ${last.message}`;
    const cause = last ?? reason;
    if (this.doubt !== undefined || this.#isOvertaken || (this.isWrite && isPending))
      return new QuoinError('OUTCOME_UNKNOWN', text, { cause });
    if (reason.code !== 'TIMEOUT') return new QuoinError(reason.code, text, { cause });
    return new QuoinError(cause.code, text, { cause, remedy: cause.remedy });
  }

  get #mayRepeat(): boolean {
    return this.isRepeatable || this.stamp !== undefined;
  }

  /**
   * Handles an eventual bucket that has a newer version of the key. The write is retried with a higher version, unless an earlier
   * attempt may have taken effect: the newer version may then have been written after it.
   */
  #overtaken(failure: QuoinError, stamp: WriteStamp): QuoinError | undefined {
    const { doubt } = this;
    if (doubt !== undefined) {
      const text = `${doubt.message}; the key has been written since, so it is not sent again`;
      return new QuoinError('OUTCOME_UNKNOWN', text, { cause: doubt });
    }
    stamp.putAbove(newerVersionIn(failure));
    this.#isOvertaken = true;
    return undefined;
  }
}
