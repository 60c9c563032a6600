import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { firstMap } from '../../src/cluster/formation.js';
import {
  type ClusterMap,
  type ConfiguredArrangement,
  getOrdinals,
  type NodeDescription,
  type NodeRole,
  toMemberId,
} from '../../src/cluster/map.js';
import type { MapChange, MapResponse } from '../../src/cluster/map-change.js';
import { decodeMap, encodeMap } from '../../src/cluster/map-codec.js';
import { encodeChange, MapState } from '../../src/cluster/map-state.js';
import { describeNode } from '../support/fakes/fake-node.js';

/** Unlike in other tests, each node has its own address. */
const nodeAt = (id: string) => ({ ...describeNode(id), grpc: `${id}:9001` });

class Cluster {
  readonly #state: MapState;
  #requests = 0;

  constructor(nodes: number, changes: (map: ClusterMap) => ClusterMap = (map) => map) {
    const first = firstMap({
      clusterName: 'test',
      nodes: Array.from({ length: nodes }, (_, index) => nodeAt(`n${index + 1}`)),
      replicas: 3,
      placement: 'balanced',
      buckets: [{ name: 'default', replication: 'raft', engine: 'memory', ttlMs: 0 }],
    });
    this.#state = new MapState(changes(first));
  }

  get map(): ClusterMap {
    return this.#state.map;
  }

  apply(change: MapChange): MapResponse {
    return this.#state.apply(encodeChange(`request-${++this.#requests}`, change)).response;
  }

  add(id: string, changes: Partial<ReturnType<typeof describeNode>> = {}): MapResponse {
    return this.apply({ change: 'add-node', node: { ...nodeAt(id), ...changes } });
  }

  remove(id: string): MapResponse {
    return this.apply({ change: 'remove-node', id });
  }

  configure(id: string, changes: Partial<NodeDescription>): MapResponse {
    const known = this.map.nodes.find((node) => node.id === id) ?? nodeAt(id);
    return this.apply({ change: 'configure-node', node: { ...known, ...changes } });
  }

  /** Each group's leader reports that its members match the map. */
  settle(): void {
    for (const { id } of this.map.groups)
      this.apply({ change: 'settle-group', group: id, epoch: this.map.epoch });
  }

  get nodeIds(): string[] {
    return this.map.nodes.map(({ id }) => id);
  }

  group(id: number) {
    return this.map.groups.find((group) => group.id === id)!;
  }
}

const codeOf = (answer: MapResponse): string => (answer.ok ? 'ok' : answer.code);

describe('nodes with the role map', () => {
  const roles: readonly NodeRole[] = ['map'];

  test('take over group 0 once there are three, and hold no data', () => {
    const cluster = new Cluster(3);
    cluster.add('m1', { roles });
    cluster.add('m2', { roles });
    expect(cluster.group(0).members).toEqual(['n1', 'n2', 'n3']);
    const { slotOwners } = cluster.map;
    cluster.add('m3', { roles });
    expect(cluster.group(0)).toMatchObject({ members: ['m1', 'm2', 'm3'], departing: ['n1', 'n2', 'n3'] });
    cluster.add('m4', { roles });
    expect(cluster.group(0).members).toEqual(['m1', 'm2', 'm3']);
    expect(cluster.map).toMatchObject({ slotOwners });
    expect(cluster.map.groups).toHaveLength(4);
  });

  test('return group 0 to the data nodes when fewer than three are left', () => {
    const cluster = new Cluster(3);
    for (const id of ['m1', 'm2', 'm3']) cluster.add(id, { roles });
    cluster.settle();
    expect(cluster.remove('m2')).toMatchObject({ ok: true });
    expect(cluster.group(0).members).toEqual(['n1', 'n2', 'n3']);
  });
});

describe('a node that joins', () => {
  test('gets its own group, and joins others without changing their founders', () => {
    const cluster = new Cluster(3);
    expect(cluster.add('n4')).toMatchObject({ ok: true, node: { id: 'n4', ordinal: 3 } });
    expect(cluster.group(4)).toMatchObject({ founders: cluster.group(4).members });
    expect(cluster.group(4).members[0]).toBe('n4');
    const joined = cluster.map.groups.filter(({ id, members }) => id !== 4 && members.includes('n4'));
    expect(joined.length).toBeGreaterThan(0);
    for (const { founders } of joined) expect([...founders!].sort()).toEqual(['n1', 'n2', 'n3']);
    expect(cluster.group(0).members).toEqual(['n1', 'n2', 'n3', 'n4']);
  });

  test('makes three replicas of one, in a cluster that began with a single node', () => {
    const cluster = new Cluster(1);
    cluster.add('n2');
    cluster.add('n3');
    for (const { members } of cluster.map.groups) expect(members).toHaveLength(3);
  });

  test('is known once, however often it asks', () => {
    const cluster = new Cluster(3);
    cluster.add('n4');
    const { epoch } = cluster.map;
    expect(codeOf(cluster.add('n4'))).toBe('ok');
    expect(cluster.map.epoch).toBe(epoch);
  });

  test('is refused with an id or an address that another node has', () => {
    const cluster = new Cluster(3);
    const { epoch } = cluster.map;
    expect(codeOf(cluster.add('n2', { incarnation: 'another' }))).toBe('NODE_EXISTS');
    expect(codeOf(cluster.add('n9', { grpc: 'n2:9001' }))).toBe('NODE_EXISTS');
    expect(codeOf(cluster.add('n9', { weight: 0 }))).toBe('PLACEMENT_INVALID');
    expect(cluster.map.epoch).toBe(epoch);
  });

  test('leaves groups alone as a spare, or when it only coordinates', () => {
    const cluster = new Cluster(3);
    const { groups } = cluster.map;
    cluster.add('n4', { spare: true });
    cluster.add('n5', { roles: ['coordinator'] });
    expect(cluster.map.groups).toEqual(groups);
    expect(cluster.nodeIds).toEqual(['n1', 'n2', 'n3', 'n4', 'n5']);
  });
});

