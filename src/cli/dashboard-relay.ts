/**
 * Relays a loopback port to a node's HTTP server, with the login of the command line.
 *
 * Other users of the machine and web pages can reach that port, so every path must begin with a random token. A cookie would not
 * do, because browsers send it to all ports of a host.
 */
import { randomBytes, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { pipeline } from 'node:stream/promises';
import { readDashboardPage } from '../api/dashboard-page.js';
import { asError, ERRORS, QuoinError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { EXPECTED_CLUSTER_HEADER, SHARED_PORT_HEADER } from '../base/network/shared-port.js';
import { unexpectedError } from '../base/unexpected-error.js';
import { type Login, loginHeaders } from '../client/transport/login.js';
import { RequestForwarder } from './request-forwarder.js';

const HOST = '127.0.0.1';
/** The port is not compared, because an ssh tunnel may have another. */
const LOOPBACK_HOST_HEADER = /^(127\.0\.0\.1|localhost|\[::1\])(:\d+)?$/i;
/** The node gets a request of the command line, without the marks of a browser or its cookies. */
const BROWSER_HEADER = /^(sec-.*|origin|referer|cookie|user-agent|accept-language|host)$/;

export interface DashboardRelay {
  /** The address of the page, with its token. */
  readonly url: string;
  close(): void;
}

function checkRelayedRequest({ url = '', headers }: IncomingMessage, prefix: string): void {
  const given = Buffer.from(url).subarray(0, prefix.length);
  const hasToken = given.length === prefix.length && timingSafeEqual(given, Buffer.from(prefix));
  if (!hasToken || !LOOPBACK_HOST_HEADER.test(headers.host ?? ''))
    throw new QuoinError('NOT_PERMITTED', 'this is not the address of the dashboard', {
      remedy: 'Open the whole address that `quoin dashboard` has printed.',
    });
}

function sendFailure(response: ServerResponse, error: unknown): void {
  if (response.headersSent) {
    response.destroy();
    return;
  }
  const { code, message: detail, remedy } = unexpectedError(error);
  const status = ERRORS[code].http;
  response.writeHead(status, { 'content-type': 'application/problem+json' });
  response.end(JSON.stringify({ status, code, detail, remedy }));
}

/** `address` is the `host:port` at which the node serves HTTP. Port 0 takes a free one. */
export async function startDashboardRelay(
  address: string,
  login: Login,
  port: number,
  clusterId?: string,
): Promise<DashboardRelay> {
  // A node does not serve the page on its Redis port.
  const page = await readDashboardPage();
  const prefix = `/${randomBytes(16).toString('hex')}/`;
  const forwarder = new RequestForwarder(login.tls, login.locateSocket);
  const relay = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    checkRelayedRequest(request, prefix);
    const path = (request.url ?? '').slice(prefix.length - 1);
    if (/^\/(\?|$)/.test(path)) {
      response.writeHead(200, { ...page.headers, 'content-type': 'text/html; charset=utf-8' }).end(page.html);
      return;
    }
    const kept = Object.entries(request.headers).filter(([name]) => !BROWSER_HEADER.test(name));
    request.headers = { ...loginHeaders(login), ...Object.fromEntries(kept), [SHARED_PORT_HEADER]: '1' };
    if (clusterId !== undefined) request.headers[EXPECTED_CLUSTER_HEADER] = clusterId;
    const { status, headers, body } = await forwarder.forward(address, path, request);
    // The node takes the request for one of a program, and asks for `Basic`. A browser would then hold it back for its own dialog.
    const challenge = status === 401 && { 'www-authenticate': 'Bearer realm="quoin"' };
    response.writeHead(status, { ...headers, ...challenge }).flushHeaders();
    await pipeline(body, response);
  };
  const server = createServer({ maxHeaderSize: 4 * LIMITS.maxKeyBytes }, (request, response) => {
    relay(request, response).catch((error: unknown) => sendFailure(response, error));
  });
  await once(server.listen(port, HOST), 'listening').catch((cause: unknown) => {
    throw new QuoinError('ADDRESS_IN_USE', asError(cause).message, {
      cause,
      remedy: 'Choose another --port.',
    });
  });
  return {
    url: `http://${HOST}:${(server.address() as AddressInfo).port}${prefix}`,
    close: () => {
      server.close();
      server.closeAllConnections();
      forwarder.close();
    },
  };
}
