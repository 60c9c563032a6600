import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { QuoinError } from '../../../src/base/errors.js';
import type { ClusterMap, NodeDescription } from '../../../src/cluster/map.js';
import { encodeMap } from '../../../src/cluster/map-codec.js';
import type { Hello } from '../../../src/peers/hello.js';
import { PLACEMENT_NAMES, type PlacementName } from '../../../src/placement/index.js';
import { Formation, type FormationHost } from '../../../src/topology/managed/formation.js';
import { describeNode } from '../../support/fakes/fake-node.js';

const IDS = ['n1', 'n2', 'n3'];
const JOIN = IDS.map((id) => `${id}:9001`);

function nodeOf(id: string, changes: Partial<NodeDescription> = {}): NodeDescription {
  return { ...describeNode(id), grpc: `${id}:9001`, ...changes };
}

type Changes = Partial<FormationHost> & {
  readonly clusterName?: string;
  readonly join?: readonly string[];
  readonly replicas?: number;
  readonly placement?: PlacementName;
};

/** One node's cluster formation, and its outcome. */
class Fixture {
  readonly self: NodeDescription;
  readonly maps: ClusterMap[] = [];
  readonly failures: QuoinError[] = [];
  readonly formation: Formation;

  constructor(id: string, changes: Changes = {}) {
    const { clusterName: name = 'test', join = JOIN, replicas = 3, placement = 'balanced' } = changes;
    this.self = changes.self ?? nodeOf(id);
    this.formation = new Formation(
      {
        self: this.self,
        cluster: { name, join, founding: 'majority', replicas, placement },
        buckets: [{ name: 'default', replication: 'raft', engine: 'memory', ttlMs: 0 }],
        users: [],
        isFirstStart: true,
        peers: { hasReached: () => false },
        onMap: (map) => this.maps.push(map),
        onFailure: (error) => this.failures.push(error),
        ...changes,
      },
      { read: () => undefined, store: () => {} },
    );
    this.formation.begin();
  }

  hello(changes: Partial<Hello> = {}): Hello {
    return {
      clusterName: 'test',
      map: this.maps[0] === undefined ? '' : encodeMap(this.maps[0]).toString('utf8'),
      node: this.self,
      join: this.formation.join,
      settings: this.formation.settings,
      wantsAnswer: true,
      knownIncarnation: '',
      ...changes,
    };
  }

  get outcome(): string {
    return this.failures[0]?.code ?? (this.maps.length > 0 ? 'formed' : 'waiting');
  }
}

