/**
 * Sends one HTTP request to one node and reads the whole response. It uses `node:http` rather than `fetch` where available,
 * because that sends keys in the path unchanged (a URL parser would normalize away a key `..`) and shows whether a request may
 * have reached the node.
 */
import type { Agent, IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { asError, isError, QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { SHARED_PORT_HEADER } from '../../base/network/shared-port.js';
import type { SocketRoute } from '../../base/network/socket-address.js';
import type { NodeAddress } from '../discovery/node-selector.js';
import { builtinModule } from '../platform.js';
import { linkSignals, unlessAborted } from '../signals.js';
import { startRealTimer } from '../timers.js';
import { CALLER_CLOCK } from './caller-clock.js';
import { type LocateSocket, routeAgent } from './local-socket.js';
import { connectionProblem, type TlsOptions, tlsRemedy } from './tls.js';

export interface HttpRequest {
  readonly method: 'GET' | 'PUT' | 'DELETE' | 'POST' | 'PATCH';
  /** Percent-encoded path and query. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer | undefined;
  /** If true, the request does not keep the process alive. */
  readonly isInBackground?: boolean;
  /** Whether this is a long poll, which other requests must not queue behind. */
  readonly waits?: boolean;
  /** If it is given, a request that may have arrived stays open at its idle timeout, and this is called instead. */
  readonly onSilence?: (() => void) | undefined;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

/** Returns a request that also calls `listener` if it stays open at its idle timeout. */
export function addSilenceListener(request: HttpRequest, listener: () => void): HttpRequest {
  const { onSilence } = request;
  if (onSilence === undefined) return request;
  return {
    ...request,
    onSilence: () => {
      listener();
      onSilence();
    },
  };
}

/** The error for a request that got no response. */
export class NoResponseError extends Error {
  override readonly name = 'NoAnswer';
  /** If false, the node definitely has not seen the request. */
  readonly mayHaveArrived: boolean;

  constructor(message: string, mayHaveArrived: boolean, cause: unknown) {
    super(message, { cause });
    this.mayHaveArrived = mayHaveArrived;
  }
}

/** Returns the error for an unanswered request that had no effect or was a read. */
export function unreachable(node: NodeAddress, error: NoResponseError): QuoinError {
  const { cause } = error;
  const remedy = cause instanceof QuoinError ? cause.remedy : isError(cause) && tlsRemedy(cause);
  const options = { cause: error, remedy: remedy || undefined };
  return new QuoinError('UNREACHABLE', `${node.url}: ${error.message}`, options);
}

/** Returns a keep-alive agent, or undefined if the runtime pools connections itself. */
export function createAgent(tls?: TlsOptions): Agent | undefined {
  const options = { keepAlive: true, scheduling: 'lifo' } as const;
  const http = builtinModule('node:http');
  if (http === undefined) return undefined;
  const https = tls === undefined ? undefined : builtinModule('node:https');
  return https === undefined ? new http.Agent(options) : new https.Agent({ ...options, ...tls });
}

/**
 * Rejects only with `NoResponseError`. `idleTimeoutMs` is how long the connection may go without progress, including while it is being
 * established. The signal aborts the request immediately.
 */
export function exchange(
  agent: Agent | undefined,
  node: NodeAddress,
  call: HttpRequest,
  idleTimeoutMs: number,
  signal: AbortSignal,
  locateSocket?: LocateSocket,
): Promise<HttpResponse> {
  const http = builtinModule(node.url.startsWith('https:') ? 'node:https' : 'node:http');
  if (http === undefined || agent === undefined) return sendWithFetch(node, call, idleTimeoutMs, signal);
  const send = (route?: SocketRoute): Promise<HttpResponse> =>
    sendWithNodeHttp(http.request, { agent, route }, node, call, idleTimeoutMs, signal);
  if (locateSocket === undefined) return send();
  return unlessAborted(locateSocket(), signal).then(send, (error: unknown) => {
    throw new NoResponseError(asError(error).message, false, error);
  });
}

/** For runtimes without `node:http`. */
async function sendWithFetch(
  node: NodeAddress,
  { method, path, headers, body, onSilence }: HttpRequest,
  idleTimeoutMs: number,
  signal: AbortSignal,
): Promise<HttpResponse> {
  const url = node.url + path;
  // A URL parser treats a key `.` or `..` as a relative path segment, even when it is percent-encoded.
  if (new URL(path, node.url).pathname !== path.split('?', 1)[0])
    throw new NoResponseError(`this runtime cannot send the path ${path}`, false, undefined);
  const ending = new AbortController();
  const cancelTimer = onSilence && startRealTimer(idleTimeoutMs, onSilence);
  const unlink = linkSignals(ending, [
    signal,
    onSilence ? undefined : AbortSignal.timeout(Math.ceil(idleTimeoutMs)),
  ]);
  try {
    const response = await fetch(url, {
      method,
      headers,
      signal: ending.signal,
      ...(body && { body: body as Buffer<ArrayBuffer> }),
    });
    const received = Buffer.from(await response.arrayBuffer());
    return { status: response.status, headers: Object.fromEntries(response.headers), body: received };
  } catch (error) {
    throw new NoResponseError(isError(error) ? connectionProblem(error) : String(error), true, error);
  } finally {
    cancelTimer?.();
    unlink();
  }
}

function sendWithNodeHttp(
  request: typeof import('node:http').request,
  { agent, route }: { readonly agent: Agent; readonly route: SocketRoute | undefined },
  node: NodeAddress,
  call: HttpRequest,
  idleTimeoutMs: number,
  signal: AbortSignal,
): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    let mayHaveArrived = false;
    const fail = (error: Error & { readonly rawPacket?: Buffer }): void => {
      // A Redis port that is full, or serves no HTTP, rejects the request in its own protocol.
      const rejection = /^-[A-Z]+ (.*)/.exec(error.rawPacket?.toString('latin1', 0, 200) ?? '')?.[1];
      reject(
        rejection === undefined
          ? new NoResponseError(connectionProblem(error), mayHaveArrived, error)
          : new NoResponseError(`a Redis port replies: ${rejection}`, false, error),
      );
    };
    const { method, path, body } = call;
    const headers: Record<string, string> = { [SHARED_PORT_HEADER]: '1', ...call.headers };
    if (body !== undefined) headers['content-length'] = String(body.length);
    routeAgent(agent, route);
    const outgoing = request({
      agent,
      socketPath: route?.socketPath,
      host: node.host,
      port: node.port,
      method,
      path,
      headers,
      signal,
      timeout: idleTimeoutMs,
    });
    outgoing.on('socket', (socket) => {
      if (call.isInBackground === true) socket.unref();
      const connected = node.url.startsWith('https:') ? 'secureConnect' : 'connect';
      if (!socket.connecting) mayHaveArrived = true;
      else socket.once(connected, () => (mayHaveArrived = true));
    });
    const expire = (): void => {
      if (mayHaveArrived && call.onSilence !== undefined) call.onSilence();
      else outgoing.destroy(new Error(`silent for ${idleTimeoutMs} ms`));
    };
    const dueMs = route === undefined ? undefined : CALLER_CLOCK.monotonicMs() + idleTimeoutMs;
    outgoing.on('timeout', () => {
      // The socket's timer has also counted the time in which the caller did not run.
      const leftMs = dueMs === undefined ? 0 : dueMs - CALLER_CLOCK.monotonicMs();
      if (leftMs > 0) outgoing.once('close', CALLER_CLOCK.startTimer(leftMs, expire));
      else expire();
    });
    outgoing.on('error', fail);
    outgoing.on('response', (response) => {
      receive(response).then((received) => {
        resolve({ status: response.statusCode ?? 0, headers: response.headers, body: received });
      }, fail);
    });
    outgoing.end(body);
  });
}

/** Large enough for the largest value in base64, as a watch sends it. */
const MAX_RESPONSE_BYTES = 2 * LIMITS.maxRequestBytes;

/** Reads the whole body. Rejects if the response is truncated, or larger than any that a node sends. */
function receive(response: IncomingMessage): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let sizeBytes = 0;
    response.on('data', (chunk: Buffer) => {
      chunks.push(chunk);
      sizeBytes += chunk.length;
      if (sizeBytes > MAX_RESPONSE_BYTES) response.destroy(new Error('the answer is too large'));
    });
    response.on('error', reject);
    response.on('end', () => resolve(chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks, sizeBytes)));
    response.on('close', () => {
      if (!response.complete) reject(new Error('the answer was cut off'));
    });
  });
}
