/** The last reply reaches the client, even if the client keeps sending and reads late. */
import { connect, type Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { startHttpServer } from '../../src/api/http/index.js';
import { startRespServer } from '../../src/api/resp/server.js';
import { FakeNode } from '../support/fakes/fake-node.js';
import { useLoopTime } from '../support/fakes/loop-time.js';

/** Long enough for a reset to arrive, if there is one. */
const BETWEEN_WRITES_MS = 20;

const opened: { close(): Promise<void> }[] = [];
const sockets: Socket[] = [];

afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await Promise.all(opened.splice(0).map((server) => server.close()));
});

/** `allowHalfOpen`: the client stays open when the server has ended. */
async function dial(address: string, allowHalfOpen = false): Promise<Socket> {
  const port = Number(address.slice(address.lastIndexOf(':') + 1));
  const socket = connect({ port, host: '127.0.0.1', allowHalfOpen });
  sockets.push(socket);
  await new Promise<void>((resolve, reject) => {
    socket.once('connect', resolve);
    socket.once('error', reject);
  });
  return socket;
}

async function openResp(): Promise<string> {
  const limits = { maxConnections: 1 };
  const server = await startRespServer({ node: new FakeNode(), address: '127.0.0.1:0', limits });
  opened.push(server);
  return server.address;
}

async function openHttp(): Promise<string> {
  const server = await startHttpServer({ node: new FakeNode(), address: '127.0.0.1:0' });
  opened.push(server);
  return server.address;
}

/** Sends all parts before it reads, and returns all input until the server closes. */
async function readAfter(socket: Socket, parts: readonly string[]): Promise<string> {
  const closed = new Promise<void>((resolve) => socket.once('close', () => resolve()));
  // A connection reset shows up as a missing reply.
  socket.on('error', () => undefined);
  for (const part of parts) {
    socket.write(part);
    await delay(BETWEEN_WRITES_MS);
  }
  const chunks: Buffer[] = [];
  socket.on('data', (chunk: Buffer) => chunks.push(chunk));
  await closed;
  return Buffer.concat(chunks).toString('latin1');
}

const MORE = ['more\r\n'.repeat(20_000), 'and more\r\n', 'and more\r\n'];

describe('a client that sends on and reads late', () => {
  beforeEach(useLoopTime);

  test('reads why its RESP was refused', async () => {
    const answer = await readAfter(await dial(await openResp()), ['*abc\r\n', ...MORE]);
    expect(answer).toBe('-ERR Protocol error: invalid multibulk length\r\n');
  });

  test('reads that there are too many clients', async () => {
    const address = await openResp();
    await dial(address);
    const answer = await readAfter(await dial(address), ['PING\r\n', ...MORE]);
    expect(answer).toBe('-ERR max number of clients reached\r\n');
  });

  test('reads why its HTTP was refused, once', async () => {
    const answer = await readAfter(await dial(await openHttp()), ['hello there\r\n\r\n', ...MORE]);
    expect(answer.match(/HTTP\/1\.1 \d+/g)).toEqual(['HTTP/1.1 400']);
  });
});

test('a client that never closes its side does not keep the server from closing', async () => {
  const socket = await dial(await openResp(), true);
  const hungUpOn = new Promise<void>((resolve) => socket.once('end', () => resolve()));
  socket.resume();
  socket.write('*abc\r\n');
  await hungUpOn;
  expect(socket.writable).toBe(true);
  // Resolves when all connections are closed.
  await Promise.all(opened.splice(0).map((server) => server.close()));
});
