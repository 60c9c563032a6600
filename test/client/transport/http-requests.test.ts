/** Whether an HTTP request that got no response may have reached its node. Only one that cannot is safe to repeat. */
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { EXPECTED_CLUSTER_HEADER } from '../../../src/base/network/shared-port.js';
import { parseNodeUrl, toRedisAddress } from '../../../src/client/discovery/node-selector.js';
import { ClusterChecks } from '../../../src/client/transport/cluster-checks.js';
import {
  createAgent,
  exchange,
  type HttpRequest,
  type HttpResponse,
} from '../../../src/client/transport/http-exchange.js';
import { HttpServers } from '../../../src/client/transport/http-servers.js';
import { HttpTransport } from '../../../src/client/transport/http-transport.js';
import { ANONYMOUS_LOGIN } from '../../../src/client/transport/login.js';
import { Coordinators } from '../../../src/client/transport/proxy-redirects.js';
import { pass, useVirtualTime } from '../../support/fakes/virtual-time.js';
import { DONE, LOST, NODES, toProblem, toResponse } from './scripted-cluster.js';

const WRITE: HttpRequest = { method: 'PUT', path: '/write', headers: {}, body: Buffer.from('v') };
const NEVER = new AbortController().signal;
const LONG_TIMEOUT_MS = 600_000;

async function serve(listener: RequestListener) {
  const server = createServer(listener);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => {
    server.closeAllConnections();
    server.close();
  });
  return parseNodeUrl(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
}

describe.each(['a new connection', 'a reused connection', 'fetch'])(
  'a write over %s may have arrived',
  (way) => {
    test.each<[string, RequestListener]>([
      ['if its node hangs up', ({ socket }) => socket.destroy()],
      [
        'if its response is cut off',
        ({ socket }) => socket.end('HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhalf'),
      ],
    ])('%s', async (_, fail) => {
      const node = await serve((request, response) =>
        request.url === '/write' ? fail(request, response) : response.end(),
      );
      const agent = way === 'fetch' ? undefined : createAgent();
      if (way === 'a reused connection')
        await exchange(agent, node, { ...WRITE, path: '/' }, LONG_TIMEOUT_MS, NEVER);
      await expect(exchange(agent, node, WRITE, LONG_TIMEOUT_MS, NEVER)).rejects.toMatchObject({
        mayHaveArrived: true,
      });
    });
  },
);

test('a write has not arrived if a Redis port rejects it, or its socket cannot be found', async () => {
  const node = await serve(({ socket }) => socket.end('-ERR max number of clients reached\r\n'));
  for (const locateSocket of [undefined, () => Promise.reject(new Error('no owner'))])
    await expect(
      exchange(createAgent(), node, WRITE, LONG_TIMEOUT_MS, NEVER, locateSocket),
    ).rejects.toMatchObject({ mayHaveArrived: false });
});

test('a write that ends while it waits for a slot has not arrived, and polls need no slot', async () => {
  const paths: unknown[] = [];
  const node = await serve(({ url }, response) => paths.push(url) && url === '/poll' && response.end());
  const http = new HttpTransport({
    nodes: [node],
    login: ANONYMOUS_LOGIN,
    maxInflight: 1,
    searchMs: LONG_TIMEOUT_MS,
  });
  onTestFinished(() => http.close());
  const ending = new AbortController();
  const writes = Promise.allSettled([0, 1].map(() => http.send(node, WRITE, LONG_TIMEOUT_MS, ending.signal)));
  for (const kind of [{ waits: true }, { isInBackground: true }])
    await http.send(node, { ...WRITE, path: '/poll', ...kind }, LONG_TIMEOUT_MS, NEVER);
  await expect.poll(() => paths, { interval: 1 }).toContain('/write');
  ending.abort();
  expect(await writes).toMatchObject([true, false].map((mayHaveArrived) => ({ reason: { mayHaveArrived } })));
});

