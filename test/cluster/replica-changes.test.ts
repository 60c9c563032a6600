/** What a change of the map means for the replicas of eventual buckets. */
import { describe, expect, test } from 'vitest';
import { firstMap } from '../../src/cluster/formation.js';
import type { ClusterMap } from '../../src/cluster/map.js';
import type { MapChange } from '../../src/cluster/map-change.js';
import { encodeChange, MapState } from '../../src/cluster/map-state.js';
import { awaitedNodes, getRegionReplicas, getRegions } from '../../src/cluster/replica-changes.js';
import { getReplication } from '../../src/keyspace/replication-kinds/index.js';
import type { BucketChanges, QuorumPolicy } from '../../src/keyspace/types.js';
import { ReplicaSets } from '../../src/replication/quorum/replica-sets.js';
import { testCaughtBugs } from '../support/caught-bugs.js';
import { describeNode } from '../support/fakes/fake-node.js';

const nodeAt = (id: string) => ({ ...describeNode(id), grpc: `${id}:9001` });

class Cluster {
  readonly #state: MapState;
  #requests = 0;

  constructor(nodes: number, n?: number, chosen: Partial<QuorumPolicy> = {}) {
    this.#state = new MapState(
      firstMap({
        clusterName: 'test',
        nodes: Array.from({ length: nodes }, (_, index) => nodeAt(`n${index + 1}`)),
        replicas: 3,
        placement: 'balanced',
        buckets: [
          { name: 'default', replication: 'raft', engine: 'memory', ttlMs: 0 },
          {
            name: 'eventual',
            replication: 'quorum',
            engine: 'memory',
            ttlMs: 0,
            quorum: n === undefined ? chosen : { n, ...chosen },
          },
        ],
      }),
    );
  }

  get map(): ClusterMap {
    return this.#state.map;
  }

  get replicas() {
    return this.map.replicas!;
  }

  get policy() {
    return this.map.buckets.find(({ name }) => name === 'eventual')!.quorum!;
  }

  apply(change: MapChange): void {
    const { response } = this.#state.apply(encodeChange(`request-${++this.#requests}`, change));
    expect(response).toMatchObject({ ok: true });
  }

  fill(id: string, since = this.replicas.since, lacking: readonly (readonly string[])[] = []): void {
    this.apply({ change: 'replicas-filled', id, since, lacking });
  }

  /** Former members of the groups whose slots change. */
  get before(): string[] {
    return this.replicas.slots.map(({ before }) => before.join(' '));
  }

  fillAll(): void {
    for (const id of awaitedNodes(this.map)) this.fill(id);
  }

  settleGroups(): void {
    for (const { id } of this.map.groups)
      this.apply({ change: 'settle-group', group: id, epoch: this.map.epoch });
  }
}

