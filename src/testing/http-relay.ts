/**
 * The port behind a test store's `httpUrl`. It forwards each request by itself, so that a client's idle connections outlive resets
 * and killed nodes: `fetch` fails on a connection that has just been closed.
 */
import { once } from 'node:events';
import { Agent, createServer, request as sendRequest } from 'node:http';
import type { AddressInfo } from 'node:net';
import { pipeline } from 'node:stream';
import { LIMITS } from '../base/limits.js';
import { splitAddress } from '../base/network/address.js';
import type { TestNodeProcess } from './node-process.js';

/** Opens a free port, which stays open until the thread ends. `findProcess` chooses the node for a request. */
export async function startHttpRelay(findProcess: () => TestNodeProcess | undefined): Promise<number> {
  const agents = new WeakMap<TestNodeProcess, Agent>();
  // The node applies its own, lower limit to headers.
  const options = { keepAliveTimeout: 0, maxHeaderSize: LIMITS.maxRequestBytes };
  const server = createServer(options, (request, response) => {
    const process = findProcess();
    if (process === undefined) {
      response.destroy();
      return;
    }
    const agent = agents.get(process) ?? new Agent({ keepAlive: true });
    agents.set(process, agent);
    const { method, url: path, headers } = request;
    const target = splitAddress(process.node.status.self().http);
    const forwarded = sendRequest({ ...target, method, path, headers, agent }, (received) => {
      response.writeHead(received.statusCode!, received.headers).flushHeaders();
      // After an error `pipeline` closes both connections, which is all that the client needs.
      pipeline(received, response, () => undefined);
    });
    forwarded.on('error', () => response.destroy());
    response.once('close', () => {
      if (!response.writableEnded) forwarded.destroy();
    });
    request.pipe(forwarded);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}