describe('forming a cluster', () => {
  test('gives every node the same map, in whatever order hellos come, repeat and carry maps', async () => {
    const anyHello = fc.tuple(fc.nat(2), fc.nat(2));
    await fc.assert(
      fc.property(fc.array(anyHello, { maxLength: 25 }), (order) => {
        const fixtures = IDS.map((id) => new Fixture(id));
        const all = [...order, ...[0, 1, 2].flatMap((from) => [0, 1, 2].map((to) => [from, to] as const))];
        for (const [from, to] of all)
          if (from !== to) fixtures[to]!.formation.receive(fixtures[from]!.hello());
        expect(fixtures.map(({ outcome }) => outcome)).toEqual(['formed', 'formed', 'formed']);
        const encoded = new Set(fixtures.map(({ maps }) => encodeMap(maps[0]!).toString()));
        expect(encoded.size).toBe(1);
        for (const { maps } of fixtures) expect(maps).toHaveLength(1);
      }),
      { seed: 1, numRuns: 40 },
    );
  });

  test('waits for every address of the list, and says for which', () => {
    const fixture = new Fixture('n1');
    expect(fixture.formation.missing).toEqual(['n2:9001', 'n3:9001']);
    fixture.formation.receive(new Fixture('n3').hello());
    expect(fixture.formation.missing).toEqual(['n2:9001']);
    expect(fixture.outcome).toBe('waiting');
  });

  test('of a single node needs no other node', () => {
    expect(new Fixture('n1', { join: [] }).outcome).toBe('formed');
  });

  test('ignores the order of the join list, and duplicates in it', () => {
    const fixture = new Fixture('n1', { join: ['n3:9001', 'n1:9001', 'n2:9001', 'n3:9001'] });
    fixture.formation.receive(new Fixture('n2').hello());
    fixture.formation.receive(new Fixture('n3').hello());
    expect(fixture.outcome).toBe('formed');
  });

  test('ends for a newcomer that is not let in, and for no other of its id', () => {
    const newcomer = new Fixture('n4', { join: ['n1:9001'] });
    const rejection = (incarnation: string, address = newcomer.self.grpc) =>
      new Fixture('n1').hello({ entryRefusal: { incarnation, address, reason: 'there is one' } });
    newcomer.formation.receive(rejection('another'));
    newcomer.formation.receive(rejection(newcomer.self.incarnation, 'wrong:9001'));
    expect(newcomer.outcome).toBe('waiting');
    newcomer.formation.receive(rejection(newcomer.self.incarnation));
    expect(newcomer.outcome).toBe('NODE_EXISTS');
  });

  test('joins a cluster that has formed when its own address is not in the list, and forms none', () => {
    const newcomer = new Fixture('n4', { join: ['n1:9001'] });
    expect(newcomer.outcome).toBe('waiting');
    expect(newcomer.formation.isOutside).toBe(true);
    const first = new Fixture('n1', { join: ['n1:9001'] });
    const map = encodeMap(first.maps[0]!).toString('utf8');
    expect(newcomer.formation.receive({ ...first.hello(), map })).toBe(true);
    expect(newcomer.outcome).toBe('waiting');
  });

  test('ends for a newcomer that asked another cluster, not for one that another cluster asks', () => {
    const newcomer = new Fixture('n4', { join: ['n1:9001'] });
    const other = new Fixture('n1', { clusterName: 'other' });
    newcomer.formation.receive(other.hello({ clusterName: 'other' }));
    expect(newcomer.outcome).toBe('waiting');
    newcomer.formation.receive(other.hello({ clusterName: 'other', wantsAnswer: false }));
    expect(newcomer.outcome).toBe('WRONG_CLUSTER');
    expect(newcomer.failures[0]!.message).toContain("belongs to the cluster 'other', this node to 'test'");
  });

  test('says why a node that answers cannot let a newcomer in', () => {
    const newcomer = new Fixture('n4', { join: ['n1:9001', 'n5:9001'] });
    newcomer.formation.receive(new Fixture('n1').hello());
    newcomer.formation.receive(new Fixture('n5', { join: ['n1:9001'] }).hello());
    expect(newcomer.formation.readinessReasonAt('n1:9001')).toBe('its cluster has not formed yet');
    expect(newcomer.formation.readinessReasonAt('n5:9001')).toBe('it waits to join a cluster itself');
    const formed = new Fixture('n1', { join: ['n1:9001'] });
    newcomer.formation.receive(formed.hello());
    expect(newcomer.formation.readinessReasonAt('n1:9001')).toBeUndefined();
  });

  test('fails where lists differ, naming both', () => {
    const fixture = new Fixture('n1');
    expect(fixture.formation.receive(new Fixture('n2', { join: JOIN.slice(0, 2) }).hello())).toBe(false);
    expect(fixture.outcome).toBe('WRONG_CLUSTER');
    expect(fixture.failures[0]!.message).toMatch(
      /n1:9001, n2:9001, this node one of n1:9001, n2:9001, n3:9001/,
    );
  });

  test('lets a node that has lost its disk return while a node of its list is still joining', () => {
    const wiped = new Fixture('n1', { self: nodeOf('n1', { incarnation: 'new' }) });
    expect(wiped.formation.receive(new Fixture('n3', { join: JOIN.slice(0, 2) }).hello())).toBe(false);
    expect(wiped.formation.missing).toEqual(['n2:9001', 'n3:9001']);
    expect(wiped.formation.readinessReasonAt('n3:9001')).toContain('not in its cluster.join');
    const [first, member] = ['n1', 'n2'].map((id) => new Fixture(id, { join: JOIN.slice(0, 2) }));
    member!.formation.receive(first!.hello());
    wiped.formation.receive(member!.hello());
    expect([wiped.outcome, wiped.formation.lostDisk]).toEqual(['waiting', true]);
  });

  test('fails where one node would keep the keys of a bucket together and another would spread them', () => {
    const spread = { replication: 'raft', engine: 'memory', ttlMs: 0 } as const;
    const together = { ...spread, keys: 'together' } as const;
    const usual = [
      { name: 'default', ...together },
      { name: 'db1', ...together },
      { name: 'shop', ...spread },
    ];
    // Nodes of earlier releases name no keys, and must still agree on the usual ones.
    expect(new Fixture('n1', { buckets: usual }).formation.settings).not.toContain('keys');
    for (const [index, { name }] of usual.entries()) {
      const buckets = usual.with(index, { name, ...(name === 'shop' ? together : spread) });
      const fixture = new Fixture('n1', { buckets: usual });
      fixture.formation.receive(new Fixture('n2', { buckets }).hello());
      expect(fixture.outcome).toBe('WRONG_CLUSTER');
      expect(fixture.failures[0]!.message).toContain(`${name} (raft, memory, ttl 0 ms, keys `);
    }
  });

  test('fails where two nodes would make different maps, naming what differs', () => {
    for (const changes of [
      { replicas: 1 },
      { placement: 'ring' },
      { buckets: [] },
      { buckets: [{ name: 'default', replication: 'raft', engine: 'lmdb', ttlMs: 0 }] },
      { buckets: [{ name: 'default', replication: 'raft', engine: 'memory', ttlMs: 5 }] },
      { buckets: [{ name: 'default', replication: 'quorum', engine: 'memory', ttlMs: 0, quorum: { w: 1 } }] },
    ] as const) {
      const fixture = new Fixture('n1');
      expect(fixture.formation.receive(new Fixture('n2', changes).hello())).toBe(false);
      expect(fixture.outcome).toBe('WRONG_CLUSTER');
    }
  });

  test.each(PLACEMENT_NAMES)(
    'with %s placement gives every node slots, and all nodes the same map',
    (placement) => {
      const fixtures = IDS.map((id) => new Fixture(id, { placement }));
      for (const to of fixtures)
        for (const from of fixtures) if (from !== to) to.formation.receive(from.hello());
      expect(fixtures.map(({ outcome }) => outcome)).toEqual(['formed', 'formed', 'formed']);
      expect(new Set(fixtures.map(({ maps }) => encodeMap(maps[0]!).toString())).size).toBe(1);
      expect(new Set(fixtures[0]!.maps[0]!.slotOwners)).toEqual(new Set([1, 2, 3]));
    },
  );

  test('of which one node coordinates only puts no data there; without a storage node it fails', () => {
    const form = (storage: readonly string[]): Fixture => {
      const fixtures = IDS.map((id) => {
        const roles = storage.includes(id) ? (['storage'] as const) : (['coordinator'] as const);
        return new Fixture(id, { self: nodeOf(id, { roles }) });
      });
      for (const from of fixtures.slice(1)) fixtures[0]!.formation.receive(from.hello());
      return fixtures[0]!;
    };
    const { maps } = form(['n1', 'n2']);
    expect(maps[0]?.groups.map(({ members }) => members)).toEqual([
      ['n1', 'n2'],
      ['n1', 'n2'],
      ['n2', 'n1'],
    ]);
    expect(form([]).outcome).toBe('CONFIG_INVALID');
  });

  test('fails where two nodes have one id', () => {
    const twin = new Fixture('n1');
    twin.formation.receive(
      new Fixture('n1', { self: nodeOf('n1', { grpc: 'n2:9001', incarnation: 'other' }) }).hello(),
    );
    expect(twin.outcome).toBe('WRONG_CLUSTER');
    const third = new Fixture('n3');
    third.formation.receive(new Fixture('n1').hello());
    third.formation.receive(new Fixture('n1', { self: nodeOf('n1', { grpc: 'n2:9001' }) }).hello());
    expect(third.outcome).toBe('WRONG_CLUSTER');
  });

  test('has nothing to do with other clusters and with nodes that are not in its list', () => {
    const fixture = new Fixture('n1');
    expect(fixture.formation.receive(new Fixture('n2').hello({ clusterName: 'other' }))).toBe(false);
    expect(fixture.formation.receive(new Fixture('n9', { join: [...JOIN, 'n9:9001'] }).hello())).toBe(false);
    expect(fixture.outcome).toBe('waiting');
  });
});

