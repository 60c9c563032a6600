/** Nodes of a sharded store change their maps at the same time, and merge them. */
import { expect, test } from 'vitest';
import { getFoundingSlots } from '../../src/cluster/logs.js';
import type { ClusterMap } from '../../src/cluster/map.js';
import {
  firstShardMap,
  mergedMap,
  withArrived,
  withEmptiedShard,
  withShards,
} from '../../src/topology/static/shard-map.js';
import { listShardNodes } from '../../src/topology/static/shards.js';
import { BUCKETS, shardsOn } from '../support/nodes/shards.js';

function planDoubling(): ClusterMap {
  const shards = shardsOn([0], [1]);
  const nodes = listShardNodes(shards).map((node) => ({
    ...{ ...node, roles: ['storage', 'coordinator'] as const, zone: '', weight: 1 },
    incarnation: node.id,
  }));
  const first = firstShardMap('test', { name: 'shards.yaml', shards, buckets: BUCKETS, users: [] }, nodes);
  return withShards(first, shardsOn([0], [1], [2, 4], [3]), 'shards.yaml');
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