describe('a node that leaves', () => {
  test('stays in the map for as long as a group may count on it', () => {
    const cluster = new Cluster(4);
    expect(codeOf(cluster.remove('n4'))).toBe('ok');
    expect(cluster.nodeIds).toContain('n4');
    // Its own group still owns slots.
    cluster.settle();
    expect(cluster.nodeIds).toContain('n4');
    expect(cluster.group(0).departing).toBeUndefined();
  });

  test('is rejected if no storage node or no coordinator would be left', () => {
    const cluster = new Cluster(1);
    cluster.add('n2', { roles: ['coordinator'] });
    expect(codeOf(cluster.remove('n1'))).toBe('LAST_NODE');
    expect(codeOf(cluster.remove('n7'))).toBe('NOT_FOUND');
    expect(codeOf(cluster.remove('n2'))).toBe('ok');
    expect(cluster.nodeIds).toEqual(['n1']);
  });
});

describe('a spare', () => {
  test('takes the place of a node, which goes when all groups have settled', () => {
    const cluster = new Cluster(3);
    cluster.add('n4', { spare: true });
    const { slotOwners } = cluster.map;
    expect(codeOf(cluster.apply({ change: 'replace-node', id: 'n2', by: 'n4' }))).toBe('ok');
    expect(cluster.map.slotOwners).toEqual(slotOwners);
    for (const { members, departing } of cluster.map.groups) {
      expect([...members].sort()).toEqual(['n1', 'n3', 'n4']);
      expect(departing).toEqual(['n2']);
    }
    cluster.settle();
    expect(cluster.nodeIds).toEqual(['n1', 'n3', 'n4']);
  });

  test('is the only kind of node that can replace another', () => {
    const cluster = new Cluster(4);
    expect(codeOf(cluster.apply({ change: 'replace-node', id: 'n2', by: 'n4' }))).toBe('WRONG_ARGUMENTS');
    expect(codeOf(cluster.apply({ change: 'replace-node', id: 'n2', by: 'n9' }))).toBe('NOT_FOUND');
  });
});

test('a late report that a group has settled changes nothing, also when it has the same members again', () => {
  const cluster = new Cluster(4);
  cluster.remove('n4');
  const { members } = cluster.group(0);
  const { epoch } = cluster.map;
  cluster.add('n5');
  cluster.remove('n5');
  expect(cluster.group(0).members).toEqual(members);
  cluster.apply({ change: 'settle-group', group: 0, epoch });
  expect(cluster.group(0).departing).toEqual(['n5', 'n4']);
});

test('a map of an earlier version takes nodes too', () => {
  const cluster = new Cluster(3, ({ arrangement: _, ...map }) => map);
  expect(codeOf(cluster.add('n4'))).toBe('ok');
  expect(cluster.group(4).members).toHaveLength(3);
  expect(cluster.map.arrangement).toEqual({ placement: 'balanced', replicas: 3, nextGroup: 5 });
});

test('a node that has lost its disk is another member', () => {
  const node = describeNode('n1');
  expect(toMemberId(node)).toBe('n1');
  expect(toMemberId({ ...node, forgot: true })).toBe(`n1@${node.incarnation}`);
  expect(toMemberId({ ...node, joined: true })).toBe(`n1@${node.incarnation}`);
});