describe('a cluster that has formed already', () => {
  function formed(): Fixture {
    const fixture = new Fixture('n2');
    for (const id of ['n1', 'n3']) fixture.formation.receive(new Fixture(id).hello());
    return fixture;
  }

  test('is joined by a node that it knows, with whatever map it has by now', () => {
    const newer = { ...formed().maps[0]!, epoch: 12 };
    const fixture = new Fixture('n1');
    fixture.formation.receive(formed().hello({ map: encodeMap(newer).toString('utf8') }));
    expect(fixture.maps.map(({ epoch }) => epoch)).toEqual([12]);
  });

  test('is joined by a node that has lost its disk once a map has its new incarnation', () => {
    const self = nodeOf('n1', { incarnation: 'fresh' });
    const fixture = new Fixture('n1', { self });
    fixture.formation.receive(formed().hello());
    expect(fixture.outcome).toBe('waiting');
    expect(fixture.formation.lostDisk).toBe(true);
    expect(fixture.maps).toEqual([]);
    const map = formed().maps[0]!;
    const nodes = map.nodes.map((node) => (node.id === 'n1' ? { ...self, forgot: true } : node));
    const renewed = encodeMap({ ...map, epoch: 2, nodes }).toString('utf8');
    fixture.formation.receive(formed().hello({ map: renewed }));
    expect(fixture.formation.lostDisk).toBe(false);
    expect(fixture.maps.map(({ epoch }) => epoch)).toEqual([2]);
  });

  test('keeps a node that waits for it out of a cluster that others have formed from its earlier hello', () => {
    const [waiting, second, third] = IDS.map(
      (id) => new Fixture(id, { self: nodeOf(id, { incarnation: `fresh-${id}` }) }),
    );
    const earlier = waiting!.hello();
    waiting!.formation.receive(formed().hello());
    for (const hello of [earlier, third!.hello()]) second!.formation.receive(hello);
    expect(second!.outcome).toBe('formed');
    expect(waiting!.formation.receive(second!.hello())).toBe(false);
    expect([waiting!.outcome, waiting!.formation.lostDisk]).toEqual(['waiting', true]);
  });

  test('admits a node that waited for it, after a recovery that has left that node out', () => {
    const self = nodeOf('n1', { incarnation: 'fresh' });
    const waiting = new Fixture('n1', { self });
    waiting.formation.receive(formed().hello());
    const survivor = new Fixture('n2', { join: [] });
    waiting.formation.receive(survivor.hello());
    expect([waiting.outcome, waiting.hello().join]).toEqual(['waiting', JOIN.slice(1)]);
    const map = survivor.maps[0]!;
    const admitted = encodeMap({ ...map, epoch: 2, nodes: [{ ...self, joined: true }, ...map.nodes] });
    waiting.formation.receive(survivor.hello({ map: admitted.toString('utf8') }));
    expect(waiting.outcome).toBe('formed');
  });

  test('is not joined by a node that it does not have', () => {
    const fixture = new Fixture('n4', { join: [...JOIN, 'n4:9001'] });
    fixture.formation.receive(formed().hello());
    expect(fixture.outcome).toBe('WRONG_CLUSTER');
  });

  test('is not joined through a malformed map, and a newer format gives LOG_TOO_NEW', () => {
    const fixture = new Fixture('n1');
    expect(fixture.formation.receive(formed().hello({ map: '{"format":1' }))).toBe(false);
    expect(fixture.outcome).toBe('waiting');
    expect(fixture.formation.receive(formed().hello({ map: '{"format":2}' }))).toBe(false);
    expect(fixture.outcome).toBe('LOG_TOO_NEW');
  });
});
