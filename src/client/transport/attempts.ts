/**
 * Tracks the outcomes of a call's attempts and decides whether it may be retried. The HTTP and RESP transports both report to it.
 *
 * Reads can always be retried. A write is retried if it definitely had no effect, or if a retry is harmless: either the node
 * recognizes it by its idempotency key (`requestId`), or the write is idempotent. A write that is abandoned while one of its attempts
 * may have taken effect fails with OUTCOME_UNKNOWN, whatever the last node responded.
 */
import { type ErrorCode, isError, QuoinError } from '../../base/errors.js';
import { SOCKET_ADDRESS } from '../../base/network/socket-address.js';
import type { NodeAddress } from '../discovery/node-selector.js';
import type { HttpRequest } from './http-exchange.js';
import type { WriteRequestId } from './write-sessions.js';

/** Errors caused by the node rather than by the request, so that another node may succeed. A failed node replies with its failure. */
const NODE_FAULT_CODES: ReadonlySet<ErrorCode> = new Set([
  'STARTING',
  'SHUTTING_DOWN',
  'SYNC_FAILED',
  'DISK_FULL',
  'DISK_FAILED',
  'LOST_DISK',
  'DIRECTORY_LOST',
  'DIRECTORY_DAMAGED',
  'LOG_DAMAGED',
  'CHECKPOINT_DAMAGED',
  'LOG_TOO_NEW',
  'WRONG_VERSION',
  'WRONG_CLUSTER',
]);

/** These errors arise before a node looks for the reply of an earlier attempt, so they say nothing about that attempt. */
const ADMISSION_CODES: ReadonlySet<ErrorCode> = new Set([
  'NOT_AUTHENTICATED',
  'NOT_PERMITTED',
  'PROTOCOL_ERROR',
]);

export function isNodeFault({ code }: QuoinError): boolean {
  return NODE_FAULT_CODES.has(code);
}

export function unrepeatable(cause: QuoinError, reason: string): QuoinError {
  const text = `${cause.message}; it is not sent again: ${reason}`;
  return new QuoinError('OUTCOME_UNKNOWN', text, { cause });
}

/** Parses the newer version that an OVERTAKEN error reports. */
function parseNewerVersion({ message }: QuoinError): number {
  return Number(/\d+/.exec(message)?.[0] ?? 0);
}

/** One attempt of a call. */
export interface Attempt {
  readonly node: NodeAddress;
  /** How long to wait for the node to send anything before the attempt times out. */
  readonly idleTimeoutMs: number;
  /** Aborts the attempt. */
  readonly signal: AbortSignal;
  /** The idempotency key by which the node recognizes a retried write. */
  readonly requestId: WriteRequestId | undefined;
  readonly onSilence?: HttpRequest['onSilence'];
}

export class Attempts {
  readonly isWrite: boolean;
  /** Whether the write is idempotent, even without a `requestId`. */
  readonly isIdempotent: boolean;
  /** The idempotency key, shared by all attempts. If it is undefined, nodes cannot recognize a retry. */
  requestId: WriteRequestId | undefined;
  /** The error of a failed attempt that may still have taken effect, or undefined if there was no such attempt. */
  ambiguousFailure: QuoinError | undefined;
  /** The error of the latest attempt. */
  last: QuoinError | undefined;
  /** Whether an attempt failed with OVERTAKEN. Some replicas may then have stored a version that a newer one hides. */
  #isOvertaken = false;

  constructor({ isWrite, isIdempotent }: { readonly isWrite: boolean; readonly isIdempotent: boolean }) {
    this.isWrite = isWrite;
    this.isIdempotent = isIdempotent;
  }

  /** Records that a node rejected the call. Returns the final error, or undefined if the call may be retried. */
  recordRejection(failure: QuoinError): QuoinError | undefined {
    this.last = failure;
    if (failure.code === 'OVERTAKEN' && this.requestId !== undefined)
      return this.#handleOvertaken(failure, this.requestId);
    if (this.ambiguousFailure !== undefined && ADMISSION_CODES.has(failure.code))
      return this.toFinalError(this.ambiguousFailure, false);
    if (this.isWrite && !failure.definite) {
      this.ambiguousFailure = failure;
      if (!this.#mayRepeat) return failure;
    }
    // A restore may take hours, and a retry under the same idempotency key would only get the remembered reply.
    if (failure.code === 'RESTORING') return failure;
    const canRetry = failure.retriable || failure.code === 'OUTCOME_UNKNOWN' || isNodeFault(failure);
    return canRetry ? undefined : failure;
  }

  /** Records that a node did not respond. `mayHaveArrived` means that it may have executed the call. Returns the same as `recordRejection`. */
  recordNoResponse(failure: QuoinError, mayHaveArrived: boolean): QuoinError | undefined {
    this.last = failure;
    if (!this.isWrite || !mayHaveArrived) return undefined;
    const text = `${failure.message}; the write may have happened`;
    this.ambiguousFailure = this.last = new QuoinError('OUTCOME_UNKNOWN', text, { cause: failure });
    return this.#mayRepeat ? undefined : this.ambiguousFailure;
  }

  /**
   * Returns the error for a call that is abandoned because it timed out or the client was closed. The last attempt's failure is
   * included, since it is more informative than `reason`. `isPending` means that an attempt has reached a node that has not
   * responded.
   */
  toFinalError(reason: QuoinError, isPending: boolean): QuoinError {
    const { last } = this;
    const text = last === undefined ? reason.message : `${reason.message}; the last attempt: ${last.message}`;
    const cause = last ?? reason;
    if (this.ambiguousFailure !== undefined || this.#isOvertaken || (this.isWrite && isPending))
      return new QuoinError('OUTCOME_UNKNOWN', text, { cause });
    if (reason.code !== 'TIMEOUT') return new QuoinError(reason.code, text, { cause });
    return new QuoinError(cause.code, text, { cause, remedy: cause.remedy });
  }

  /** Returns the final error if the socket of a shared directory will never be served again. A cluster has other nodes that may answer. */
  findLostDirectory(node: NodeAddress): QuoinError | undefined {
    if (!node.url.includes(SOCKET_ADDRESS)) return undefined;
    const { last, ambiguousFailure } = this;
    for (let cause: unknown = last; isError(cause); cause = cause.cause)
      if (cause instanceof QuoinError && cause.code === 'DIRECTORY_LOST')
        return ambiguousFailure === undefined || ambiguousFailure === cause
          ? cause
          : unrepeatable(ambiguousFailure, cause.message);
    return undefined;
  }

  get #mayRepeat(): boolean {
    return this.isIdempotent || this.requestId !== undefined;
  }

  /**
   * Handles an eventual bucket that has a newer version of the key. The write is retried with a higher version, unless an earlier
   * attempt may have taken effect: the newer version may then have been written after it.
   */
  #handleOvertaken(failure: QuoinError, requestId: WriteRequestId): QuoinError | undefined {
    const { ambiguousFailure } = this;
    if (ambiguousFailure !== undefined) {
      const text = `${ambiguousFailure.message}; the key has been written since, so it is not sent again`;
      return new QuoinError('OUTCOME_UNKNOWN', text, { cause: ambiguousFailure });
    }
    requestId.putAbove(parseNewerVersion(failure));
    this.#isOvertaken = true;
    return undefined;
  }
}
