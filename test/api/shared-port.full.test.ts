/** HTTP on the Redis port: who gets it, and that Redis clients notice nothing. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { startHttpServer } from '../../src/api/http/index.js';
import { startRespServer } from '../../src/api/resp/server.js';
import { splitAddress } from '../../src/base/network/address.js';
import { FakeNode } from '../support/fakes/fake-node.js';

async function start({ isLocal = true, maxConnections = 100, isShared = true } = {}) {
  const node = new FakeNode();
  const limits = { maxConnections };
  const http = await startHttpServer({ node, limits });
  const resp = await startRespServer({
    node,
    limits,
    address: '127.0.0.1:0',
    serveHttp: isShared ? (socket) => http.admit(socket, { isLocal }) : undefined,
  });
  onTestFinished(async () => void (await Promise.all([resp.close(), http.close()])));
  const dial = async () => {
    const socket = connect({ ...splitAddress(resp.address), noDelay: true });
    let received = '';
    socket.on('data', (chunk) => (received += String(chunk))).on('error', () => undefined);
    const closed = new Promise<string>((resolve) => socket.on('close', () => resolve(received)));
    await once(socket, 'connect');
    const send = async (text: string, expected: string): Promise<void> => {
      received = '';
      socket.write(text);
      await expect.poll(() => received, { timeout: 10_000 }).toContain(expected);
    };
    return { socket, send, closed };
  };
  return { dial, traffic: node.status.traffic };
}

const format = (line: string, body = '', headers = 'Sec-Quoin: 1\r\n'): string =>
  `${line} HTTP/1.1\r\nHost: localhost\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`;

describe('a Redis port that also serves HTTP', () => {
  it('serves long keys and large bodies, and counts the connection as HTTP', async () => {
    const { dial, traffic } = await start();
    const { send, socket } = await dial();
    const path = `/v1/kv/default/${'%01'.repeat(60_000)}`;
    const value = Array.from({ length: 300_000 }, (_, index) => index).join();
    await send(format(`PUT ${path}`, value), 'HTTP/1.1 20');
    await send(format(`GET ${path}`), value);
    expect([traffic.resp.openConnections, traffic.http.openConnections]).toEqual([0, 1]);
    socket.end();
    await expect.poll(() => traffic.http.openConnections).toBe(0);
    expect(traffic.resp.openConnections).toBe(0);
  });

  it('lists a silent client at once, and serves its late request in any chunks', async () => {
    const { dial } = await start();
    const silent = await dial();
    await (await dial()).send('CLIENT LIST\r\n', `addr=127.0.0.1:${silent.socket.localPort} `);
    await delay(1100);
    for (const byte of format('GET /healthz').slice(0, -1)) {
      silent.socket.write(byte);
      await delay(1);
    }
    await silent.send('\n', 'HTTP/1.1 200');
  });

  it.each([
    ['GET /path\r\n', '$-1'],
    ['GET /path HTTP/1.1\r\n', 'wrong number of arguments'],
    ['GET /path HTTP/1.1\r\nPING\r\n', '+PONG'],
    ['CLIENT NODE\r\n', '$4\r\nhttp\r\n'],
  ])('answers the inline command %j', async (command, reply) => {
    await (await (await start()).dial()).send(command, reply);
  });

  it('answers held bytes when the client ends, or sends too many', async () => {
    const { dial } = await start();
    const [ending, endless] = [await dial(), await dial()];
    ending.socket.end('GET /path HTTP/1.1\r\n');
    endless.socket.write(format(`GET /${'a'.repeat(400_000)}`));
    expect(await ending.closed).toContain('wrong number of arguments');
    expect(await endless.closed).toContain('too big inline request');
  });

  it.each([
    format('GET /', '', ''),
    format('POST /', 'Sec-Quoin: 1\r\nSET k v\r\n', ''),
    format('PUT /v1/kv/default/k', 'v', 'Accept: Sec-Quoin: 1\r\n'),
    format('OPTIONS /v1/cluster', '', 'Access-Control-Request-Headers: sec-quoin\r\n'),
  ])('closes the connection of a web page: %j', async (request) => {
    const { dial } = await start();
    const page = await dial();
    page.socket.write(request);
    expect(await page.closed).not.toMatch(/^HTTP/);
    await (await dial()).send('EXISTS k\r\n', ':0');
  });

  it('needs the header in each request', async () => {
    const { send } = await (await start()).dial();
    await send(format('GET /healthz'), 'HTTP/1.1 200');
    await send(format('GET /healthz', '', ''), 'HTTP/1.1 400');
  });

  it('needs a login for the routes that are open on the HTTP port', async () => {
    const { dial } = await start();
    await (await dial()).send('ACL SETUSER default >secret\r\n', '+OK');
    const { send } = await dial();
    for (const path of ['/', '/healthz', '/readyz', '/openapi.json', '/v1/cluster'])
      await send(format(`GET ${path}`), 'HTTP/1.1 401');
  });

  it('lets other machines change the cluster only with a password', async () => {
    const { dial } = await start({ isLocal: false });
    const { send } = await dial();
    await send(format('PUT /v1/buckets/b', '{}'), 'HTTP/1.1 201');
    for (const line of ['PATCH /v1/buckets/b', 'DELETE /v1/buckets/default', 'DELETE /v1/nodes/n1'])
      await send(format(line, '{}'), 'HTTP/1.1 403');
    await (await dial()).send('ACL SETUSER admin on >secret ~* +@all allbuckets\r\n', '+OK');
    const as = (user: string): string => `Sec-Quoin: 1\r\nAuthorization: Bearer ${user}.secret\r\n`;
    await send(format('DELETE /v1/buckets/b', '', as('default')), 'HTTP/1.1 403');
    await send(format('DELETE /v1/buckets/b', '', as('admin')), 'HTTP/1.1 204');
  });

  it('keeps to the connection limit of each protocol', async () => {
    const { dial } = await start({ maxConnections: 1 });
    await (await dial()).send(format('GET /healthz'), 'HTTP/1.1 200');
    await (await dial()).send(format('GET /healthz'), 'OVERLOADED');
    await dial();
    expect(await (await dial()).closed).toContain('-ERR max number of clients');
  });

  it('neither announces nor serves HTTP when that is turned off', async () => {
    const { dial } = await start({ isShared: false });
    await (await dial()).send('CLIENT NODE\r\n', '$0\r\n\r\n');
    const { socket, closed } = await dial();
    socket.write(format('GET /healthz'));
    expect(await closed).not.toMatch(/^HTTP/);
  });
});
