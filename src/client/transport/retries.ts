/**
 * Retries a call on one node after another until one responds, in rounds with exponential backoff between them.
 *
 * A write with an unknown outcome is retried under its idempotency key (`requestId`). Eventual buckets deduplicate by the version in
 * that key, but it may have none: a retry would then be a newer write and overwrite what others wrote in between. So before such
 * a write is retried, a node is asked for the kind of bucket, and for the cluster's time, by which the key expires. The result is not
 * cached: a call without failures pays nothing for it, a bucket's name may be reused for another kind, and a restart can move the time.
 *
 * A slow node looks like a hung one. So a *hedged* call leaves a silent attempt open while it tries the next node, and takes the
 * first response (Dean and Barroso, "The Tail at Scale", 2013).
 *
 * Invariants: a call that is not hedged has one attempt in flight at a time; a write that may have been applied is retried only
 * where the retry is recognized.
 */
import { asError, QuoinError } from '../../base/errors.js';
import type { ClientCall } from '../calls/call.js';
import type { KnownNodes } from '../discovery/known-nodes.js';
import type { NodeAddress, NodeSelector } from '../discovery/node-selector.js';
import { abortableDelay, unlessAborted } from '../signals.js';
import { type Attempts, isNodeFault, unrepeatable } from './attempts.js';
import { parseJsonObject, parseProblemResponse } from './http-errors.js';
import { type HttpResponse, NoResponseError, unreachable } from './http-exchange.js';
import type { HttpTransport } from './http-transport.js';

const INITIAL_BACKOFF_MS = 20;
const MAX_BACKOFF_MS = 500;
/** Each open attempt holds a connection. Two suffice if one node hangs and the others are slow. */
const MAX_SILENT_ATTEMPTS = 2;

export interface RetryLoopOptions {
  readonly http: HttpTransport;
  /** How long to wait for one node to send anything. */
  readonly idleTimeoutMs: number;
  /** Aborts the call, with a `QuoinError` as its reason. */
  readonly signal: AbortSignal;
  /** The node to try first. */
  readonly preferred: NodeAddress | undefined;
  /** If it is given, a write that lacks a version waits for the cluster's time. */
  readonly timeSource: Pick<KnownNodes, 'learnTime'> | undefined;
}

export class RetryLoop<Result> {
  readonly #call: ClientCall<Result>;
  readonly #attempts: Attempts;
  readonly #options: RetryLoopOptions;
  readonly #nodes: NodeSelector;
  /** Nodes that were asked in this round. */
  readonly #tried = new Set<NodeAddress>();
  #pauseMs = INITIAL_BACKOFF_MS;
  #chosenAtMs = 0;
  #silentAttempts = 0;
  /** Settles a hedged call with the outcome of an attempt that the loop has left behind. */
  #hedge: { resolve(result: Result): void; reject(error: Error): void } | undefined;

  constructor(call: ClientCall<Result>, attempts: Attempts, options: RetryLoopOptions) {
    this.#call = call;
    this.#attempts = attempts;
    this.#options = options;
    this.#nodes = options.http.nodes;
  }