test('a request names the cluster that must serve it', async () => {
  const node = await serve(({ headers }, response) =>
    response.end(JSON.stringify({ id: headers[EXPECTED_CLUSTER_HEADER] })),
  );
  const pinned = { clusterId: 'ours', responder: node };
  const http = new HttpTransport({
    nodes: [node],
    login: ANONYMOUS_LOGIN,
    maxInflight: 1,
    searchMs: LONG_TIMEOUT_MS,
    pinned,
  });
  onTestFinished(() => http.close());
  expect(String((await http.send(node, WRITE, LONG_TIMEOUT_MS, NEVER)).body)).toBe('{"id":"ours"}');
});

test('the HTTP server behind a Redis port is looked up again after it has failed', async () => {
  const server = await serve(({ socket }) => socket.destroy());
  const lookUp = vi.spyOn(HttpServers.prototype, 'of').mockResolvedValue(server);
  const forget = vi.spyOn(HttpServers.prototype, 'forget');
  const node = toRedisAddress(server);
  const http = new HttpTransport({
    nodes: [node],
    login: ANONYMOUS_LOGIN,
    maxInflight: 1,
    searchMs: LONG_TIMEOUT_MS,
  });
  onTestFinished(() => {
    for (const spy of [lookUp, forget]) spy.mockRestore();
    http.close();
  });
  await expect(http.send(node, WRITE, LONG_TIMEOUT_MS, NEVER)).rejects.toThrow();
  expect(forget.mock.calls).toEqual([[node]]);
});

describe('a server that must be checked', () => {
  const [node] = NODES as [(typeof NODES)[0]];
  const OURS = toResponse({ id: 'ours' });

  function openChecks() {
    const checks = new ClusterChecks(undefined);
    checks.addLearned(node, 'ours');
    const send = vi.fn(async (_: HttpRequest): Promise<HttpResponse> => OURS);
    const write = () => checks.send(node, WRITE, send);
    return {
      checks,
      send,
      write,
      listMethods: () => send.mock.calls.map(([{ method }]) => method).join(' '),
    };
  }

  test.each<[string, () => Promise<HttpResponse>]>([
    ['is silent', () => Promise.reject(LOST)],
    ['is starting', async () => toProblem('STARTING')],
    ['belongs to another cluster', async () => toResponse({ id: 'theirs' })],
    [
      'is a proxy of another cluster',
      async () => ({
        ...DONE,
        status: 307,
        headers: { location: NODES[1]!.url, 'quoin-cluster-id': 'theirs' },
      }),
    ],
  ])('gets no write if it %s', async (_, respond) => {
    const { send, write, listMethods } = openChecks();
    send.mockImplementationOnce(respond);
    await expect(write()).rejects.toMatchObject({ mayHaveArrived: false });
    expect(listMethods()).toBe('GET');
  });

  test('is checked again after a failure, a pause, or a change of its cluster', async () => {
    useVirtualTime();
    const { checks, send, write, listMethods } = openChecks();
    await write();
    send.mockRejectedValueOnce(LOST);
    await expect(write()).rejects.toBe(LOST);
    await write();
    await pass(3001);
    await write();
    checks.addLearned(node, 'theirs');
    await expect(write()).rejects.toThrow('another cluster');
    expect(listMethods()).toBe('GET PUT PUT GET PUT GET PUT GET');
  });
});

test('a long write has not arrived if the probe before it gets no response', async () => {
  const long = { ...WRITE, body: Buffer.alloc(20_000) };
  await expect(new Coordinators().send(NODES[0]!, long, () => Promise.reject(LOST))).rejects.toMatchObject({
    mayHaveArrived: false,
  });
});

test.each<[string, () => Promise<HttpResponse>]>([
  ['is unreachable', () => Promise.reject(LOST)],
  ['cannot serve', async () => toProblem('STARTING')],
])('a proxy is asked again when the node of its redirect %s', async (_, respond) => {
  const coordinators = new Coordinators();
  const ports: number[] = [];
  const redirect = { ...DONE, status: 307, headers: { location: NODES[1]!.url } };
  for (let count = 0; count < 2; count++)
    await coordinators
      .send(NODES[0]!, WRITE, async ({ port }) =>
        ports.push(port) && port === 1 ? redirect : await respond(),
      )
      .catch(() => undefined);
  expect(ports).toEqual([1, 2, 1, 2]);
});
