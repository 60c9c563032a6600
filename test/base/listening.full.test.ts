import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { connect, createServer, type Server } from 'node:net';
import { afterEach, expect, test } from 'vitest';
import { freeBasePort } from '../../bench/support/ports.js';
import {
  closeAll,
  formatTakenHost,
  listenOnHost,
  listenOnOtherAddresses,
} from '../../src/base/network/listening.js';
import { requireTools } from '../support/tools.js';

requireTools('ipv6');

const open: Server[] = [];
afterEach(() => closeAll(open.splice(0)));

const create = (): Server => createServer((socket) => socket.end('hello'));
const at = (port: number) => ({ host: 'localhost', port });
const BOTH = async () => ['127.0.0.1', '::1'];

test('localhost is served at every address that it has', async () => {
  const { servers, address } = await listenOnHost(at(0), create, {}, BOTH);
  open.push(...servers);
  for (const host of ['127.0.0.1', '::1']) {
    const [greeting] = (await once(connect(Number(address.split(':')[1]), host), 'data')) as [Buffer];
    expect(greeting.toString()).toBe('hello');
  }
});

test('an HTTP server answers on connections that others accept for it', async () => {
  const http = createHttpServer((_request, response) => response.end('hello'));
  const { servers, address } = await listenOnHost({ host: '127.0.0.1', port: 0 }, () => http);
  open.push(...servers);
  const port = Number(address.split(':')[1]);
  const inject = () => createServer({ allowHalfOpen: true }, (socket) => http.emit('connection', socket));
  open.push(...(await listenOnOtherAddresses(at(port), inject, BOTH)));
  const answer = await fetch(`http://[::1]:${port}/`, { headers: { connection: 'close' } });
  expect(await answer.text()).toBe('hello');
  // Without IPv6 there is nothing to add.
  expect(await listenOnOtherAddresses(at(port), inject, async () => ['127.0.0.1', '192.0.2.1'])).toEqual([]);
});

test('if one address of a host is in use, the error names it and the others are released', async () => {
  // A port that the system picks for IPv6 may be in use for IPv4.
  const port = await freeBasePort([0]);
  const { servers } = await listenOnHost({ host: '::1', port }, create);
  open.push(...servers);
  const error = await listenOnHost(at(port), create, {}, BOTH).catch((reason: unknown) => reason);
  expect(error).toMatchObject({ code: 'EADDRINUSE' });
  expect(formatTakenHost(`localhost:${port}`, error)).toBe(' (::1)');
  open.push(...(await listenOnHost({ host: '127.0.0.1', port }, create)).servers);
});

test('addresses that the machine does not have are left out', async () => {
  // Reserved for documentation (RFC 5737), so no machine has it.
  const { servers } = await listenOnHost(at(0), create, {}, async () => ['127.0.0.1', '192.0.2.1']);
  open.push(...servers);
  expect(servers).toHaveLength(1);
  await expect(listenOnHost(at(0), create, {}, async () => ['192.0.2.1'])).rejects.toMatchObject({
    code: 'EADDRNOTAVAIL',
  });
});
