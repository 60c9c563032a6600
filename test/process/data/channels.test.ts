/** Publish/subscribe with the two Redis clients that most people use, plain and in cluster mode, while a node is killed. */
import { Cluster, Redis } from 'ioredis';
import { createClient, createCluster } from 'redis';
import { afterAll, expect, test } from 'vitest';
import { leaderOfKey, parsePort, type QuoinCluster, waitFor } from '../../support/processes/local-cluster.js';
import { beforeAllWithCluster } from '../../support/processes/shared-cluster.js';

let cluster: QuoinCluster;
const closings: (() => unknown)[] = [];

beforeAllWithCluster((shared) => {
  cluster = shared;
});

afterAll(async () => {
  for (const close of closings) await close();
});

const ports = (): number[] => cluster.nodes.map(({ resp }) => parsePort(resp));

const ORDERS = 'orders';

test('all kinds of subscribers get messages from all nodes, also after a node is killed', async () => {
  /** What each subscriber has received. */
  const inboxes: string[][] = [];
  const open = (): ((message: string) => void) => {
    const inbox: string[] = [];
    inboxes.push(inbox);
    return (message) => void inbox.push(message);
  };
  // Cluster clients subscribe to a sharded channel at this node. The plain ones have no other node than theirs.
  const killed = await leaderOfKey(cluster, ORDERS);
  const stays = cluster.nodes.find(({ id }) => id !== killed.id)!;
  const nodes = ports().map((port) => ({ host: '127.0.0.1', port }));
  const urls = ports().map((port) => ({ url: `redis://127.0.0.1:${port}` }));

  const plain = new Redis(parsePort(stays.resp));
  const plainNodeRedis = await createClient({ url: `redis://${stays.resp}` }).connect();
  const ioredis = new Cluster(nodes, { shardedSubscribers: true });
  const publisher = new Cluster(nodes);
  const nodeRedis = createCluster({ rootNodes: urls, defaults: {} });
  for (const client of [plain, ioredis, publisher]) client.on('error', () => {});
  for (const client of [plainNodeRedis, nodeRedis]) client.on('error', () => {});
  await nodeRedis.connect();
  closings.push(
    () => plain.disconnect(),
    () => plainNodeRedis.destroy(),
    () => ioredis.disconnect(),
    () => publisher.disconnect(),
    () => nodeRedis.destroy(),
  );

  const toPlain = open();
  plain.on('pmessage', (_pattern, _channel, message) => toPlain(message));
  await plain.psubscribe('n*');
  await plainNodeRedis.subscribe('news', open());
  const toIoredis = open();
  ioredis.on('message', (_channel, message) => toIoredis(message));
  await ioredis.subscribe('news');
  await nodeRedis.subscribe('news', open());
  const toShard = open();
  ioredis.on('smessage', (_channel, message) => toShard(message));
  await ioredis.ssubscribe(ORDERS);
  await nodeRedis.sSubscribe(ORDERS, open());

  const sent = Array.from({ length: 100 }, (_, n) => String(n));
  for (const message of sent) expect(await publisher.publish('news', message)).toBe(4);
  for (const message of sent) expect(await nodeRedis.sPublish(ORDERS, message)).toBe(2);
  await waitFor(
    'all messages',
    60_000,
    () => inboxes.every(({ length }) => length === sent.length) || undefined,
  );
  for (const inbox of inboxes) expect(inbox).toEqual(sent);

  await cluster.kill(killed);
  const isLate = (message: string): boolean => message.startsWith('late');
  await waitFor('later messages', 60_000, async () => {
    await publisher.publish('news', 'late').catch(() => {});
    await publisher.spublish(ORDERS, 'late').catch(() => {});
    return inboxes.every((inbox) => inbox.some(isLate)) || undefined;
  });
});
