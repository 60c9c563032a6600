/** A call that `Caller` (`../transport/caller.ts`) sends to the cluster. */
import { QuoinError } from '../../base/errors.js';
import type { NodeChoice } from '../discovery/node-choice.js';
import type { Attempt } from '../transport/attempts.js';
import { errorIn } from '../transport/http-errors.js';
import type { HttpAnswer, HttpRequest } from '../transport/http-exchange.js';
import type { HttpTransport } from '../transport/http-transport.js';
import type { RedisTransport } from '../transport/resp-transport.js';

/** The HTTP and RESP transports. */
export interface Transports {
  readonly http: HttpTransport;
  readonly redis: RedisTransport;
}

export abstract class Call<Result> {
  abstract get isWrite(): boolean;
  /** The memory that the call holds. */
  abstract get sizeBytes(): number;

  /**
   * The bucket whose keys the call accesses. Undefined for calls that manage the cluster or its buckets, where nodes do not
   * recognize a retried write.
   */
  get bucket(): string | undefined {
    return undefined;
  }

  /** The call's name in traces, or undefined if it has none. */
  get operation(): string | undefined {
    return undefined;
  }

  /** Whether the write is idempotent. */
  get isRepeatable(): boolean {
    return false;
  }

  /** Whether a single attempt may use the call's whole timeout. */
  get isPatient(): boolean {
    return false;
  }

  /** How long to wait for one node to send anything, or undefined for the default attempt timeout. */
  get silenceMs(): number | undefined {
    return undefined;
  }

  /** Returns the nodes that can serve the call. */
  abstract nodesAmong(transports: Transports): NodeChoice;
  /** Rejects with a `QuoinError` if the node returns an error, and with `NoAnswer` if it does not respond. */
  abstract attempt(transports: Transports, attempt: Attempt): Promise<Result>;
}

/** A call to the HTTP API (`docs/http.md`). */
export abstract class HttpCall<Result> extends Call<Result> {
  abstract request(): HttpRequest;
  /** Decodes the response, which is either a success or the 404 for a missing key. `url` is the node's address. */
  abstract resultOfAnswer(answer: HttpAnswer, url: string): Result;

  override nodesAmong({ http }: Transports): NodeChoice {
    return http.nodes;
  }

  async attempt({ http }: Transports, { node, silenceMs, signal, stamp }: Attempt): Promise<Result> {
    const request = this.request();
    const headers = { ...request.headers, ...stamp?.headers() };
    const answer = await http.send(node, { ...request, headers }, silenceMs, signal);
    if (answer.status >= 300) {
      const problem = errorIn(answer, node.url);
      if (problem.code !== 'NOT_FOUND') throw problem;
    }
    return this.resultOfAnswer(answer, node.url);
  }
}

export function unexpectedAnswer(what: string): QuoinError {
  return new QuoinError('PROTOCOL_ERROR', `the node's answer has ${what}`);
}
