/** Messages through `quoin/client` and embedded stores, to one node. */
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, createConnection, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { describe, expect, onTestFinished, test } from 'vitest';
import { LOCAL_ADMINISTRATOR } from '../../src/api/auth/local-login.js';
import { startHttpServer } from '../../src/api/http/index.js';
import { startRespServer } from '../../src/api/resp/server.js';
import { MAX_CLIENTS, MAX_CLIENTS_OF_ADDRESS } from '../../src/api/resp/wire/messages.js';
import { LIMITS } from '../../src/base/limits.js';
import { splitAddress } from '../../src/base/network/address.js';
import { ClientChannels } from '../../src/client/channels/channels.js';
import { ChannelSubscription } from '../../src/client/channels/subscription.js';
import { type Client, type ConnectOptions, connect } from '../../src/client/index.js';
import { EmbeddedChannelConnector } from '../../src/embed/channel-connector.js';
import { FakeNode, setAddresses } from '../support/fakes/fake-node.js';
import { useLoopTime } from '../support/fakes/loop-time.js';
import { RespSocket } from '../support/resp-socket.js';

async function openNode(options: Partial<ConnectOptions> = {}): Promise<[Client, RespSocket]> {
  const node = new FakeNode();
  const http = await startHttpServer({ node, address: '127.0.0.1:0' });
  const resp = await startRespServer({ node, address: '127.0.0.1:0' });
  setAddresses([node], [resp.address], [http.address]);
  const client = connect({ nodes: [`http://${http.address}`], ...options });
  const other = await RespSocket.connect(resp.address);
  onTestFinished(async () => {
    client.close();
    other.close();
    await Promise.all([http.close(), resp.close()]);
  });
  return [client, other];
}

test('a subscription yields messages in order, and unsubscribes when its loop is left', async () => {
  const [client, other] = await openNode();
  const subscription = client.subscribe('news');
  await subscription.ready();
  expect(await client.publish('other', 'x')).toBe(0);
  for (const message of ['a', 'b', 'c']) expect(await client.publish('news', message)).toBe(1);
  const received: string[] = [];
  for await (const event of subscription) {
    received.push(event.type === 'message' ? event.message.toString() : event.type);
    if (received.length === 3) break;
  }
  expect(received).toEqual(['a', 'b', 'c']);
  expect(await client.publish('news', 'd')).toBe(0);
  expect(await other.command('PUBSUB', 'CHANNELS')).toEqual([]);
});

test('subscriptions to one channel end independently, on abort or when the client closes', async () => {
  const [client, other] = await openNode();
  const ending = new AbortController();
  const [first, second] = [client.subscribe('news', { signal: ending.signal }), client.subscribe('news')];
  await Promise.all([first.ready(), second.ready()]);
  expect(await other.command('PUBLISH', 'news', 'a')).toBe(1);
  const message = { done: false, value: { type: 'message', message: Buffer.from('a') } };
  expect(await Promise.all([first.next(), second.next()])).toEqual([message, message]);
  const waiting = first.next();
  ending.abort();
  expect(await waiting).toEqual({ done: true, value: undefined });
  expect(await other.command('PUBLISH', 'news', 'b')).toBe(1);
  client.close();
  expect((await second.next()).done).toBe(false);
  expect((await second.next()).done).toBe(true);
  await expect(client.publish('news', 'c')).rejects.toMatchObject({ code: 'CLOSED' });
  await expect(client.subscribe('news').next()).rejects.toMatchObject({ code: 'CLOSED' });
});

test('a subscription reconnects after a lost connection, and yields a "missed" event', async () => {
  const [client, other] = await openNode();
  const subscription = client.subscribe('news');
  await subscription.ready();
  expect(await other.command('PUBLISH', 'news', 'before')).toBe(1);
  expect((await subscription.next()).value).toMatchObject({ type: 'message' });
  expect(await other.command('CLIENT', 'KILL', 'TYPE', 'pubsub')).toBe(1);
  expect(await subscription.next()).toEqual({ done: false, value: { type: 'missed' } });
  expect(await other.command('PUBLISH', 'news', 'after')).toBe(1);
  expect((await subscription.next()).value).toEqual({ type: 'message', message: Buffer.from('after') });
});

/** What a node can do to a new connection at its first request, without rejecting the client for good. */
const HANDSHAKE_FAILURES = {
  'is reset': (socket: Socket) => socket.resetAndDestroy(),
  'finds the node full': (socket: Socket) => socket.end(MAX_CLIENTS),
  'finds its address at the limit': (socket: Socket) => socket.end(MAX_CLIENTS_OF_ADDRESS),
};

