/** Keyspace events at whole nodes on simulated machines, with the names that a real Redis 7 gives them (Debian: redis-server). */
import { describe, expect, test } from 'vitest';
import { STANDING_BUCKETS } from '../../src/config/types.js';
import type { Node } from '../../src/node/node.js';
import type {
  ChannelMessage,
  Subscriber,
  SubscriptionKind,
} from '../../src/services/pubsub/subscriptions.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET } from '../support/nodes/nodes.js';
import { RespSocket } from '../support/resp-socket.js';
import { requireTools } from '../support/tools.js';
import { useRedisServer } from '../support/use-redis.js';

requireTools('redis-server');

const redis = useRedisServer();

/** A client that waits for the answer to its subscription, as Redis clients do. */
class Listener implements Subscriber {
  /** `channel payload` of each message. */
  readonly received: string[] = [];

  static async at(world: NodeWorld, node: Node, kind: SubscriptionKind, name: string): Promise<Listener> {
    const listener = new Listener();
    const { events, subscriptions } = node.data.channels;
    const following = events.follow(kind, [Buffer.from(name)]);
    subscriptions.add(kind, Buffer.from(name), listener);
    if (following !== undefined) await world.settled(following);
    return listener;
  }

  receive({ channel, payload }: ChannelMessage): void {
    this.received.push(`${channel.toString()} ${payload.toString()}`);
  }
}

const COMMANDS = [
  'SET {k}a 1',
  'SET {k}a 1 EX 100',
  'SETEX {k}a 100 1',
  'SETNX {k}a 1',
  'SETNX {k}n 1',
  'MSET {k}b 1 {k}c 2',
  'MSETNX {k}d 1',
  'GETSET {k}a 5',
  'INCR {k}a',
  'DECRBY {k}a 2',
  'INCRBYFLOAT {k}a 1.5',
  'APPEND {k}b x',
  'SETRANGE {k}b 1 y',
  'SETBIT {k}b 1 1',
  'EXPIRE {k}b 100',
  'EXPIRE {k}none 100',
  'PEXPIREAT {k}b 4000000000000',
  'GETEX {k}b PERSIST',
  'GETEX {k}b EX 100',
  'PERSIST {k}b',
  'PERSIST {k}b',
  'RENAME {k}b {k}e',
  'COPY {k}e {k}f',
  'BITOP NOT {k}g {k}f',
  'GETDEL {k}f',
  'DEL {k}a {k}none {k}c',
  'UNLINK {k}d',
  'EXPIRE {k}e -1',
  'GET {k}g',
  'HSET {k}h a 1 b 2',
  'HSETNX {k}h c 1',
  'HMSET {k}h c 1',
  'HINCRBY {k}h a 1',
  'HINCRBYFLOAT {k}h a 1',
  'HDEL {k}h a',
  'HDEL {k}h b c none',
  'SADD {k}s a b c d',
  'SADD {k}s a',
  'SREM {k}s a',
  'SADD {k}t b',
  'SUNIONSTORE {k}u {k}s {k}t',
  'SINTERSTORE {k}u {k}s {k}t',
  'SPOP {k}t',
  'SREM {k}s c d',
  'SORT {k}s ALPHA STORE {k}sorted',
  'SORT {k}none STORE {k}sorted',
  'GEOADD {k}places 13 38 here',
  'GEORADIUS {k}places 13 38 1 km STORE {k}near',
  'GEOSEARCHSTORE {k}near {k}places FROMMEMBER here BYRADIUS 1 km',
  'DEL {k}places {k}near',
  'XADD {k}x 1 f v',
  'XADD {k}x MAXLEN 1 2 f v',
  'XADD {k}x MAXLEN 5 3 f v',
  'XGROUP CREATE {k}x g 0',
  'XGROUP CREATECONSUMER {k}x g ada',
  'XREADGROUP GROUP g ada STREAMS {k}x >',
  'XCLAIM {k}x g ada 0 2',
  'XACK {k}x g 2',
  'XGROUP SETID {k}x g 0',
  'XGROUP DELCONSUMER {k}x g ada',
  'XGROUP DESTROY {k}x g',
  'XDEL {k}x 2',
  'XTRIM {k}x MAXLEN 5',
  'XTRIM {k}x MAXLEN 0',
  'XSETID {k}x 9',
  'DEL {k}x',
];

