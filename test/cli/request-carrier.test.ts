/** What a client of the proxy sees when the node that received its request does not respond. */
import { createServer, get, type IncomingMessage, request, type Server } from 'node:http';
import { type AddressInfo, createServer as createTcpServer } from 'node:net';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import { RequestForwarder } from '../../src/cli/request-forwarder.js';

const carrier = new RequestForwarder();
/** Closes each connection as soon as a request arrives. */
const node = createTcpServer((socket) => socket.once('data', () => socket.destroy()));
let proxy: Server;
let target: string;

const portOf = (server: { address(): AddressInfo | string | null }): number =>
  (server.address() as AddressInfo).port;

beforeEach(async () => {
  await new Promise<void>((resolve) => node.listen(0, '127.0.0.1', resolve));
  target = `127.0.0.1:${portOf(node)}`;
  proxy = createServer((incoming, response) => {
    carrier.forward(target, incoming.url ?? '', incoming).then(
      () => response.end('answered'),
      (error: unknown) => response.end(error instanceof QuoinError ? error.code : String(error)),
    );
  });
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
});

afterEach(async () => {
  carrier.close();
  proxy.closeAllConnections();
  await new Promise((resolve) => proxy.close(resolve));
  if (node.listening) await new Promise((resolve) => node.close(resolve));
});

async function outcomeOf(method: string, path: string): Promise<string> {
  const options = { host: '127.0.0.1', port: portOf(proxy), method, path };
  const answer = await new Promise<IncomingMessage>((resolve, reject) => {
    const sent = method === 'GET' ? get(options, resolve) : request(options, resolve).end('value');
    sent.on('error', reject);
  });
  const chunks: Buffer[] = [];
  for await (const chunk of answer) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks).toString();
}

test('a write that has reached the node has an unknown outcome, and a read did nothing', async () => {
  expect(await outcomeOf('PUT', '/v1/kv/default/a')).toBe('OUTCOME_UNKNOWN');
  expect(await outcomeOf('GET', '/put?key=a&value=b')).toBe('OUTCOME_UNKNOWN');
  expect(await outcomeOf('GET', '/v1/kv/default/a')).toBe('UNREACHABLE');
});

test('nothing has happened where no node listens', async () => {
  await new Promise((resolve) => node.close(resolve));
  expect(await outcomeOf('PUT', '/v1/kv/default/a')).toBe('UNREACHABLE');
});
