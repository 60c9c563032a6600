/** Which nodes can be down without making the cluster unavailable. */
import { expect, test } from 'vitest';
import type { ClusterStatus, GroupSummary, NodeStatus } from '../../../src/api/status/summary.js';
import { assessShutdown } from '../../../src/cli/shutdown-safety.js';
import { exampleOverview } from '../../support/fakes/example-overview.js';

const clusterOf = (nodes: number, ...down: readonly string[]): ClusterStatus =>
  exampleOverview({ nodes, down });
const reasons = (status: ClusterStatus, ...nodes: readonly string[]): readonly string[] =>
  assessShutdown(status, nodes).reasons;

function withFirstGroup(status: ClusterStatus, changes: Partial<GroupSummary>): ClusterStatus {
  const [first, ...others] = status.groups;
  return { ...status, groups: [{ ...first!, ...changes }, ...others] };
}

function withNode(status: ClusterStatus, id: string, changes: Partial<NodeStatus>): ClusterStatus {
  return { ...status, nodes: status.nodes.map((node) => (node.id === id ? { ...node, ...changes } : node)) };
}

/** One shard of these nodes, whose first one is the primary. */
function shardOf(nodes: number, elects: boolean, acks: number | string): ClusterStatus {
  const status = clusterOf(nodes);
  const groups = [{ ...status.groups[0]!, name: 'shard0', elects }];
  return { ...status, groups, buckets: [{ name: 'default', replication: 'primary', acks }] };
}

test('a node is needed when one of its groups has lost another member', () => {
  expect(reasons(clusterOf(3), 'n2')).toEqual([]);
  expect(reasons(clusterOf(6, 'n1'), 'n1')).toEqual([]);
  expect(reasons(clusterOf(6, 'n1'), 'n4')).toEqual([]);
  expect(reasons(clusterOf(6, 'n1'), 'n3')).toEqual(['n1 is down', 'group 1 would have no majority']);
  expect(reasons(clusterOf(6), 'n1', 'n3')).toEqual(['group 1 would have no majority']);
  expect(reasons(clusterOf(2), 'n1')).toEqual(['group 1 and group 2 would have no majority']);
});

test('a node that is not ready, or does not answer, does not count', () => {
  for (const phase of ['serving', 'silent'])
    expect(reasons(withNode(clusterOf(6), 'n1', { phase, ready: false }), 'n3')).toEqual([
      'n1 is not ready',
      'group 1 would have no majority',
    ]);
});

test('every log of a group needs its majority', () => {
  const logs = [{ replication: 'mencius', leader: 'n1', working: ['n1', 'n2'], voters: 3 }];
  const status = withFirstGroup(clusterOf(3), { logs });
  expect(reasons(status, 'n2')).toEqual(['group 1 would have no majority']);
  expect(reasons(status, 'n3')).toEqual([]);
});

test('while a member is exchanged, the old and the new members each need a majority', () => {
  const changing = { members: ['n1', 'n2', 'n4'], departing: ['n3'], voters: 4 };
  const status = withFirstGroup(clusterOf(6), { ...changing, working: ['n1', 'n2', 'n3', 'n4'] });
  expect(reasons(status, 'n1')).toEqual([]);
  expect(reasons(withFirstGroup(status, { working: ['n1', 'n2', 'n4'] }), 'n1')).toHaveLength(1);
});

test('a log replica keeps the majority of two data nodes, and holds no replica of an eventual bucket', () => {
  const status = clusterOf(3);
  const groups = [{ ...status.groups[0]!, members: ['n1', 'n2'], loggers: ['n3'] }];
  expect(reasons({ ...status, groups }, 'n3')).toEqual([]);
  expect(reasons({ ...status, groups }, 'n1')).toEqual(['bucket sessions would be unavailable']);
});

test('in a ring the quorums of the buckets decide, and no majority', () => {
  const ringOf = (r: number, w: number): ClusterStatus => ({
    ...clusterOf(3),
    ring: [],
    buckets: [{ name: 'default', replication: 'quorum', n: 3, r, w }],
  });
  expect(reasons(ringOf(1, 1), 'n1', 'n2')).toEqual([]);
  expect(reasons(ringOf(2, 2), 'n1')).toEqual([]);
  expect(reasons(ringOf(1, 3), 'n1')).toEqual(['bucket default would be read-only']);
});

test('a shard needs its primary unless its members elect another one, and the replicas that its buckets wait for', () => {
  expect(reasons(shardOf(2, false, 0), 'n2')).toEqual([]);
  expect(reasons(shardOf(2, false, 0), 'n1')).toEqual([
    'shard0 would have no primary (first run `quoin cluster failover shard0 --to n2`)',
  ]);
  expect(reasons(shardOf(2, false, 1), 'n2')).toEqual(['bucket default would be read-only']);
  expect(reasons(shardOf(3, true, 1), 'n1')).toEqual([]);
  expect(reasons(shardOf(3, true, 1), 'n2', 'n3')).toEqual(['shard0 would have no majority']);
  expect(reasons(shardOf(3, true, 'all'), 'n3')).toEqual(['bucket default would be read-only']);
});

test('the remaining nodes need free space for writes, and one of them must serve clients', () => {
  expect(reasons(withNode(clusterOf(3), 'n1', { disk: 'full' }), 'n2')).toContain(
    'bucket default would be read-only',
  );
  const storing = { roles: ['storage'] };
  const status = withNode(withNode(clusterOf(3), 'n1', storing), 'n2', storing);
  expect(reasons(status, 'n3')).toEqual(['no node would answer clients']);
});
