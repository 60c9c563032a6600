/** Nodes of a sharded store change their maps at the same time, and merge them. */
import { expect, test } from 'vitest';
import { getFoundingSlots } from '../../src/cluster/logs.js';
import type { ClusterMap } from '../../src/cluster/map.js';
import { withEmpty, withHalf, withoutLeavers } from '../../src/topology/static/fewer-shards.js';
import {
  firstShardMap,
  isOfFormerShard,
  mergedMap,
  withArrived,
  withEmptiedShard,
  withNode,
  withShards,
} from '../../src/topology/static/shard-map.js';
import { listShardNodes, type ShardDescription } from '../../src/topology/static/shards.js';
import { BUCKETS, shardsOn } from '../support/nodes/shards.js';

function createMap(shards: readonly ShardDescription[]): ClusterMap {
  const nodes = listShardNodes(shards).map((node) => ({
    ...{ ...node, roles: ['storage', 'coordinator'] as const, zone: '', weight: 1 },
    incarnation: node.id,
  }));
  return firstShardMap('test', { name: 'shards.yaml', shards, buckets: BUCKETS, users: [] }, nodes);
}

function planDoubling(): ClusterMap {
  return withShards(createMap(shardsOn([0], [1])), shardsOn([0], [1], [2, 4], [3]), 'shards.yaml');
}

test('a shard that begins again keeps its slots in a merge with a map in which other slots have arrived', () => {
  const planned = planDoubling();
  const [own, foreign] = planned.moves!;
  const before = withArrived(planned, [own!], ['primary']);
  const emptied = withEmptiedShard(before, before.groups.find(({ id }) => id === own!.to)!);
  const advanced = withArrived(before, [foreign!], ['primary']);
  for (const merged of [mergedMap(emptied, advanced), mergedMap(advanced, emptied)])
    expect(getFoundingSlots(merged, 'primary', own!.to)).toEqual([{ first: own!.first, last: own!.last }]);
});

test('a node that was admitted to a leaving shard stays in a merge with the plan', () => {
  const first = createMap(shardsOn([0, 1], [2, 3]));
  const node = { ...first.nodes.at(-1)!, incarnation: 'new' };
  const [admitted, planned] = [withNode(first, node), withHalf(first)];
  for (const merged of [mergedMap(admitted, planned), mergedMap(planned, admitted)])
    expect(merged.nodes.at(-1)).toMatchObject({ incarnation: 'new', leaving: true });
});

test('a directory is of a former shard only once that shard has left and was added again', () => {
  const shards = shardsOn([0, 1], [2, 3]);
  const first = createMap(shards);
  const node = first.nodes.at(-1)!;
  const planned = withHalf(first);
  const replaced = withNode(planned, { ...node, incarnation: 'new' });
  const moved = withArrived(planned, planned.moves!, ['primary']);
  const regrown = withShards(withoutLeavers(withEmpty(moved, 2))!, shards, 'shards.yaml');
  for (const older of [first, planned])
    expect([replaced, regrown].map((newer) => isOfFormerShard(node, older, newer))).toEqual([false, true]);
});

test('maps of one epoch that differ in an admission are merged into a later one', () => {
  const first = createMap(shardsOn([0, 1], [2, 3]));
  const admitted = withNode(first, { ...first.nodes.at(-1)!, incarnation: 'new' });
  const { epoch } = admitted;
  const other = { ...first, epoch };
  expect([mergedMap(admitted, other).epoch, mergedMap(other, admitted).epoch]).toEqual([
    epoch + 1,
    epoch + 1,
  ]);
  expect(mergedMap(admitted, admitted).epoch).toBe(epoch);
});
