/** `QUOIN.HOLD`: locks are released when the process behind a connection has exited, and only then. */
import { connect, type Socket } from 'node:net';
import { beforeEach, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { LockQueue } from '../../../src/api/operations/locks.js';
import type { FakeNode } from '../../support/fakes/fake-node.js';
import { openServer } from './test-server.js';

const NAME = Buffer.from('gate');
const NEVER = new AbortController().signal;

let node: FakeNode;
let port: number;
let fencingToken: number;
const bucket = () => node.data.bucketByName('default')!;
const isFree = () => node.store.keyspace().keyCount() === 0;

beforeEach(async () => {
  const server = await openServer();
  node = server.node;
  port = Number(server.address.split(':')[1]);
  const wish = { bucket: bucket(), name: NAME, fencingToken: 0, leaseMs: 60_000, waitMs: 0 };
  ({ fencingToken } = await new LockQueue(node).take(wish, NEVER));
});

interface Connection {
  readonly socket: Socket;
  /** Sends QUOIN.HOLD with this last argument, or with the connection's own address; resolves with the reply. */
  readonly ask: (last: string) => Promise<string>;
}

async function open(): Promise<Connection> {
  const socket = connect(port, '127.0.0.1');
  await new Promise((resolve) => socket.once('connect', resolve));
  const own = `127.0.0.1:${socket.localPort}`;
  const ask = (last: string): Promise<string> =>
    new Promise((resolve) => {
      socket.once('data', (answer: Buffer) => resolve(answer.toString().trim()));
      socket.write(`QUOIN.HOLD default gate ${fencingToken} ${last}\r\n`);
    });
  return { socket, ask: (last) => ask(last === 'own' ? own : last) };
}

test('a lock is released when the client ends the connection', async () => {
  const { socket, ask } = await open();
  expect(await ask('own')).toBe(':1');
  expect(isFree()).toBe(false);
  socket.end();
  await waitFor('the lock is free', 10_000, () => isFree() || undefined);
});

test.each<[string, (connection: Connection) => Promise<unknown>]>([
  ['that was reset', async ({ ask, socket }) => [await ask('own'), socket.resetAndDestroy()]],
  ['through something between', async ({ ask, socket }) => [await ask('10.0.0.1:5000'), socket.end()]],
  [
    'whose client has let it go',
    async ({ ask, socket }) => [await ask('own'), await ask('OFF'), socket.end()],
  ],
])('a lock is kept after a connection %s', async (_, use) => {
  const connection = await open();
  const closed = new Promise((resolve) => connection.socket.once('close', resolve));
  await use(connection);
  await closed;
  const { socket, ask } = await open();
  // The node has seen the end of the other connection before it answers this one.
  expect(await ask('own')).toBe(':1');
  expect(isFree()).toBe(false);
  socket.resetAndDestroy();
});

test('a lock is kept when the node ends the connection', async () => {
  const { socket, ask } = await open();
  expect(await ask('own')).toBe(':1');
  const closed = new Promise((resolve) => socket.once('close', resolve));
  socket.write('QUIT\r\n');
  await closed;
  await new Promise((resolve) => setImmediate(resolve));
  expect(isFree()).toBe(false);
});
