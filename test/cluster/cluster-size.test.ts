import { expect, test } from 'vitest';
import { THIS_RELEASE } from '../../src/base/levels.js';
import { hasWideOrdinals, usesOverlay } from '../../src/cluster/cluster-size.js';
import { firstMap } from '../../src/cluster/formation.js';
import type { ClusterMap, NodeDescription } from '../../src/cluster/map.js';
import { applyAddNode } from '../../src/cluster/node-changes.js';
import { describeNode } from '../support/fakes/fake-node.js';

const buildNode = (id: string): NodeDescription => ({ ...describeNode(id), grpc: `${id}:9001` });

function buildMap(nodes: number, highestLevel: number): ClusterMap {
  const release = { ...THIS_RELEASE, lowestLevel: highestLevel, highestLevel };
  return firstMap({
    clusterName: 'test',
    nodes: Array.from({ length: nodes }, (_, index) => ({ ...buildNode(`n${index}`), release })),
    replicas: 3,
    placement: 'balanced',
    buckets: [],
  });
}

test.each([
  [1, 128],
  [2, 256],
])('a cluster at level %i has at most %i nodes', (level, nodes) => {
  const message = `a cluster has at most ${nodes} nodes`;
  expect(JSON.stringify(applyAddNode(buildMap(nodes, level), buildNode('new')))).toContain(message);
  expect(() => buildMap(nodes + 1, level)).toThrow(message);
  expect(applyAddNode(buildMap(nodes - 1, level), buildNode('new')).changed?.nodes?.at(-1)?.ordinal).toBe(
    nodes - 1,
  );
});

test('the 129th node gets the first wide ordinal, except on a ring, whose nodes bring their own', () => {
  const map = buildMap(128, 2);
  expect(applyAddNode(map, buildNode('new')).changed?.nodes?.at(-1)?.ordinal).toBe(128);
  expect(applyAddNode(map, { ...buildNode('new'), ordinal: 5 }).changed).toBeUndefined();
});

test('only large clusters use an overlay, and from level 2 on wide ordinals', () => {
  const maps = [buildMap(128, 1), buildMap(12, 2), buildMap(13, 2), buildMap(97, 2)];
  expect(maps.map(usesOverlay)).toEqual([true, false, true, true]);
  expect(maps.map(hasWideOrdinals)).toEqual([false, false, false, true]);
});
