/** Which groups have log replicas, and what the cluster map refuses. */
import { describe, expect, test } from 'vitest';
import { firstMap } from '../../src/cluster/formation.js';
import { logReplicaCount } from '../../src/cluster/log-replicas.js';
import { type ClusterMap, getFounders, getVoters, type NodeRole } from '../../src/cluster/map.js';
import type { MapChange, MapResponse } from '../../src/cluster/map-change.js';
import { encodeChange, MapState } from '../../src/cluster/map-state.js';
import { describeNode } from '../support/fakes/fake-node.js';

const nodeOf = (id: string, changes: object = {}) => {
  const roles: readonly NodeRole[] = id.startsWith('l') ? ['log'] : ['storage', 'coordinator'];
  return { ...describeNode(id), grpc: `${id}:9001`, roles, ...changes };
};

function formed(ids: readonly string[], replicas = 3): ClusterMap {
  return firstMap({
    clusterName: 'test',
    nodes: ids.map((id) => nodeOf(id)),
    replicas,
    placement: 'balanced',
    buckets: [{ name: 'eventual', replication: 'quorum', engine: 'memory', ttlMs: 0 }],
  });
}

class Cluster {
  readonly #state: MapState;
  #requests = 0;

  constructor(ids: readonly string[], replicas?: number) {
    this.#state = new MapState(formed(ids, replicas));
  }

  get map(): ClusterMap {
    return this.#state.map;
  }

  apply(change: MapChange): MapResponse {
    return this.#state.apply(encodeChange(`request-${++this.#requests}`, change)).response;
  }

  add(id: string, changes: object = {}): MapResponse {
    return this.apply({ change: 'add-node', node: nodeOf(id, changes) });
  }

  /** By group: its data nodes, and its log replicas. */
  get groups(): Record<number, string> {
    return Object.fromEntries(
      this.map.groups.map(({ id, members, loggers = [] }) => [
        id,
        `${members.join(' ')} | ${loggers.join(' ')}`,
      ]),
    );
  }
}

test.each([
  // data nodes, cluster.replicas, nodes with the role log, log replicas
  [1, 3, 2, 0],
  [2, 3, 0, 0],
  [2, 3, 1, 1],
  [2, 2, 1, 1],
  [2, 5, 3, 1],
  [3, 3, 2, 0],
  [3, 5, 1, 0],
  [3, 5, 2, 2],
  [4, 4, 1, 1],
  [16, 16, 1, 0],
])('%i data nodes, %i replicas, %i nodes for logs: %i log replicas', (data, replicas, available, count) => {
  expect(logReplicaCount(data, replicas, available)).toBe(count);
});

describe('a cluster with a node that keeps logs alone', () => {
  test('has it in each group of two data nodes, and holds no data there', () => {
    const cluster = new Cluster(['l1', 'n1', 'n2']);
    expect(cluster.groups).toEqual({ 0: 'n1 n2 l1 | ', 1: 'n1 n2 | l1', 2: 'n2 n1 | l1' });
    expect(new Set(cluster.map.slotOwners)).toEqual(new Set([1, 2]));
    expect(getFounders(cluster.map.groups[1]!)).toEqual(['n1', 'n2', 'l1']);
    expect(cluster.map.buckets[0]!.quorum).toMatchObject({ n: 2, r: 2, w: 2 });
  });

  test('does without it where three nodes hold data, and takes it again when one leaves', () => {
    const cluster = new Cluster(['l1', 'n1', 'n2']);
    expect(cluster.add('n3')).toMatchObject({ ok: true });
    for (const group of cluster.map.groups) {
      expect(getVoters(group)).toHaveLength(3);
      expect(group.loggers).toBeUndefined();
      if (group.id !== 3) expect(group.departing).toEqual(['l1']);
    }
    expect(cluster.apply({ change: 'remove-node', id: 'n3' })).toMatchObject({ ok: true });
    expect(cluster.map.groups.find(({ id }) => id === 1)).toMatchObject({
      members: ['n1', 'n2'],
      loggers: ['l1'],
    });
  });

  test('moves no data when such a node comes or goes', () => {
    const cluster = new Cluster(['n1', 'n2']);
    cluster.apply({ change: 'plan-slots', owners: [{ first: 0, last: 99, group: 2 }] });
    const { slotOwners, moves } = cluster.map;
    expect(cluster.add('l1')).toMatchObject({ ok: true });
    expect(cluster.groups).toEqual({ 0: 'n1 n2 l1 | ', 1: 'n1 n2 | l1', 2: 'n2 n1 | l1' });
    expect(cluster.map).toMatchObject({ slotOwners, moves });
    expect(cluster.apply({ change: 'remove-node', id: 'l1' })).toMatchObject({ ok: true });
    expect(cluster.groups).toEqual({ 0: 'n1 n2 | ', 1: 'n1 n2 | ', 2: 'n2 n1 | ' });
    expect(cluster.map.nodes.find(({ id }) => id === 'l1')).toMatchObject({ leaving: true });
    for (const { id } of cluster.map.groups)
      cluster.apply({ change: 'settle-group', group: id, epoch: cluster.map.epoch });
    expect(cluster.map.nodes.map(({ id }) => id)).toEqual(['n1', 'n2']);
  });

  test('spreads the groups over several of them, and leaves each where it is', () => {
    const cluster = new Cluster(['n1', 'n2', 'n3', 'n4', 'l1', 'l2'], 2);
    const shares = (): number[] =>
      ['l1', 'l2'].map((id) => cluster.map.groups.filter(({ loggers }) => loggers?.includes(id)).length);
    expect(shares()).toEqual([2, 2]);
    const before = cluster.groups;
    cluster.add('c1', { roles: ['coordinator'] });
    expect(cluster.groups).toEqual(before);
  });

  test('keeps its last data node, whichever other nodes vote', () => {
    const cluster = new Cluster(['l1', 'n1', 'n2']);
    expect(cluster.apply({ change: 'remove-node', id: 'n2' })).toMatchObject({ ok: true });
    expect(cluster.apply({ change: 'remove-node', id: 'n1' })).toMatchObject({
      ok: false,
      code: 'LAST_NODE',
      message: expect.stringContaining('hold no data'),
    });
  });

  test('replaces it by a spare of its kind alone', () => {
    const cluster = new Cluster(['l1', 'n1', 'n2']);
    cluster.add('n3', { spare: true });
    cluster.add('l2', { spare: true });
    for (const [id, by] of [
      ['l1', 'n3'],
      ['n1', 'l2'],
    ] as const)
      expect(cluster.apply({ change: 'replace-node', id, by })).toMatchObject({
        ok: false,
        code: 'WRONG_ARGUMENTS',
      });
    expect(cluster.apply({ change: 'replace-node', id: 'l1', by: 'l2' })).toMatchObject({ ok: true });
    expect(cluster.groups).toEqual({ 0: 'n1 n2 l2 | ', 1: 'n1 n2 | l2', 2: 'n2 n1 | l2' });
  });

  test('does not form without a storage node', () => {
    expect(() => formed(['l1', 'l2', 'l3'])).toThrow(/role storage.*hold no data/);
  });
});