/** Forwards connections to a node, except the next one after each call of `failNext`. */
async function startForwarder(target: string, fail: (socket: Socket) => void) {
  let isFailureDue = false;
  const server = createServer((socket) => {
    socket.on('error', () => undefined);
    if (isFailureDue) socket.once('data', () => fail(socket));
    else pipeline(socket, createConnection(splitAddress(target)), socket, () => undefined);
    isFailureDue = false;
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    failNext: () => (isFailureDue = true),
  };
}

/** Each opens channels whose connections go to the given address, and log in with a password. */
const CHANNEL_USERS = {
  'a client': async (node: FakeNode, resp: string) => {
    const http = await startHttpServer({ node, address: '127.0.0.1:0' });
    onTestFinished(() => http.close());
    setAddresses([node], [resp], [http.address]);
    return connect({ nodes: [`http://default:secret@${http.address}`] });
  },
  'an embedded store': async (_: FakeNode, address: string) => {
    const dataDir = await mkdtemp(join(tmpdir(), 'quoin-channels-'));
    onTestFinished(() => rm(dataDir, { recursive: true }));
    await writeFile(
      join(dataDir, 'local-login.json'),
      JSON.stringify({ address, isEncrypted: false, password: 'secret' }),
    );
    const node = { running: true, dataDir, connectToThread: () => undefined };
    return new ClientChannels(new EmbeddedChannelConnector([node], undefined), LIMITS.requestTimeoutMs);
  },
};

describe.each(Object.entries(CHANNEL_USERS))('%s', (_, openChannels) => {
  test.each(Object.entries(HANDSHAKE_FAILURES))(
    'goes on publishing and subscribing after a new connection %s',
    async (_, fail) => {
      const node = new FakeNode();
      const resp = await startRespServer({ node, address: '127.0.0.1:0' });
      onTestFinished(() => resp.close());
      const forwarder = await startForwarder(resp.address, fail);
      const channels = await openChannels(node, forwarder.address);
      const other = await RespSocket.connect(resp.address);
      onTestFinished(() => {
        channels.close();
        other.close();
      });
      await other.command('ACL', 'SETUSER', LOCAL_ADMINISTRATOR, 'on', '>secret', '&*', '+@all');
      forwarder.failNext();
      expect(await channels.publish('news', 'a')).toBe(0);
      const subscription = channels.subscribe('news');
      await subscription.ready();
      forwarder.failNext();
      expect(await other.command('CLIENT', 'KILL', 'TYPE', 'pubsub')).toBe(1);
      expect(await subscription.next()).toEqual({ done: false, value: { type: 'missed' } });
      expect(await channels.publish('news', 'b')).toBe(1);
    },
  );
});

test('a subscription fails with NOT_PERMITTED for a denied channel, UNREACHABLE without nodes', async () => {
  useLoopTime();
  const [client, other] = await openNode();
  expect(await other.command('ACL', 'SETUSER', 'default', 'resetchannels')).toBe('OK');
  const refused = { code: 'NOT_PERMITTED', message: expect.stringContaining('&PATTERN') as string };
  const subscription = client.subscribe('news');
  await expect(subscription.ready()).rejects.toMatchObject(refused);
  await expect(subscription.next()).rejects.toMatchObject(refused);
  expect((await subscription.next()).done).toBe(true);
  await expect(client.publish('news', 'a')).rejects.toMatchObject(refused);
  const lost = connect({ nodes: ['http://127.0.0.1:1'], timeoutMs: 200 });
  await expect(lost.subscribe('news').next()).rejects.toMatchObject({ code: 'UNREACHABLE' });
  await expect(lost.publish('news', 'a')).rejects.toMatchObject({ code: 'UNREACHABLE' });
  lost.close();
});

test('a slow subscriber loses its backlog at the limit, and gets a "missed" event', async () => {
  const subscription = new ChannelSubscription('news', {}, () => {});
  subscription.began();
  const large = Buffer.alloc(LIMITS.maxSubscriberBacklogBytes / 4);
  for (let n = 0; n < 4; n++) subscription.receive(large);
  subscription.receive(Buffer.from('last'));
  subscription.end();
  const types: string[] = [];
  for await (const event of subscription)
    types.push(event.type === 'message' ? String(event.message.length) : event.type);
  expect(types).toEqual(['missed', String(large.length), '4']);
});