describe('keyspace events', () => {
  test('have the names, classes and order that Redis gives them', async () => {
    const listening = await RespSocket.connect(`127.0.0.1:${redis.port}`);
    await listening.command('PSUBSCRIBE', '*');
    const world = new NodeWorld('events of Redis', 1);
    const [node] = (await world.startAll()) as [Node];
    const listener = await Listener.at(world, node, 'pattern', '*');
    for (const kinds of ['KEA', 'Kg', 'E$', 'A', 'K']) {
      await redis.client.call('CONFIG', 'SET', 'notify-keyspace-events', kinds);
      await world.settled(node.data.channels.configureEvents(kinds));
      for (const line of COMMANDS) {
        await redis.client.call(...line.split(' '));
        await world.run(node, line.split(' '));
      }
      await redis.client.call('PUBLISH', 'end', kinds);
      await world.pass(100);
      await world.settled(node.data.channels.publish(Buffer.from('end'), Buffer.from(kinds)));
    }
    const expected: string[] = [];
    while (expected.at(-1) !== 'end K') {
      const [, , channel, payload] = (await listening.next()) as string[];
      expected.push(`${channel} ${payload}`);
    }
    listening.close();
    expect(listener.received).toEqual(expected);
  });

  test('reach each subscriber once, at whatever node, also when a leader fails and a node starts again', async () => {
    const world = new NodeWorld('events at all nodes', 3, { keys: 'spread' });
    const nodes = await world.startAll();
    await world.settled(nodes[0]!.data.channels.configureEvents('Ex$'));
    const listeners: Listener[] = [];
    for (const node of nodes)
      listeners.push(await Listener.at(world, node, 'pattern', '__keyevent@*__:expired'));
    const exact = await Listener.at(world, nodes[1]!, 'channel', '__keyevent@0__:set');
    const keys = Array.from({ length: 30 }, (_, i) => `key:${i}`);
    const expired = keys.map((key) => `__keyevent@0__:expired ${key}`).sort();
    for (const key of keys) await world.run(nodes[0]!, ['SET', key, 'x', 'PX', '50']);
    await world.until('all expire', () => listeners.every(({ received }) => received.length === keys.length));
    for (const { received } of listeners) expect([...received].sort()).toEqual(expired);
    expect([...exact.received].sort()).toEqual(keys.map((key) => `__keyevent@0__:set ${key}`).sort());

    for (const key of keys) await world.run(nodes[0]!, ['SET', key, 'x', 'PX', '2000']);
    world.crash(2);
    const [first, second] = listeners as [Listener, Listener];
    await world.until('all expire again', () => first.received.length >= 60 && second.received.length >= 60);
    for (const { received } of [first, second])
      expect([...received].sort()).toEqual([...expired, ...expired].sort());

    const restarted = await world.start(2);
    await world.until('it is ready', () => restarted.status.ready());
    await world.until(
      'it is told of the choice',
      () => restarted.data.channels.events.setting.kinds === '$xE',
    );
    const later = await Listener.at(world, restarted, 'pattern', '*');
    await world.run(nodes[0]!, ['SET', 'new', 'x']);
    await world.until('it gets events', () => later.received.includes('__keyevent@0__:set new'));
    expect(later.received).toEqual(['__keyevent@0__:set new']);
  });

  test('go on after a flush, and end when they are switched off', async () => {
    const world = new NodeWorld('events and a flush', 3, { keys: 'spread' });
    const [first, second] = (await world.startAll()) as [Node, Node];
    const listener = await Listener.at(world, second, 'pattern', '__keyspace@0__:*');
    await world.run(first, ['SET', 'early', 'x']);
    await world.settled(first.data.channels.configureEvents('KA'));
    await world.run(first, ['SET', 'old', 'x']);
    await world.run(first, ['FLUSHDB']);
    await world.run(first, ['SET', 'new', 'x']);
    await world.until('it is told of the new key', () =>
      listener.received.includes('__keyspace@0__:new set'),
    );
    await world.settled(first.data.channels.configureEvents(''));
    await world.run(first, ['SET', 'late', 'x']);
    await world.pass(100);
    expect(listener.received.filter((message) => /early|late/.test(message))).toEqual([]);
    expect(listener.received.at(-1)).toBe('__keyspace@0__:new set');
  });

  test('do not wait for built-in buckets that were never used, and include their first writes', async () => {
    const world = new NodeWorld('events of all buckets', 3, { keys: 'spread' });
    const unused = STANDING_BUCKETS.map((bucket) => ({ ...bucket, engine: SPREAD_BUCKET.engine }));
    const nodes = await world.startAll({ buckets: [SPREAD_BUCKET, ...unused] });
    await world.settled(nodes[0]!.data.channels.configureEvents('EA'));
    const sinceMs = world.scheduler.nowMs;
    const listeners: Listener[] = [];
    for (const node of nodes) listeners.push(await Listener.at(world, node, 'pattern', '__keyevent@*'));
    expect(world.scheduler.nowMs - sinceMs).toBeLessThan(1000);
    for (const { name } of unused) await world.run(nodes[0]!, ['RPUSH', name, 'x'], { bucket: name });
    await world.until('all get the events', () => listeners.every(({ received }) => received.length >= 2));
    await world.pass(500);
    for (const { received } of listeners)
      expect([...received].sort()).toEqual(unused.map(({ id, name }) => `__keyevent@${id}__:rpush ${name}`));
  });

  test('are refused where all buckets are eventual', async () => {
    const world = new NodeWorld('no events', 3, { keys: 'spread' });
    const [first] = (await world.startAll({ buckets: [{ ...EVENTUAL_BUCKET, name: 'default' }] })) as [Node];
    await expect(first.data.channels.configureEvents('KA')).rejects.toThrow('all its buckets are eventual');
  });
});
