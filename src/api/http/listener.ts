/**
 * The layer below the framework that the HTTP servers of nodes and proxies share.
 *
 * Invariants:
 * - no answer may be stored by a cache unless its route allows it: caches may otherwise choose how long to keep it
 *   (RFC 9111, 4.2.2), and a cached answer to a write would hide the next write;
 * - a client that waits before it sends its body (`Expect: 100-continue`) is asked for it only when it is needed. A refusal before
 *   that ends the connection, since the next bytes could be the body or another request.
 */
import {
  createServer,
  type IncomingMessage,
  type RequestListener,
  type Server,
  type ServerOptions,
  type ServerResponse,
} from 'node:http';
import type { Socket } from 'node:net';
import { invariant } from '../../base/errors.js';
import { ConnectionAccount, type StreamAccount } from '../../base/memory/stream-accounts.js';
import type { ConnectionSecurity, PortOptions } from '../../base/network/connection-security.js';
import { isBeyond } from '../../base/network/descriptors.js';
import type { ConnectionLimiter } from '../connection-limiter.js';
import { refuseConnection, refuseInsecure, refuseTunnel } from './raw-responses.js';

/** A proxy marks the requests that it forwards for remote clients, since the node sees only the proxy's address. */
export const REMOTE_CLIENT_HEADER = 'quoin-remote-client';

/** Requests with `Expect: 100-continue` whose clients are still waiting to send the body. */
const waiting = new WeakMap<IncomingMessage, ServerResponse>();

const accounts = new WeakMap<Socket, StreamAccount>();

export function findStreamAccount({ socket }: IncomingMessage): StreamAccount | undefined {
  return accounts.get(socket);
}

/** Tells the account of a connection how much data its streamed response keeps alive. */
export function noteStreamedBytes(request: IncomingMessage, sizeBytes: number): void {
  const account = findStreamAccount(request);
  if (account !== undefined) account.countQueuedBytes = () => sizeBytes;
}

/** True while the client waits before it sends the body of this request. */
export function isAwaitingContinue(request: IncomingMessage): boolean {
  return waiting.has(request);
}

/** Sends `100 Continue` if the client is waiting for it. */
export function sendContinue(request: IncomingMessage): void {
  waiting.get(request)?.writeContinue();
  waiting.delete(request);
}

/**
 * Carries out pipelined requests of a connection in order (RFC 9112, 9.3.2). Node.js emits them at once, and a request without a
 * body would overtake one whose body is still being read.
 */
function serializeRequests(handler: RequestListener): RequestListener {
  const lastResponses = new WeakMap<Socket, ServerResponse>();
  return (request, response) => {
    const before = lastResponses.get(request.socket);
    lastResponses.set(request.socket, response);
    if (before === undefined || before.writableEnded || before.destroyed) handler(request, response);
    else before.once('close', () => handler(request, response));
  };
}

/** A listener's event for a paused connection that another port has admitted and, with TLS, decrypts. */
export const ADMIT_EVENT = 'admit';

export interface ConnectionCounter {
  accept(connection: Socket): void;
  refuse(): void;
}

export interface ListenerOptions extends Pick<PortOptions, 'respondToProbe'> {
  /** Connections that get this file descriptor or a higher one are refused. Default: none. */
  readonly descriptorBound?: number | undefined;
  /** Counts connections by their addresses and users. Default: they are not counted. */
  readonly connectionLimiter?: ConnectionLimiter | undefined;
  /** Counts all connections. Default: they are not counted. */
  readonly traffic?: ConnectionCounter | undefined;
  /** The TLS setup. Without it, connections are not encrypted. */
  readonly security?: ConnectionSecurity | undefined;
  /** Returns the maximum size of request headers on this connection. Defaults to the server's option. */
  readonly getMaxHeaderBytes?: (socket: Socket) => number;
}

export function createHttpListener(
  options: ServerOptions,
  handler: RequestListener,
  {
    descriptorBound,
    connectionLimiter,
    traffic,
    security,
    getMaxHeaderBytes,
    respondToProbe,
  }: ListenerOptions = {},
): Server {
  const inOrder = serializeRequests((request, response) => {
    noteStreamedBytes(request, 0);
    handler(request, response);
  });
  const begin: RequestListener = (request, response) => {
    response.setHeader('cache-control', 'no-store');
    inOrder(request, response);
  };
  const server = createServer(options, begin);
  server.on('checkContinue', (request: IncomingMessage, response: ServerResponse) => {
    waiting.set(request, response);
    begin(request, response);
  });
  // Node.js would start to parse HTTP on each connection at once. Here the limits and TLS come first.
  const [httpListener] = server.listeners('connection');
  invariant(httpListener !== undefined, 'the HTTP server has no listener for connections');
  server.removeAllListeners('connection');
  const startParsing = (socket: Socket): void => {
    // Node.js reads this option when it starts to parse a connection.
    if (getMaxHeaderBytes !== undefined) Object.assign(server, { maxHeaderSize: getMaxHeaderBytes(socket) });
    accounts.set(socket, new ConnectionAccount('http', socket).addStream(socket));
    httpListener.call(server, socket);
  };
  const serve = (socket: Socket): void => {
    startParsing(socket);
    socket.resume();
  };
  const accept =
    security?.protect({ serve, refuse: refuseInsecure, respondToProbe, protocols: ['http/1.1'] }) ??
    startParsing;
  server.on('connection', (accepted: Socket) => {
    if (isBeyond(accepted, descriptorBound) || connectionLimiter?.admit(accepted) === false) {
      traffic?.refuse();
      refuseConnection(accepted);
    } else {
      traffic?.accept(accepted);
      accept(accepted);
    }
  });
  server.on(ADMIT_EVENT, serve);
  // Node.js emits `drop` for connections above `maxConnections`.
  server.on('drop', () => traffic?.refuse());
  server.on('connect', (_request: IncomingMessage, socket: Socket) => refuseTunnel(socket));
  return server;
}
