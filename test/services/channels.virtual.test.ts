/** Publish/subscribe between whole nodes on simulated machines. */
import { describe, expect, test } from 'vitest';
import { addressOfNode } from '../../sim/env/addresses.js';
import { LIMITS } from '../../src/base/limits.js';
import { splitAddress } from '../../src/base/network/address.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import type { Node } from '../../src/node/node.js';
import type {
  ChannelMessage,
  Subscriber,
  SubscriptionKind,
} from '../../src/services/pubsub/subscriptions.js';
import type { ShardDescription } from '../../src/topology/static/shards.js';
import { NodeWorld, SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';

class Listener implements Subscriber {
  readonly received: string[] = [];

  constructor(node: Node, kind: SubscriptionKind, name: string) {
    node.data.channels.subscriptions.add(kind, Buffer.from(name), this);
  }

  receive({ payload }: ChannelMessage): void {
    this.received.push(payload.toString('latin1'));
  }
}

function publish(node: Node, channel: string, payload: string, isSharded?: boolean): Promise<number> {
  return node.data.channels.publish(Buffer.from(channel), Buffer.from(payload), isSharded);
}

const httpOf = (number: number): string => `${splitAddress(addressOfNode(number)).host}:8001`;
const SHARDS: readonly ShardDescription[] = [
  { name: 'shard0', address: httpOf(0), replicas: [httpOf(2)] },
  { name: 'shard1', address: httpOf(1), replicas: [] },
];
const PRIMARY: BucketSpecification = { ...SPREAD_BUCKET, replication: 'primary' };

const TOPOLOGIES: readonly (readonly [string, number, StartOptions])[] = [
  ['with a map group', 3, {}],
  ['of shards', 3, { shards: SHARDS, buckets: [PRIMARY] }],
  [
    'of a ring whose nodes keep few links',
    6,
    {
      topology: 'chord',
      successors: 1,
      buckets: [{ ...SPREAD_BUCKET, replication: 'quorum', quorum: { r: 1, w: 1 } }],
    },
  ],
];

describe('a cluster', () => {
  test.each(TOPOLOGIES)(
    '%s gives a message to the subscribers of all nodes',
    async (name, count, options) => {
      const world = new NodeWorld(name, count, { keys: 'spread' });
      const nodes = await world.startAll(options);
      const listeners = nodes.map((node) => new Listener(node, 'channel', 'news'));
      const byPattern = new Listener(nodes[2]!, 'pattern', 'n?ws');
      const sharded = new Listener(nodes[1]!, 'shard', 'news');
      for (const node of nodes)
        expect(await world.settled(publish(node, 'news', node.id))).toBe(nodes.length + 1);
      const ids = nodes.map(({ id }) => id);
      for (const { received } of [...listeners, byPattern]) expect(received).toEqual(ids);
      expect(await world.settled(publish(nodes[0]!, 'news', 'to a shard', true))).toBe(1);
      expect(sharded.received).toEqual(['to a shard']);
      const last = nodes.at(-1)!.data.channels;
      const names = [Buffer.from('news'), Buffer.from('other')];
      expect(await world.settled(last.countSubscribers('channel', names))).toEqual([nodes.length, 0]);
      expect((await world.settled(last.names('pattern'))).map(String)).toEqual(['n?ws']);
    },
  );

  test('keeps the order of a publisher, with messages of any size', async () => {
    const world = new NodeWorld('order', 3, { keys: 'spread' });
    const [first, , third] = (await world.startAll()) as [Node, Node, Node];
    const { received } = new Listener(third, 'channel', 'news');
    const sizes = [1, LIMITS.maxFrameBytes * 3, 2, 3, LIMITS.maxFrameBytes + 1, 4];
    const sent = sizes.map((size, index) => String(index).repeat(size));
    const counts = await world.settled(Promise.all(sent.map((payload) => publish(first, 'news', payload))));
    expect(counts).toEqual(sizes.map(() => 1));
    expect(received.map((payload) => payload.length)).toEqual(sizes);
    expect(received.every((payload, index) => payload === sent[index])).toBe(true);
  });

  test('does not wait for a node that hangs for long, nor again, nor for one that is gone', async () => {
    const world = new NodeWorld('hanging', 3, { keys: 'spread' });
    const [first, second, third] = (await world.startAll()) as [Node, Node, Node];
    const [, { received }] = [
      new Listener(second, 'channel', 'news'),
      new Listener(third, 'channel', 'news'),
    ];
    const publishFor = async (payload: string): Promise<readonly [number, number]> => {
      const beganAtMs = world.scheduler.nowMs;
      const count = await world.settled(publish(first, 'news', payload));
      return [count, Math.round((world.scheduler.nowMs - beganAtMs) / 1000)];
    };
    expect(await publishFor('a')).toEqual([2, 0]);
    world.machines[1]!.process!.busyUntilMs = world.scheduler.nowMs + 4000;
    expect(await publishFor('b')).toEqual([1, 2]);
    expect(await publishFor('c')).toEqual([1, 0]);
    await world.pass(4000);
    await world.until('the node is awaited again', () =>
      first.status.membership.states().every(({ reachable }) => reachable),
    );
    expect(await publishFor('d')).toEqual([2, 0]);
    const last = publish(first, 'news', 'e');
    world.crash(1);
    expect(await world.settled(last)).toBeGreaterThanOrEqual(1);
    expect(await publishFor('f')).toEqual([1, 0]);
    expect(received).toEqual(['a', 'b', 'c', 'd', 'e', 'f']);
  });
});
