/** Messages through `quoin/client`, to one node. */
import { expect, onTestFinished, test } from 'vitest';
import { startHttpServer } from '../../src/api/http/index.js';
import { startRespServer } from '../../src/api/resp/server.js';
import { LIMITS } from '../../src/base/limits.js';
import { ChannelSubscription } from '../../src/client/channels/subscription.js';
import { type Client, type ConnectOptions, connect } from '../../src/client/index.js';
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