describe('the replicas of eventual buckets', () => {
  test('start changing with the members of a group, and finish when each new replica has reported', () => {
    const cluster = new Cluster(3);
    expect(cluster.map.replicas).toBeUndefined();
    const before = cluster.map.groups.find(({ id }) => id === 1)!.members;
    cluster.apply({ change: 'add-node', node: { ...nodeAt('n4'), spare: true } });
    expect(cluster.map.replicas).toBeUndefined();
    cluster.apply({ change: 'replace-node', id: 'n2', by: 'n4' });
    const { since } = cluster.replicas;
    expect(since).toBe(cluster.map.epoch);
    expect([...awaitedNodes(cluster.map)]).toEqual(['n4']);
    const bucket = cluster.map.buckets.find(({ name }) => name === 'eventual')!;
    for (const region of getRegions(cluster.map).all.filter(({ ranges }) => ranges.length > 0)) {
      const replicas = getRegionReplicas(region, bucket, cluster.replicas.counts);
      expect([...replicas.before].sort()).toEqual([...before].sort());
      expect(replicas.now).toContain('n4');
    }
    cluster.settleGroups();
    // n2 still holds keys that the new node lacks.
    expect(cluster.map.nodes.map(({ id }) => id)).toContain('n2');
    cluster.fill('n4', since - 1);
    expect(cluster.replicas.begun).toBe(since);
    cluster.fill('n4');
    expect(cluster.replicas).toMatchObject({ begun: 0, slots: [], since: cluster.map.epoch });
    expect(cluster.map.nodes.map(({ id }) => id)).not.toContain('n2');
  });

  test('keep the original old set when a new replica is replaced during the change', () => {
    const cluster = new Cluster(3);
    for (const id of ['n4', 'n5'])
      cluster.apply({ change: 'add-node', node: { ...nodeAt(id), spare: true } });
    cluster.apply({ change: 'replace-node', id: 'n2', by: 'n4' });
    const { begun } = cluster.replicas;
    const { before } = cluster;
    cluster.apply({ change: 'replace-node', id: 'n4', by: 'n5' });
    expect(cluster.replicas).toMatchObject({ begun, since: cluster.map.epoch });
    expect(cluster.before).toEqual(before);
    expect([...awaitedNodes(cluster.map)]).toEqual(['n5']);
    cluster.fillAll();
    expect(cluster.replicas.begun).toBe(0);
  });

  test('change group by group: one whose new members are slow holds up no others', () => {
    const cluster = new Cluster(4);
    for (const id of ['n5', 'n6'])
      cluster.apply({ change: 'add-node', node: { ...nodeAt(id), spare: true } });
    cluster.apply({ change: 'replace-node', id: 'n2', by: 'n5' });
    const { since } = cluster.replicas;
    cluster.apply({ change: 'replace-node', id: 'n3', by: 'n6' });
    const all = cluster.before;
    expect([...awaitedNodes(cluster.map)].sort()).toEqual(['n5', 'n6']);
    // n5 does not know yet that other replicas have changed since.
    cluster.fill('n5', since);
    expect(cluster.before).toEqual(all.filter((before) => before.includes('n3')));
    cluster.fill('n5');
    expect([...awaitedNodes(cluster.map)]).toEqual(['n6']);
    const slow = cluster.replicas.slots[0]!.before;
    cluster.fill('n6', undefined, [slow]);
    expect(cluster.before).toEqual([slow.join(' ')]);
    cluster.fill('n6');
    expect(cluster.replicas).toMatchObject({ begun: 0, slots: [], since: cluster.map.epoch });
  });

  test('grow with the cluster up to three, unless n was set', () => {
    const [following, chosen] = [new Cluster(1), new Cluster(1, 1)];
    for (const cluster of [following, chosen])
      for (const id of ['n2', 'n3', 'n4']) cluster.apply({ change: 'add-node', node: nodeAt(id) });
    expect(following.policy).toMatchObject({ n: 3, r: 2, w: 2 });
    expect(following.replicas.counts).toEqual([{ bucketId: 1, n: 1, r: 1, w: 1 }]);
    expect(chosen.policy).toMatchObject({ n: 1, r: 1, w: 1 });
    following.fillAll();
    expect(following.replicas).toMatchObject({ begun: 0, counts: [] });
  });

  test('keep an explicit r and w when n changes, capped at n', () => {
    const join = (cluster: Cluster, ids: readonly string[]): void => {
      for (const id of ids) cluster.apply({ change: 'add-node', node: nodeAt(id) });
    };
    const chosen = new Cluster(1, undefined, { r: 1, w: 1 });
    join(chosen, ['n2', 'n3']);
    expect(chosen.policy).toMatchObject({ n: 3, r: 1, w: 1 });
    const open = new Cluster(1);
    join(open, ['n2', 'n3']);
    expect(open.policy).toMatchObject({ n: 3, r: 2, w: 2 });
    const update = (changes: BucketChanges): void =>
      open.apply({ change: 'update-bucket', name: 'eventual', changes });
    update({ r: 3, w: 1 });
    update({ n: 2 });
    expect(open.policy).toMatchObject({ n: 2, r: 2, w: 1 });
    update({ n: 3 });
    expect(open.policy).toMatchObject({ n: 3, r: 3, w: 1 });
  });

  test('are as many as before in the default bucket of a ring that an earlier version began with one node', () => {
    const policy = getReplication({ replication: 'quorum' }).policy!;
    const stored = {
      n: 1,
      r: 1,
      w: 1,
      readRepair: true,
      hintedHandoff: true,
      antiEntropy: true,
      flushedThrough: 0,
    };
    const bucket = { id: 0, name: 'default', replication: 'quorum', engine: 'lmdb', ttlMs: 0 } as const;
    const grown = (switches: Partial<QuorumPolicy>) =>
      policy.resize!({ ...bucket, quorum: { ...stored, ...switches } }, 1, 3)?.quorum;
    expect(grown({ firstFound: true, durable: true })).toMatchObject({ n: 3, r: 1, w: 1 });
    expect(grown({})).toMatchObject({ n: 3, r: 2, w: 2 });
  });

  test('are all awaited when n changes, and no longer when it changes back', () => {
    const cluster = new Cluster(3, 3);
    const update = (n: number): void =>
      cluster.apply({ change: 'update-bucket', name: 'eventual', changes: { n } });
    update(1);
    expect(awaitedNodes(cluster.map).size).toBe(3);
    cluster.fill('n1');
    update(3);
    expect(cluster.replicas.begun).toBe(0);
    expect(cluster.policy).toMatchObject({ n: 3, r: 2, w: 2 });
  });

  test('are waited for again when one that has reported loses its disk, and not for a bucket that is gone', () => {
    const cluster = new Cluster(3, 3);
    cluster.apply({ change: 'update-bucket', name: 'eventual', changes: { n: 1 } });
    cluster.fill('n1');
    cluster.apply({ change: 'renew-node', node: { ...nodeAt('n1'), incarnation: 'another' } });
    expect(cluster.replicas.filled).toEqual([]);
    cluster.apply({ change: 'drop-bucket', name: 'eventual' });
    expect(cluster.replicas.begun).toBe(0);
  });
});

test('while replicas change, a request needs a quorum of the old ones and one of the new ones', () => {
  const cluster = new Cluster(3);
  cluster.apply({ change: 'add-node', node: { ...nodeAt('n4'), spare: true } });
  cluster.apply({ change: 'replace-node', id: 'n2', by: 'n4' });
  const sets = new ReplicaSets('n1');
  sets.take(cluster.map);
  const { members, parts } = sets.at(0, cluster.map.buckets.find(({ name }) => name === 'eventual')!.id);
  expect(members.toSorted()).toEqual(['n1', 'n2', 'n3', 'n4']);
  expect(parts).toHaveLength(2);
});

testCaughtBugs({ 'new-replicas-answer-at-once': 'needs a quorum of the old ones' });
