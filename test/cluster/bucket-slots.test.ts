import { expect, test } from 'vitest';
import { applyCreateBucket, applyDropBucket } from '../../src/cluster/bucket-changes.js';
import { firstMap } from '../../src/cluster/formation.js';
import type { BucketSpecification, ClusterMap, NodeDescription } from '../../src/cluster/map.js';
import { decodeMap, encodeMap } from '../../src/cluster/map-codec.js';

const DEFAULT: BucketSpecification = { name: 'default', replication: 'raft', engine: 'lmdb', ttlMs: 0 };

function node(id: string): NodeDescription {
  const addresses = { resp: `${id}:1`, http: `${id}:2`, grpc: `${id}:3` };
  return { id, ...addresses, roles: ['storage', 'coordinator'], zone: '', weight: 1, incarnation: id };
}

function mapWith(buckets: readonly BucketSpecification[]): ClusterMap {
  const nodes = ['n1', 'n2', 'n3'].map(node);
  return firstMap({ clusterName: 'test', nodes, replicas: 3, placement: 'balanced', buckets });
}

function groupsOf({ buckets, slotOwners }: ClusterMap): (number | undefined)[] {
  return buckets.map(({ slot }) => (slot === undefined ? undefined : slotOwners[slot]));
}

test('buckets whose keys live together get distinct slots, spread evenly over the groups', () => {
  let map = mapWith([
    { ...DEFAULT, keys: 'together' },
    { ...DEFAULT, name: 'spread' },
  ]);
  for (let i = 0; i < 8; i++) {
    const { changed } = applyCreateBucket(map, { ...DEFAULT, name: `b${i}`, keys: 'together' });
    map = { ...map, ...changed };
  }
  const groups = groupsOf(map).filter((group) => group !== undefined);
  expect(groups.toSorted()).toEqual([1, 1, 1, 2, 2, 2, 3, 3, 3]);
  expect(new Set(map.buckets.map(({ slot }) => slot)).size).toBe(map.buckets.length);
  expect(map.buckets.find(({ name }) => name === 'spread')).not.toHaveProperty('slot');
  expect(decodeMap(encodeMap(map)).buckets).toEqual(map.buckets);
});

test('from level 2 on buckets go to the emptiest groups in rotation, and to any group if those are gone', () => {
  const createAll = (level: number, emptiestGroups: readonly number[]): (number | undefined)[] => {
    let map: ClusterMap = { ...mapWith([DEFAULT]), level };
    for (const name of ['a', 'b', 'c', 'd'])
      map = {
        ...map,
        ...applyCreateBucket(map, { ...DEFAULT, name, keys: 'together' }, emptiestGroups).changed,
      };
    return groupsOf(map).slice(1);
  };
  expect(createAll(2, [3, 2])).toEqual([2, 3, 2, 3]);
  expect(createAll(2, [9])).toEqual([1, 2, 3, 1]);
  expect(createAll(1, [3, 2])).toEqual([1, 2, 3, 1]);
});

test('a new bucket goes to the group of a dropped one, and migrating slots count for their target', () => {
  const three = ['default', 'b', 'c'].map((name) => ({ ...DEFAULT, name, keys: 'together' as const }));
  const map = mapWith(three);
  const [, dropped] = map.buckets;
  const without = { ...map, ...applyDropBucket(map, 'b').changed };
  const again = {
    ...without,
    ...applyCreateBucket(without, { ...DEFAULT, name: 'd', keys: 'together' }).changed,
  };
  expect(groupsOf(again).at(-1)).toBe(map.slotOwners[dropped!.slot!]);

  const { slot } = map.buckets[0]!;
  const moving = { ...map, moves: [{ first: slot!, last: slot!, from: 1, to: 2, movement: 2 }] };
  const next = {
    ...moving,
    ...applyCreateBucket(moving, { ...DEFAULT, name: 'd', keys: 'together' }).changed,
  };
  expect(groupsOf(next).at(-1)).toBe(1);
});
