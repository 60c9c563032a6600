/** Eventual buckets while their replicas change, served by whole nodes in virtual time. */
import { describe, expect, test } from 'vitest';
import { computeSlot } from '../../../src/base/slots.js';
import type { BucketSpecification } from '../../../src/cluster/map.js';
import type { Node } from '../../../src/node/node.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET, type StartOptions } from '../../support/nodes/nodes.js';

const BUCKET = { bucket: 'eventual' };
const ONE = { bucket: 'eventual', quorum: { r: 1 } };
/** Its n was not configured. */
const FOLLOWING: BucketSpecification = {
  name: 'eventual',
  replication: 'quorum',
  engine: 'memory',
  ttlMs: 0,
};
const keys = Array.from({ length: 60 }, (_, number) => `k${number}`);

const bucketOf = (node: Node) => node.data.bucketByName('eventual')?.quorum;
const changes = (node: Node): boolean => (node.status.map()?.replicas?.begun ?? 0) > 0;

async function settled(world: NodeWorld, nodes: readonly Node[]): Promise<void> {
  await world.until('the change of replicas is over at all nodes', () => {
    const epochs = new Set(nodes.map((node) => node.status.map()?.epoch));
    return epochs.size === 1 && !nodes.some(changes);
  });
}

/** Each node holds exactly the slots that it is a replica of, and all replicas hold the same. */
async function inPlace(world: NodeWorld, nodes: readonly Node[]): Promise<void> {
  const slots = new Set(keys.map((key) => computeSlot(Buffer.from(key))));
  const isRight = (slot: number): boolean => {
    const map = nodes[0]!.status.map()!;
    const n = bucketOf(nodes[0]!)!.n;
    const members = map.groups.find(({ id }) => id === map.slotOwners[slot])!.members.slice(0, n);
    const digests = nodes.map((node) => node.status.eventual.digestOfSlot(slot));
    const held = digests.filter((_, i) => members.includes(nodes[i]!.status.map()!.nodes[i]!.id));
    return new Set(held).size === 1 && held[0] !== 0 && digests.filter((digest) => digest !== 0).length === n;
  };
  await world.until('all slots are where they belong', () => [...slots].every(isRight));
}

function joining(world: NodeWorld, first: readonly number[], options: StartOptions = {}): StartOptions {
  return { join: first.map((number) => world.machines[number]!.address), ...options };
}

describe('the replicas of an eventual bucket', () => {
  test('grow and shrink with an update of n, and every read finds what was written meanwhile', async () => {
    const world = new NodeWorld('update n', 3);
    const buckets = [SPREAD_BUCKET, { ...EVENTUAL_BUCKET, quorum: { n: 1 } }];
    const nodes = await world.startAll({ buckets });
    const values = new Map<string, string>();
    let written = 0;
    const write = async (): Promise<void> => {
      const key = keys[written % keys.length]!;
      const value = `v${written}`;
      expect(await world.run(nodes[written++ % 3]!, ['SET', key, value], BUCKET)).toBe('+OK');
      values.set(key, value);
      expect(await world.run(nodes[written % 3]!, ['GET', key], BUCKET)).toBe(value);
    };
    for (const _ of keys) await write();
    for (const n of [3, 1, 2]) {
      const updated = world.settled(nodes[1]!.admin.buckets.update('eventual', { n }));
      while (bucketOf(nodes[0]!)?.n !== n) await write();
      await updated;
      expect(await world.run(nodes[2]!, ['DBSIZE'], BUCKET)).toBe(keys.length);
      for (let i = 0; i < 10 && changes(nodes[0]!); i++) await write();
      await settled(world, nodes);
      expect(bucketOf(nodes[0]!)).toMatchObject({ n, r: n === 1 ? 1 : 2, w: n === 1 ? 1 : 2 });
      for (const [key, value] of values)
        for (const node of nodes) expect(await world.run(node, ['GET', key], ONE)).toBe(value);
      await inPlace(world, nodes);
    }
  });

  test('follow a cluster that grows from one node to three if n was not set', async () => {
    const world = new NodeWorld('grow', 3);
    const buckets = [SPREAD_BUCKET, FOLLOWING];
    const first = await world.start(0, joining(world, [0], { buckets }));
    await world.until('the first serves', () => first.status.ready());
    expect(bucketOf(first)?.n).toBe(1);
    for (const key of keys) expect(await world.run(first, ['SET', key, key], BUCKET)).toBe('+OK');
    const nodes = [first];
    for (const number of [1, 2]) {
      const node = await world.start(number, joining(world, [0], { buckets }));
      nodes.push(node);
      await world.until('it has joined', () => node.status.map()?.nodes.length === number + 1);
      await settled(world, nodes);
      expect(bucketOf(first)?.n).toBe(number + 1);
    }
    await inPlace(world, nodes);
    for (const key of keys)
      for (const node of nodes) expect(await world.run(node, ['GET', key], ONE)).toBe(key);
  });
});
