/**
 * Retries a call on one node after another until one responds, in rounds with exponential backoff between them.
 *
 * A write with an unknown outcome is retried under its idempotency key (`stamp`). Eventual buckets deduplicate by the version in
 * that key, but it may have none: a retry would then be a newer write and overwrite what others wrote in between. So before such
 * a write is retried, a node is asked for the kind of bucket. The result is not cached: a call without failures pays nothing for
 * it, and a bucket's name may be reused for another kind.
 *
 * Invariants: a call has one attempt in flight at a time; a write that may have been applied is retried only where the retry is
 * recognized.
 */
import { asError, QuoinError } from '../../base/errors.js';
import type { Call, Transports } from '../calls/call.js';
import type { NodeAddress, NodeChoice } from '../discovery/node-choice.js';
import { pause } from '../signals.js';
import { type Attempts, isTroubleOfNode } from './attempts.js';
import { errorIn, jsonObjectOf } from './http-errors.js';
import { NoAnswer, unreachable } from './http-exchange.js';

const FIRST_PAUSE_MS = 20;
const LONGEST_PAUSE_MS = 500;

export interface RoundsOptions {
  readonly transports: Transports;
  /** How long to wait for one node to send anything. */
  readonly silenceMs: number;
  /** Aborts the call, with a `QuoinError` as its reason. */
  readonly signal: AbortSignal;
}

export class Rounds<Result> {
  readonly #call: Call<Result>;
  readonly #attempts: Attempts;
  readonly #options: RoundsOptions;
  readonly #nodes: NodeChoice;
  /** Nodes that were asked in this round. */
  readonly #asked = new Set<NodeAddress>();
  #pauseMs = FIRST_PAUSE_MS;
  /** Whether the bucket is known to deduplicate retries, or the call is idempotent. */
  #recognizesRepeats: boolean;

  constructor(call: Call<Result>, attempts: Attempts, options: RoundsOptions) {
    this.#call = call;
    this.#attempts = attempts;
    this.#options = options;
    this.#nodes = call.nodesAmong(options.transports);
    this.#recognizesRepeats = call.isRepeatable;
  }

  /** Rejects with `QuoinError`. */
  async run(): Promise<Result> {
    const { signal } = this.#options;
    for (;;) {
      const node = this.#nodes.next(this.#asked, performance.now());
      if (node === undefined) {
        this.#asked.clear();
        await this.#pause();
      } else {
        this.#asked.add(node);
        if (await this.#mayAsk(node))
          try {
            return await this.#ask(node);
          } catch (error) {
            const final = this.#failed(node, error);
            if (final !== undefined) throw final;
          }
        if (this.#attempts.last?.code === 'OVERLOADED') await this.#pause();
      }
      if (signal.aborted) throw this.#givenUp(false);
    }
  }

  async #ask(node: NodeAddress): Promise<Result> {
    const { transports, silenceMs, signal } = this.#options;
    const result = await this.#call.attempt(transports, {
      node,
      silenceMs,
      signal,
      stamp: this.#attempts.stamp,
    });
    this.#nodes.welcomeBack(node);
    return result;
  }

  /** Returns the final error, or undefined if the call may be retried. */
  #failed(node: NodeAddress, error: unknown): Error | undefined {
    const { signal } = this.#options;
    if (error instanceof NoAnswer) {
      if (signal.aborted) return this.#givenUp(error.mayHaveArrived);
      this.#nodes.putAside(node, performance.now());
      return this.#attempts.unanswered(unreachable(node, error), error.mayHaveArrived);
    }
    if (!(error instanceof QuoinError)) return asError(error);
    if (isTroubleOfNode(error)) this.#nodes.putAside(node, performance.now());
    return this.#attempts.refused(error);
  }

  /**
   * Checks whether a write with an unknown outcome may be retried. Returns false if this node cannot tell, and throws if it may
   * not.
   */
  async #mayAsk(node: NodeAddress): Promise<boolean> {
    const { doubt, stamp } = this.#attempts;
    if (doubt === undefined || this.#recognizesRepeats) return true;
    const { bucket = '' } = this.#call;
    const found = await this.#describe(bucket, node);
    if (found instanceof QuoinError) {
      if (found.code === 'UNKNOWN_BUCKET') throw unrepeatable(doubt, found.message);
      this.#attempts.last = found;
      return false;
    }
    // Nodes of version 0.1 report only the bucket's `replication`.
    const isLinearizable = found?.linearizable === true || found?.replication === 'raft';
    if (!isLinearizable && !(found?.recognizesRepeats === true && stamp?.hasVersion === true))
      throw unrepeatable(doubt, `a repeat in bucket '${bucket}' would be one more write`);
    this.#recognizesRepeats = true;
    return true;
  }

  /** Returns a node's description of a bucket, or the error that prevented it. */
  async #describe(
    bucket: string,
    node: NodeAddress,
  ): Promise<Readonly<Record<string, unknown>> | QuoinError | undefined> {
    const { transports, silenceMs, signal } = this.#options;
    const request = { method: 'GET', path: `/v1/buckets/${bucket}`, headers: {}, body: undefined } as const;
    try {
      const answer = await transports.http.send(node, request, silenceMs, signal);
      if (answer.status < 300) return jsonObjectOf(answer.body);
      const problem = errorIn(answer, node.url);
      if (isTroubleOfNode(problem)) this.#nodes.putAside(node, performance.now());
      return problem;
    } catch (error) {
      if (!(error instanceof NoAnswer)) throw error;
      // A timeout in this lookup is less informative than the earlier failure, so report that one.
      if (signal.aborted) throw this.#givenUp(false);
      this.#nodes.putAside(node, performance.now());
      return unreachable(node, error);
    }
  }

  #givenUp(isPending: boolean): QuoinError {
    return this.#attempts.givenUp(this.#options.signal.reason as QuoinError, isPending);
  }

  /** Exponential backoff with up to 100% jitter, so that clients do not all retry at once. */
  #pause(): Promise<void> {
    const pauseMs = this.#pauseMs * (1 + Math.random());
    this.#pauseMs = Math.min(LONGEST_PAUSE_MS, this.#pauseMs * 2);
    return pause(pauseMs, this.#options.signal);
  }
}

function unrepeatable(doubt: QuoinError, reason: string): QuoinError {
  const text = `${doubt.message}; it is not sent again: ${reason}`;
  return new QuoinError('OUTCOME_UNKNOWN', text, { cause: doubt });
}
