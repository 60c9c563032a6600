/** A client in virtual time whose connections are scripts: the test sees each request, and decides its fate. */
import { onTestFinished, vi } from 'vitest';
import { type ErrorCode, QuoinError } from '../../../src/base/errors.js';
import { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import { parseNodeUrl } from '../../../src/client/discovery/node-selector.js';
import { CallDispatcher, type CallDispatcherOptions } from '../../../src/client/transport/call-dispatcher.js';
import {
  type HttpRequest,
  type HttpResponse,
  NoResponseError,
} from '../../../src/client/transport/http-exchange.js';
import { ANONYMOUS_LOGIN } from '../../../src/client/transport/login.js';
import { NetworkTransport } from '../../../src/client/transport/network-transport.js';
import type { PendingRespRequest, RespClient } from '../../../src/client/transport/resp-client.js';
import { RespError } from '../../../src/client/transport/resp-reader.js';
import { RequestWriter } from '../../../src/client/transport/resp-writer.js';
import { useVirtualTime } from '../../support/fakes/virtual-time.js';

export const TIMEOUT_MS = 10_000;
export const NODES = [1, 2, 3, 4].map((port) => parseNodeUrl(`http://127.0.0.1:${port}`));
export const LOST = new NoResponseError('the connection was closed', true, undefined);
export const REFUSED = new NoResponseError('the connection was refused', false, undefined);
export const BROKEN = new QuoinError('OUTCOME_UNKNOWN', 'the connection was closed');

export function toResponse(json: object, status = 200): HttpResponse {
  const headers = {
    etag: '"7"',
    'content-type': status < 300 ? 'application/json' : 'application/problem+json',
  };
  return { status, headers, body: Buffer.from(JSON.stringify(json)) };
}

export const DONE = toResponse({});
export const RAFT = toResponse({ linearizable: true });
export const toProblem = (code: string, detail = 'rejected'): HttpResponse =>
  toResponse({ code, detail }, 503);
export const toErrorReply = (code: ErrorCode): RespError => new RespError(`ERR rejected [${code}]`);

export interface SentRequest extends HttpRequest {
  readonly port: number;
  readonly atMs: number;
  readonly idleTimeoutMs: number;
  readonly signal: AbortSignal;
  respond(outcome: HttpResponse | Error): void;
}

interface ClusterOptions extends Partial<CallDispatcherOptions> {
  /** Returns the outcome of an HTTP request. Without one, the request stays open. */
  readonly script?: (request: SentRequest) => HttpResponse | Error | undefined;
  readonly isPipelined?: boolean;
}

export const inOrder =
  (...outcomes: (HttpResponse | Error | undefined)[]) =>
  () =>
    outcomes.shift();

export function openScriptedCluster({ script, isPipelined = false, ...options }: ClusterOptions = {}) {
  useVirtualTime();
  const dispatcher = new CallDispatcher({
    nodes: NODES,
    login: ANONYMOUS_LOGIN,
    timeoutMs: TIMEOUT_MS,
    ...options,
  });
  onTestFinished(() => dispatcher.close());
  const requests: SentRequest[] = [];
  const pipelined: { readonly request: PendingRespRequest; readText(): string }[] = [];
  vi.spyOn(dispatcher.http, 'send').mockImplementation(
    ({ port }, request, idleTimeoutMs, signal) =>
      new Promise((resolve, reject) => {
        if (signal.aborted) throw REFUSED;
        const respond: SentRequest['respond'] = (outcome) =>
          outcome instanceof Error ? reject(outcome) : resolve(outcome);
        const sent = { ...request, port, atMs: performance.now(), idleTimeoutMs, signal, respond };
        requests.push(sent);
        const outcome = script?.(sent);
        if (outcome === undefined) signal.addEventListener('abort', () => reject(LOST));
        else respond(outcome);
      }),
  );
  const connection: Pick<RespClient, 'begin'> = {
    begin(request) {
      const writer = new RequestWriter();
      let text = '';
      const write = (bytes: string | Uint8Array): boolean => {
        text = String(bytes);
        return true;
      };
      request.sentAtMs = 1;
      pipelined.push({
        request,
        readText() {
          writer.sendTo({ write, writableLength: 0 });
          return text;
        },
      });
      return writer;
    },
  };
  vi.spyOn(dispatcher.links!, 'choose').mockReturnValue(isPipelined ? (connection as RespClient) : undefined);
  const findLeader = vi.spyOn(dispatcher.links!, 'findLeaderAddress').mockReturnValue(undefined);
  const learnTime = vi.spyOn(dispatcher.nodes, 'learnTime').mockResolvedValue();
  const hold = vi.spyOn(dispatcher.presence!, 'hold').mockReturnValue();
  const forget = vi.spyOn(dispatcher.presence!, 'forget').mockReturnValue();
  /** Tells the client the time of the cluster, so that its writes have versions. */
  const reportTime = async (): Promise<void> => {
    const scripted = script;
    script = () => ({ ...toResponse({ id: 'cluster', timeMs: Date.now(), nodes: [] }) });
    const count = requests.length;
    await dispatcher.nodes.fetchView();
    requests.length = count;
    script = scripted;
  };
  const bucket = new BucketHandle(new NetworkTransport('default', dispatcher));
  return {
    dispatcher,
    bucket,
    requests,
    pipelined,
    connection,
    findLeader,
    learnTime,
    reportTime,
    hold,
    forget,
  };
}