  /** Rejects with `QuoinError`. After a hedged call, the caller aborts the signal to end the other attempts. */
  run(): Promise<Result> {
    if (!this.#call.isHedged) return this.#tryNodes();
    return new Promise((resolve, reject) => {
      this.#hedge = { resolve, reject };
      this.#tryNodes().then(resolve, reject);
    });
  }

  async #tryNodes(): Promise<Result> {
    const { signal, preferred, timeSource } = this.#options;
    for (;;) {
      if (timeSource !== undefined && this.#tried.size === 0) await this.#assignVersion(timeSource);
      this.#chosenAtMs = performance.now();
      const node = this.#nodes.next(this.#tried, this.#chosenAtMs, preferred);
      if (node === undefined) {
        this.#tried.clear();
        await this.#pause();
      } else {
        this.#tried.add(node);
        if (await this.#mayRetryOn(node))
          try {
            const staysOpen = this.#call.isHedged && this.#silentAttempts < MAX_SILENT_ATTEMPTS;
            return await (staysOpen ? this.#attemptHedged(node) : this.#attemptOn(node));
          } catch (error) {
            const final = this.#failed(node, error);
            if (final !== undefined) throw final;
          }
        const loss = this.#attempts.findLostDirectory(node);
        if (loss !== undefined) throw loss;
        if (this.#attempts.last?.code === 'OVERLOADED') await this.#pause();
      }
      if (signal.aborted) throw this.#givenUp(false);
    }
  }

  /** The first writes of a client begin before it knows the time. A write that may have been applied must stay as it is. */
  async #assignVersion(timeSource: Pick<KnownNodes, 'learnTime'>): Promise<void> {
    const { signal } = this.#options;
    const { requestId, ambiguousFailure } = this.#attempts;
    if (requestId?.hasVersion !== false || ambiguousFailure !== undefined) return;
    // The write itself meets and reports an error such as a wrong password.
    await unlessAborted(timeSource.learnTime(), signal).catch(() => undefined);
    if (signal.aborted) throw this.#givenUp(false);
    requestId.putAbove(0);
  }

  #markSilent(node: NodeAddress): void {
    const nowMs = performance.now();
    this.#nodes.markFailed(node, nowMs, nowMs - this.#chosenAtMs);
  }

  /** Rejects at the idle timeout like any attempt, but a later response still settles the call. */
  #attemptHedged(node: NodeAddress): Promise<Result> {
    return new Promise((resolve, reject) => {
      const attempt = this.#attemptOn(node, () => {
        void this.#awaitLateResponse(attempt);
        reject(new NoResponseError(`silent for ${this.#options.idleTimeoutMs} ms`, true, undefined));
      });
      attempt.then(resolve, reject);
    });
  }

  async #awaitLateResponse(attempt: Promise<Result>): Promise<void> {
    this.#silentAttempts++;
    try {
      this.#hedge?.resolve(await attempt);
    } catch (error) {
      const final = error instanceof QuoinError ? this.#attempts.recordRejection(error) : undefined;
      if (final !== undefined) this.#hedge?.reject(final);
    } finally {
      this.#silentAttempts--;
    }
  }

  async #attemptOn(node: NodeAddress, onSilence?: () => void): Promise<Result> {
    const { http, idleTimeoutMs, signal } = this.#options;
    const result = await this.#call.attempt(http, {
      node,
      idleTimeoutMs,
      signal,
      requestId: this.#attempts.requestId,
      onSilence,
    });
    this.#nodes.markHealthy(node);
    return result;
  }

  /** Returns the final error, or undefined if the call may be retried. */
  #failed(node: NodeAddress, error: unknown): Error | undefined {
    const { signal } = this.#options;
    if (error instanceof NoResponseError) {
      if (signal.aborted) return this.#givenUp(error.mayHaveArrived);
      this.#markSilent(node);
      return this.#attempts.recordNoResponse(unreachable(node, error), error.mayHaveArrived);
    }
    if (!(error instanceof QuoinError)) return asError(error);
    if (isNodeFault(error)) this.#nodes.markFailed(node, performance.now());
    return this.#attempts.recordRejection(error);
  }

  /**
   * Checks whether a write with an unknown outcome may be retried. Returns false if this node cannot tell, and throws if it may
   * not.
   */
  async #mayRetryOn(node: NodeAddress): Promise<boolean> {
    const { ambiguousFailure, requestId } = this.#attempts;
    if (ambiguousFailure === undefined || this.#call.isIdempotent) return true;
    const { bucket = '' } = this.#call;
    const response = await this.#describe(bucket, node);
    if (response instanceof QuoinError) {
      if (response.code === 'UNKNOWN_BUCKET') throw unrepeatable(ambiguousFailure, response.message);
      this.#attempts.last = response;
      return false;
    }
    const found = parseJsonObject(response.body);
    if (
      found?.linearizable !== true &&
      !(found?.recognizesRepeats === true && requestId?.hasVersion === true)
    )
      throw unrepeatable(ambiguousFailure, `a repeat in bucket '${bucket}' would be one more write`);
    const time = response.headers['quoin-time'];
    if (requestId?.hasExpired(time === undefined ? undefined : Number(time)) === true)
      throw unrepeatable(ambiguousFailure, 'it is old enough for the cluster to have forgotten it');
    return true;
  }

  /** Returns a node's description of a bucket, or the error that prevented it. */
  async #describe(bucket: string, node: NodeAddress): Promise<HttpResponse | QuoinError> {
    const { http, idleTimeoutMs, signal } = this.#options;
    const request = { method: 'GET', path: `/v1/buckets/${bucket}`, headers: {}, body: undefined } as const;
    try {
      const response = await http.send(node, request, idleTimeoutMs, signal);
      if (response.status < 300) return response;
      const problem = parseProblemResponse(response, node.url);
      if (isNodeFault(problem)) this.#nodes.markFailed(node, performance.now());
      return problem;
    } catch (error) {
      if (!(error instanceof NoResponseError)) throw error;
      // A timeout in this lookup is less informative than the earlier failure, so report that one.
      if (signal.aborted) throw this.#givenUp(false);
      this.#markSilent(node);
      return unreachable(node, error);
    }
  }

  #givenUp(isPending: boolean): QuoinError {
    return this.#attempts.toFinalError(this.#options.signal.reason as QuoinError, isPending);
  }

  /** Exponential backoff with up to 100% jitter, so that clients do not all retry at once. */
  #pause(): Promise<void> {
    const pauseMs = this.#pauseMs * (1 + Math.random());
    this.#pauseMs = Math.min(MAX_BACKOFF_MS, this.#pauseMs * 2);
    return abortableDelay(pauseMs, this.#options.signal);
  }
}
