/**
 * The load-balancing proxy. Clients ask it for the address of a coordinator, or send it their HTTP requests and are redirected to
 * the next coordinator (status 307, which keeps method and body). The proxy therefore carries no data, is no bottleneck, and can
 * run in any number of instances. Requests with a password are the exception: clients drop the password when they are redirected,
 * so the proxy forwards such requests itself. It does the same for a remote client that would be redirected to loopback.
 *
 * The proxy answers `/v1/coordinator`, `/v1/proxy`, `/healthz`, `/readyz` and `/metrics` itself. It redirects every other
 * request, with path and query unchanged.
 *
 * Invariants:
 * - the proxy interprets only the method and the path of a request. It reads no body and decodes no path;
 * - it marks what it forwards for a remote client, so the node applies protected mode although the proxy is on its machine.
 */
import fastify, { type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify';
import { Counter, Gauge, Registry } from 'prom-client';
import { checkHostHeader } from '../api/http/host-header.js';
import { createHttpListener, isAwaitingContinue, REMOTE_CLIENT_HEADER } from '../api/http/listener.js';
import { createProblem, errorToProblem, sendProblem } from '../api/http/problem.js';
import { refuseMalformed } from '../api/http/raw-responses.js';
import { originForm } from '../api/http/url.js';
import { WITHOUT_SCHEMAS } from '../api/http/without-schemas.js';
import { QuoinError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { isLoopbackEnd, isLoopbackHost, splitAddress } from '../base/network/address.js';
import type { ConnectionSecurity } from '../base/network/connection-security.js';
import type { Clock } from '../env/env.js';
import { Heartbeats, type ProxyNetwork } from './heartbeats.js';
import { Rotation } from './rotation.js';

type RawRequest = FastifyRequest['raw'];

/** The response to a forwarded request, whose body is still being received. */
export interface ForwardedResponse {
  readonly status: number;
  readonly headers: RawRequest['headers'];
  readonly body: RawRequest;
}

export interface Forwarder {
  /**
   * Forwards a client's request to the node whose HTTP server has this address. `path` is as the client sent it. Rejects with
   * UNREACHABLE when the request had no effect, and with OUTCOME_UNKNOWN when it may have changed data.
   */
  forward(address: string, path: string, request: RawRequest): Promise<ForwardedResponse>;
}

export interface ProxyOptions {
  readonly listen: { readonly host: string; readonly port: number };
  /** HTTP addresses of nodes, at least one. Any node can name all coordinators. */
  readonly seeds: readonly string[];
  readonly network: ProxyNetwork;
  /** How clients reach the nodes. Default: http. */
  readonly scheme?: 'http' | 'https';
  /** Encryption of the connections between clients and the proxy. Default: none. */
  readonly security?: ConnectionSecurity | undefined;
  readonly clock: Clock;
  /** Forwards requests with a password. When absent, these requests are redirected like all others. */
  readonly forwarder?: Forwarder | undefined;
}

export interface RunningProxy {
  readonly rotation: Rotation;
  /** The port that the proxy listens on, also when the options ask for any free port. */
  readonly port: number;
  /** Resolves once `satisfied` is true for the rotation. */
  until(satisfied: (rotation: Rotation) => boolean): Promise<void>;
  close(): Promise<void>;
}

const OWN_PATHS: ReadonlySet<string> = new Set([
  '/v1/coordinator',
  '/v1/proxy',
  '/healthz',
  '/readyz',
  '/metrics',
]);
/**
 * Internal route of all redirected requests. Clients cannot ask for it, because every path that the proxy does not answer itself
 * is rewritten to it.
 */
const REDIRECT_PATH = '/redirect';
const MAX_HEADER_BYTES = 4 * LIMITS.maxKeyBytes;
/** How long requests may take to finish after `close`. */
const CLOSE_GRACE_MS = 1000;

/** Rejects with ADDRESS_IN_USE or CONFIG_INVALID when the proxy cannot listen. */
export async function startProxy(options: ProxyOptions): Promise<RunningProxy> {
  const { listen, clock } = options;
  const rotation = new Rotation();
  const waiting = new Set<() => void>();
  const heartbeats = new Heartbeats({
    ...options,
    rotation,
    onChange: () => {
      for (const check of [...waiting]) check();
    },
  });
  const server = build(rotation, heartbeats, options);
  try {
    await server.listen(listen);
  } catch (error) {
    await server.close();
    throw listenError(error, `${listen.host}:${listen.port}`);
  }
  heartbeats.start();
  const bound = server.server.address();
  return {
    rotation,
    port: bound === null || typeof bound === 'string' ? listen.port : bound.port,
    until: (satisfied) =>
      new Promise((resolve) => {
        const check = (): void => {
          if (!satisfied(rotation)) return;
          waiting.delete(check);
          resolve();
        };
        waiting.add(check);
        check();
      }),
    close: async () => {
      heartbeats.stop();
      const deadline = clock.setTimer(CLOSE_GRACE_MS, () => server.server.closeAllConnections());
      try {
        await server.close();
      } finally {
        deadline.cancel();
      }
    },
  };
}

function build(
  rotation: Rotation,
  heartbeats: Heartbeats,
  { scheme = 'http', security, forwarder }: Pick<ProxyOptions, 'scheme' | 'security' | 'forwarder'>,
): FastifyInstance {
  const server = fastify({
    ...WITHOUT_SCHEMAS,
    logger: false,
    forceCloseConnections: 'idle',
    return503OnClosing: false,
    serverFactory: (handler) =>
      createHttpListener(
        {
          maxHeaderSize: MAX_HEADER_BYTES,
          // `checkHostHeader` refuses the request instead, with a problem document.
          requireHostHeader: false,
          headersTimeout: 60_000,
          keepAliveTimeout: 72_000,
        },
        handler,
        { security },
      ),
    rewriteUrl: ({ method = '', url = '/' }) => {
      const path = originForm(url);
      return isOwn(method, path) ? path : REDIRECT_PATH;
    },
    frameworkErrors: (error, _request, reply) => {
      void sendProblem(reply, errorToProblem(error));
    },
    clientErrorHandler: refuseMalformed,
  });
  server.server.maxConnections = LIMITS.maxConnections;
  const { registry, handedOut, redirected, forwarded, refused } = createMetrics(rotation);

  const noneHealthy = (reply: FastifyReply): FastifyReply => {
    refused.inc();
    return sendProblem(reply, createProblem('UNREACHABLE', 'no coordinator is healthy', 503));
  };

  // This hook runs before a body is read, and also for methods that have no route.
  server.addHook('onRequest', async (request, reply) => {
    reply.header('x-content-type-options', 'nosniff');
    if (isAwaitingContinue(request.raw)) reply.header('connection', 'close');
    checkHostHeader(request.raw);
    if (request.url !== REDIRECT_PATH) return undefined;
    if (request.originalUrl === '*') return reply.code(204).send();
    const coordinator = rotation.next();
    if (coordinator === undefined) return noneHealthy(reply);
    const path = originForm(request.originalUrl);
    const isRemote = !isLoopbackEnd(request.raw.socket.remoteAddress);
    const isOutOfReach = isRemote && isLoopbackHost(splitAddress(coordinator.http).host);
    if (forwarder !== undefined && (request.headers.authorization !== undefined || isOutOfReach)) {
      if (isRemote) request.raw.headers[REMOTE_CLIENT_HEADER] = '1';
      forwarded.inc({ coordinator: coordinator.id });
      const response = await forwarder.forward(coordinator.http, path, request.raw);
      return reply.code(response.status).headers(response.headers).send(response.body);
    }
    redirected.inc({ coordinator: coordinator.id });
    // From where the client is, the coordinator's address may lead to another cluster.
    reply.header('quoin-cluster-id', heartbeats.clusterId);
    return reply.code(307).header('location', `${scheme}://${coordinator.http}${path}`).send();
  });
  server.setErrorHandler((error, _request, reply) => sendProblem(reply, errorToProblem(error)));

  server.get('/v1/coordinator', async (_request, reply) => {
    const coordinator = rotation.next();
    if (coordinator === undefined) return noneHealthy(reply);
    handedOut.inc({ coordinator: coordinator.id });
    const { id, resp, http, grpc } = coordinator;
    return reply.send({ id, resp, http, grpc });
  });
  server.get('/v1/proxy', async () => ({ healthy: rotation.healthy, coordinators: rotation.entries() }));
  server.get('/healthz', async () => ({ status: 'ok' }));
  server.get('/readyz', async (_request, reply) =>
    rotation.healthy ? reply.send({ ready: true }) : noneHealthy(reply),
  );
  server.get('/metrics', async (_request, reply) =>
    reply.type(registry.contentType).send(await registry.metrics()),
  );
  return server;
}

function isOwn(method: string, url: string): boolean {
  const [path = ''] = url.split('?', 1);
  return (method === 'GET' || method === 'HEAD') && OWN_PATHS.has(path);
}

function createMetrics(rotation: Rotation) {
  const registry = new Registry();
  const counter = (name: string, help: string): Counter<'coordinator'> =>
    new Counter({ name, help, labelNames: ['coordinator'], registers: [registry] });
  new Gauge({
    name: 'quoin_proxy_coordinators',
    help: 'Coordinators by state',
    labelNames: ['state'],
    registers: [registry],
    collect() {
      const counts = { ready: 0, waiting: 0, down: 0, unknown: 0 };
      for (const { state } of rotation.entries()) counts[state]++;
      for (const [state, count] of Object.entries(counts)) this.set({ state }, count);
    },
  });
  return {
    registry,
    handedOut: counter('quoin_proxy_handed_out_total', 'Addresses handed out'),
    redirected: counter('quoin_proxy_redirects_total', 'Requests redirected'),
    forwarded: counter('quoin_proxy_carried_total', 'Requests with a password, carried to a coordinator'),
    refused: new Counter({
      name: 'quoin_proxy_refused_total',
      help: 'Requests that found no healthy coordinator',
      registers: [registry],
    }),
  };
}

function listenError(error: unknown, address: string): QuoinError {
  const code = (error as NodeJS.ErrnoException).code;
  if (code === 'EADDRINUSE')
    return new QuoinError('ADDRESS_IN_USE', `--listen: ${address} is in use`, { cause: error });
  const reason = error instanceof Error ? error.message : String(error);
  return new QuoinError('CONFIG_INVALID', `--listen: cannot listen on ${address}: ${reason}`, {
    cause: error,
  });
}