describe('a node that is configured otherwise', () => {
  test('has its settings updated in the map once, but not its addresses', () => {
    const cluster = new Cluster(3);
    const settings = { zone: 'b', weight: 2, positions: [7], virtualNodes: 32 };
    expect(cluster.configure('n2', { ...settings, grpc: 'new:9001' })).toMatchObject({
      ok: true,
      node: { ...settings, grpc: 'n2:9001' },
    });
    const { epoch } = cluster.map;
    expect(cluster.configure('n2', {})).toMatchObject({ ok: true });
    expect(codeOf(cluster.configure('n2', { incarnation: 'fresh', zone: 'c' }))).toBe('WRONG_ARGUMENTS');
    expect(codeOf(cluster.configure('n9', { zone: 'c' }))).toBe('NOT_FOUND');
    expect(cluster.map.epoch).toBe(epoch);
  });

  test('changes replicas and placement only when all remaining nodes agree', () => {
    const cluster = new Cluster(4);
    const configured = { replicas: 2, placement: 'ring' } as const;
    for (const id of ['n1', 'n2', 'n3']) {
      cluster.configure(id, { configured });
      expect(cluster.map.arrangement).toMatchObject({ replicas: 3, placement: 'balanced' });
    }
    cluster.remove('n4');
    expect(cluster.map.arrangement).toMatchObject(configured);
    for (const id of [1, 2, 3]) expect(cluster.group(id).members).toHaveLength(2);
  });

  test('is rejected if the cluster cannot support its new roles or weight', () => {
    const cluster = new Cluster(2);
    cluster.configure('n1', { roles: ['storage'] });
    expect(codeOf(cluster.configure('n2', { roles: ['storage'] }))).toBe('LAST_NODE');
    expect(cluster.configure('n2', { roles: ['log'] })).toMatchObject({
      code: 'WRONG_ARGUMENTS',
      message: expect.stringContaining('`quoin cluster remove n2`') as string,
    });
    for (const id of ['n1', 'n2'])
      cluster.configure(id, { configured: { replicas: 3, placement: 'modulo' } });
    expect(codeOf(cluster.configure('n2', { weight: 2 }))).toBe('PLACEMENT_INVALID');
  });
});

test('after any joins and removals, ordinals are unique, groups have members in the map, and the map round-trips', async () => {
  const steps = fc.array(
    fc.record({
      kind: fc.constantFrom('add', 'remove', 'settle', 'configure'),
      node: fc.integer({ min: 1, max: 9 }),
      settings: fc.record({
        zone: fc.constantFrom('a', 'b', 'c'),
        weight: fc.constantFrom(1, 3),
        roles: fc.constantFrom<NodeRole[]>(['storage', 'coordinator'], ['coordinator'], ['storage']),
        configured: fc.constantFrom<ConfiguredArrangement>(
          { replicas: 1, placement: 'balanced' },
          { replicas: 5, placement: 'ring' },
        ),
      }),
    }),
    { maxLength: 25 },
  );
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 5 }), steps, (first, wanted) => {
      const cluster = new Cluster(first);
      for (const { kind, node, settings } of wanted) {
        if (kind === 'add') cluster.add(`n${node}`);
        else if (kind === 'remove') cluster.remove(`n${node}`);
        else if (kind === 'configure') cluster.configure(`n${node}`, settings);
        else cluster.settle();
        const { map, nodeIds } = cluster;
        const ordinals = [...getOrdinals(map).values()];
        expect(new Set(ordinals).size).toBe(ordinals.length);
        for (const { members, departing = [] } of map.groups)
          for (const member of [...members, ...departing]) expect(nodeIds).toContain(member);
        for (const owner of new Set(map.slotOwners)) expect(map.groups.map(({ id }) => id)).toContain(owner);
      }
      expect(encodeMap(decodeMap(encodeMap(cluster.map)))).toEqual(encodeMap(cluster.map));
    }),
    { numRuns: 25, seed: 7 },
  );
});

describe('machines with many nodes', () => {
  /** Lets the further nodes of each machine join, one machine after the other. */
  function buildCluster(machines: number, level: number, largeMachines = machines): Cluster {
    const cluster = new Cluster(machines, (map) => ({
      ...map,
      level,
      nodes: map.nodes.map((node) => ({ ...node, zone: node.id })),
    }));
    for (let machine = 1; machine <= largeMachines; machine++)
      for (const number of [2, 3, 4]) cluster.add(`n${machine}+${number}`, { zone: `n${machine}` });
    return cluster;
  }
  const toMachines = (members: readonly string[]): string[] => members.map((id) => id.slice(0, 2)).sort();

  test.each([3, 4, 6])(
    'no data group has two members on one of %i machines, also after a removal',
    (machines) => {
      const cluster = buildCluster(machines, 2);
      cluster.remove('n1');
      for (const { members } of cluster.map.groups.slice(1))
        expect(new Set(toMachines(members)).size).toBe(members.length);
      const voters = toMachines(cluster.group(0).members);
      expect([voters.length, new Set(voters).size]).toEqual([5, Math.min(machines, 5)]);
      expect(voters.filter((machine, index) => machine === voters[index + 2])).toEqual([]);
    },
  );

  test('a machine with more nodes than the others gets no majority of group 0', () => {
    const cluster = buildCluster(3, 2, 1);
    expect(toMachines(cluster.group(0).members)).toEqual(['n1', 'n2', 'n3']);
  });

  test('two machines share every group', () => {
    const cluster = buildCluster(2, 2);
    expect(toMachines(cluster.group(0).members)).toEqual(['n1', 'n1', 'n1', 'n2', 'n2']);
    for (const { members } of cluster.map.groups) expect(new Set(toMachines(members)).size).toBe(2);
  });

  test('at level 1 group 0 ignores zones', () => {
    expect(buildCluster(3, 1).group(0).members).toEqual(['n1', 'n2', 'n3', 'n1+2', 'n1+3']);
  });
});
