/** Shards of three nodes or more, whose members replace a primary by themselves. */
import { expect, test } from 'vitest';
import { SimulatedDiskContents } from '../../../sim/env/disk-store.js';
import type { BucketSpecification, ClusterMap } from '../../../src/cluster/map.js';
import { firstShardMap, mapWithFile, type StaticStoreFile } from '../../../src/topology/static/shard-map.js';
import { listShardNodes, type ShardDescription } from '../../../src/topology/static/shards.js';
import { NodeWorld } from '../../support/nodes/nodes.js';
import { expectAll, httpOf, write } from '../../support/nodes/shards.js';

/** The bucket's specification when the configuration does not describe it. */
const DEFAULT: BucketSpecification = { name: 'default', replication: 'primary', engine: 'memory', ttlMs: 0 };
const LOOSE: BucketSpecification = { ...DEFAULT, name: 'loose', primary: { acks: 0 } };

/** `sizes`: the number of nodes of each shard. */
function fileOf(
  sizes: readonly number[],
  buckets: readonly BucketSpecification[] = [DEFAULT],
): StaticStoreFile {
  let next = 0;
  const shards = sizes.map((size, index): ShardDescription => {
    const [address = '', ...replicas] = Array.from({ length: size }, () => httpOf(next++));
    return { name: `shard${index}`, address, replicas };
  });
  return { name: 'shards.yaml', shards, buckets, users: [] };
}

function mapOf(file: StaticStoreFile): ClusterMap {
  const nodes = listShardNodes(file.shards).map((node) => ({
    ...{ ...node, roles: ['storage', 'coordinator'] as const, zone: '', weight: 1 },
    incarnation: node.id,
  }));
  return firstShardMap('test', file, nodes);
}

const acksOf = ({ buckets }: ClusterMap): unknown => buckets.find(({ name }) => name === 'default')?.primary;
const electing = ({ groups }: ClusterMap): readonly boolean[] => groups.map(({ elects = false }) => elects);

test('a store of shards with three nodes waits for one replica, and its shards elect', () => {
  const map = mapOf(fileOf([3, 4]));
  expect([acksOf(map), electing(map)]).toEqual([{ acks: 1 }, [true, true]]);
  const small = mapOf(fileOf([3, 2]));
  expect([acksOf(small), electing(small)]).toEqual([{ acks: 0 }, [false, false]]);
  const mixed = mapOf(fileOf([3, 2], [{ ...DEFAULT, primary: { acks: 1 } }]));
  expect(electing(mixed)).toEqual([true, false]);
});

test('no shard elects where a bucket does not wait for replicas', () => {
  const map = mapOf(fileOf([3, 3], [DEFAULT, LOOSE]));
  expect([acksOf(map), electing(map)]).toEqual([{ acks: 1 }, [false, false]]);
});

test('a later file does not change how primaries are replaced', () => {
  const elected = mapOf(fileOf([3]));
  expect(() => mapWithFile(elected, fileOf([3], [DEFAULT, LOOSE]))).toThrow(/'loose': acks must be 1 or all/);
  expect(() => mapWithFile(elected, fileOf([2]))).toThrow(/shard0 .* must be at least 3/);
  expect(electing(mapWithFile(elected, fileOf([4])))).toEqual([true]);
  // Stores of earlier versions began so too.
  const named = mapOf(fileOf([3], [{ ...DEFAULT, primary: { acks: 0 } }]));
  const later = mapWithFile(named, fileOf([4]));
  expect([acksOf(later), electing(later)]).toEqual([{ acks: 0 }, [false]]);
});

test('members replace a primary that dies or comes back empty, and lose no acknowledged write', async () => {
  const world = new NodeWorld('electing', 3);
  const options = fileOf([3]);
  const nodes = await world.startAll(options);
  expect(nodes[0]!.admin.failovers.getPrimary(1)).toBe('shard0');
  await write(world, nodes[1]!, 0, 20);
  world.crash(0);
  await write(world, nodes[1]!, 20, 40);
  const primary = nodes[1]!.admin.failovers.getPrimary(1)!;
  expect(primary).not.toBe('shard0');
  nodes[0] = await world.start(0, options);
  await world.until('the former primary follows', () => nodes[0]!.status.ready());
  await expectAll(world, nodes[0], 40);

  const lost = nodes.findIndex(({ id }) => id === primary);
  world.crash(lost);
  world.machines[lost]!.disk.wipe();
  world.contents[lost]!.putBack(new SimulatedDiskContents());
  const empty = await world.start(lost, options);
  const isMember = (): boolean =>
    empty.status
      .groupStatus()[0]
      ?.local?.voters.includes(`${empty.id}@${empty.status.self().incarnation}`) === true;
  await world.until('the empty node is a member again', isMember);
  await write(world, empty, 40, 50);
  await expectAll(world, empty, 50);
  expect(world.failures.size).toBe(0);
});

test('an operator can still order a failover from an elected primary', async () => {
  const world = new NodeWorld('handed over', 3);
  const nodes = await world.startAll(fileOf([3]));
  await write(world, nodes[0]!, 0, 5);
  expect(await world.settled(nodes[1]!.admin.failovers.order(1, 'shard0-replica2'))).toBe('shard0-replica2');
  for (const number of [0, 1, 2]) world.crash(number);
  const again = await world.startAll(fileOf([3]));
  await expectAll(world, again[0]!, 5);
});
