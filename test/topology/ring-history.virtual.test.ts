import { expect, test } from 'vitest';
import { SeededRandom } from '../../sim/env/random.js';
import { newUser, type UserDescription } from '../../src/access/user.js';
import { hash32 } from '../../src/base/slots.js';
import { firstMap } from '../../src/cluster/formation.js';
import {
  type BucketSpecification,
  bucketsByNumber,
  type ClusterMap,
  getOrdinals,
  type MapHistory,
  type NodeDescription,
} from '../../src/cluster/map.js';
import type { MapChange } from '../../src/cluster/map-change.js';
import { decodeMap, encodeMap } from '../../src/cluster/map-codec.js';
import { awaitedNodes } from '../../src/cluster/replica-changes.js';
import {
  applyToMap,
  computeHistoryDigest,
  encodeChanges,
  firstRingMap,
  knownChanges,
  mergeEncodedChanges,
  mergeMaps,
  withChange as withDecided,
  withIdentities,
} from '../../src/topology/chord/ring-history.js';

function nodeNamed(id: string): NodeDescription {
  const addresses = { resp: `${id}:1`, http: `${id}:2`, grpc: `${id}:3` };
  return {
    id,
    ...addresses,
    roles: ['storage', 'coordinator'],
    zone: '',
    weight: 1,
    incarnation: `of ${id}`,
  };
}

const bucketNamed = (name: string): BucketSpecification => ({
  name,
  replication: 'quorum',
  engine: 'memory',
  ttlMs: 0,
});

const FIRST = firstRingMap(
  firstMap({
    clusterName: 'ring',
    nodes: ['n1', 'n2', 'n3'].map(nodeNamed),
    replicas: 3,
    placement: 'ring',
    buckets: [bucketNamed('default')],
  }),
);

function anyChange(random: SeededRandom): MapChange {
  const name = `b${random.integer(5)}`;
  const id = `m${random.integer(4)}`;
  return random.pick<MapChange>([
    { change: 'create-bucket', bucket: bucketNamed(name) },
    { change: 'drop-bucket', name },
    { change: 'flush-bucket', name: 'default', version: random.integer(2 ** 40) },
    { change: 'update-bucket', name, changes: { ttlMs: random.integer(2 ** 20) } },
    { change: 'add-node', node: nodeNamed(id) },
    { change: 'remove-node', id },
    { change: 'configure-node', node: { ...nodeNamed(id), weight: 1 + random.integer(2) } },
  ]);
}

/** Requests a change at the ring's first node, unless another one is named. */
function withChange(
  map: ClusterMap,
  id: string,
  change: MapChange,
  isSettled: boolean,
  by = 'n1',
): ReturnType<typeof withDecided> {
  return withDecided(map, { id, change, by }, isSettled);
}

const sent = (map: ClusterMap): ClusterMap => decodeMap(encodeMap(map));

/** Syncs a map as nodes do: only the changes, or the whole map if other changes preceded them. */
function told(map: ClusterMap, other: ClusterMap): ClusterMap {
  const changes = encodeChanges(other, knownChanges(map));
  return changes === undefined ? mergeMaps(map, sent(other)) : mergeEncodedChanges(map, changes);
}

const changesIn = ({ history }: ClusterMap): number =>
  (history as MapHistory & { readonly changes: readonly unknown[] }).changes.length;

test('nodes that have heard of each other have the same map, in whatever order they did', () => {
  const random = new SeededRandom('1');
  const maps = [FIRST, FIRST, FIRST];
  const names = new Map<number, string>();
  for (let step = 0; step < 270; step++) {
    const [one, other] = [random.integer(3), random.integer(3)];
    const before = maps[one]!;
    maps[one] = random.chance(0.8)
      ? withChange(before, random.hex(12), anyChange(random), false, `n${one + 1}`).map
      : random.pick([told, mergeMaps])(before, sent(maps[other]!));
    const isSame = computeHistoryDigest(maps[one]) === computeHistoryDigest(before);
    if (!isSame) expect(maps[one].epoch).toBeGreaterThan(before.epoch);
    // A bucket number always refers to the same name, on all nodes.
    for (const [number, { name }] of bucketsByNumber(maps[one])) {
      if (!names.has(number)) names.set(number, name);
      if (names.get(number) !== name) expect.fail(`${number} is ${names.get(number)} and ${name}`);
    }
  }
  const all = mergeMaps(mergeMaps(maps[0]!, sent(maps[1]!)), sent(maps[2]!));
  const [left, right] = [told(maps[1]!, all), mergeMaps(mergeMaps(maps[2]!, sent(maps[0]!)), sent(maps[1]!))];
  const contents = [all, left, right].map(({ history: _, ...map }) => encodeMap(map).toString('utf8'));
  expect(new Set(contents).size).toBe(1);

  // Changes known to all are folded, and exchanging changes with nodes that have not folded them still works.
  const folded = withChange(
    all,
    'fold',
    { change: 'create-bucket', bucket: bucketNamed('folded') },
    true,
  ).map;
  expect(changesIn(all)).toBeGreaterThanOrEqual(64);
  expect(changesIn(folded)).toBe(1);
  const other = withChange(
    right,
    'other',
    { change: 'create-bucket', bucket: bucketNamed('other') },
    false,
  ).map;
  expect(encodeChanges(folded, knownChanges(other))).toBeUndefined();
  const both = [told(folded, other), told(other, folded)];
  for (const { buckets } of both)
    expect(buckets.map(({ name }) => name)).toEqual(expect.arrayContaining(['folded', 'other']));
  expect(new Set(both.map(computeHistoryDigest)).size).toBe(1);
});

test('a change that two nodes have made for one request counts once', () => {
  const change: MapChange = { change: 'drop-bucket', name: 'b' };
  const created = withChange(
    FIRST,
    'first',
    { change: 'create-bucket', bucket: bucketNamed('b') },
    false,
  ).map;
  const dropped = withChange(created, 'drop', change, false).map;
  const again = withChange(
    dropped,
    'second',
    { change: 'create-bucket', bucket: bucketNamed('b') },
    false,
  ).map;
  const late = withChange(
    withChange(created, 'flush', { change: 'flush-bucket', name: 'b', version: 9 }, false).map,
    'drop',
    change,
    false,
  ).map;
  expect(mergeMaps(again, late).buckets.map(({ name }) => name)).toContain('b');
});

test('reports of filled replicas no longer count after a merge with a concurrent join', () => {
  const isChanging = ({ replicas }: ClusterMap): boolean => (replicas?.begun ?? 0) > 0;
  const joined = (id: string): ClusterMap =>
    withChange(FIRST, `join ${id}`, { change: 'add-node', node: nodeNamed(id) }, false).map;
  let left = joined('m1');
  expect(isChanging(left)).toBe(true);
  for (const id of awaitedNodes(left)) {
    const { since } = left.replicas!;
    left = withChange(left, `filled ${id}`, { change: 'replicas-filled', id, since }, false).map;
  }
  expect(isChanging(left)).toBe(false);
  for (const other of ['m0', 'm2']) {
    const both = mergeMaps(left, sent(joined(other)));
    expect(isChanging(both)).toBe(true);
    expect(awaitedNodes(both)).toContain('m1');
  }
});

/** Returns a map as versions up to 0.2.0 stored it, with the changes as they were requested. */
function storedBefore(changes: readonly MapChange[], part: string): ClusterMap {
  let map = FIRST;
  const made: unknown[] = [];
  changes.forEach((change, position) => {
    const { history: _, ...next } = applyToMap(map, change).map;
    map = { ...next, history: FIRST.history! };
    made.push({ id: `${part}${position}`, time: position + 1, change });
  });
  return sent({ ...map, history: { ...FIRST.history!, changes: made } as MapHistory });
}

const create = (name: string): MapChange => ({ change: 'create-bucket', bucket: bucketNamed(name) });
const numbersIn = ({ buckets }: ClusterMap): unknown =>
  Object.fromEntries(buckets.map(({ id, name }) => [name, id]));

test('buckets of a ring that an earlier version has stopped keep their numbers, whatever comes before them', () => {
  const changes: MapChange[] = [
    create('gone'),
    create('orders'),
    create('orders'),
    { change: 'drop-bucket', name: 'gone' },
    create('carts'),
    { change: 'add-node', node: nodeNamed('m1') },
  ];
  const stored = storedBefore(changes, 'a');
  const opened = withIdentities(stored);
  const numbers = { default: 0, orders: 4, carts: 5 };
  expect([stored, opened].map(numbersIn)).toEqual([numbers, numbers]);
  expect(computeHistoryDigest(opened)).toBe(computeHistoryDigest(stored));
  expect(withIdentities(opened)).toBe(opened);
  // A change from a node that was down at the time.
  const late = withChange(FIRST, '0', create('late'), false, 'n2').map;
  const both = [mergeMaps(opened, sent(late)), mergeMaps(late, sent(opened))];
  for (const map of both) expect(numbersIn(map)).toMatchObject(numbers);
  expect(withChange(both[0]!, 'next', create('next'), false).response).toMatchObject({ bucket: { id: 6 } });
});

test('two buckets to which an earlier version gave one number in two parts get others', () => {
  const [left, right] = [
    ['orders', 'both'],
    ['carts', 'both'],
  ].map((names, part) => withIdentities(storedBefore(names.map(create), String(part))));
  const maps = [mergeMaps(left!, sent(right!)), mergeMaps(right!, sent(left!))];
  const [numbers, others] = maps.map(numbersIn);
  expect(numbers).toEqual(others);
  expect(numbers).toEqual({ default: 0, orders: expect.any(Number), both: 4, carts: expect.any(Number) });
  expect(bucketsByNumber(maps[0]!).size).toBe(4);
  expect(bucketsByNumber(maps[0]!).has(3)).toBe(false);
});

test('nodes that two parts take in have ordinals of their own, which no later change alters', () => {
  const joined = (map: ClusterMap, id: string, request: string, by: string): ClusterMap =>
    withChange(map, request, { change: 'add-node', node: nodeNamed(id) }, false, by).map;
  const ordinalIn = (map: ClusterMap, id: string): number => getOrdinals(map).get(id)!;
  const left = joined(FIRST, 'm1', 'first', 'n1');
  const wish = (request: string): number => hash32(Buffer.from(request)) % 127;
  const requests = Array.from({ length: 2000 }, (_, number) => `request ${number}`);
  const same = requests.find((request) => wish(request) === wish('first'))!;
  const right = joined(FIRST, 'm2', same, 'n3');
  expect(ordinalIn(right, 'm2')).toBe(ordinalIn(left, 'm1'));
  const both = mergeMaps(left, sent(right));
  expect(new Set(getOrdinals(both).values()).size).toBe(5);
  const other = mergeMaps(left, sent(joined(FIRST, 'm2', 'second', 'n3')));
  expect(['n1', 'n2', 'n3', 'm1'].map((id) => ordinalIn(other, id))).toEqual([
    0,
    1,
    2,
    ordinalIn(left, 'm1'),
  ]);
});

test('concurrent changes of a user are merged, and a later change overrides them', () => {
  const setUser = (
    map: ClusterMap,
    id: string,
    by: string,
    changes: Partial<UserDescription>,
  ): ClusterMap => {
    const user = map.users?.find(({ name }) => name === 'ada') ?? newUser('ada');
    const made = withChange(map, id, { change: 'change-users', user: { ...user, ...changes } }, false, by);
    expect(made.response).toMatchObject({ ok: true });
    return made.map;
  };
  const ada = ({ users }: ClusterMap): unknown => users!.find(({ name }) => name === 'ada');
  const before = setUser(FIRST, 'made', 'n1', { enabled: true, keys: ['~*'] });
  const left = setUser(before, 'left', 'n1', { keys: ['~app:*'] });
  // The user is disabled and enabled again in the right part, which does not conflict with the left part.
  const right = setUser(setUser(before, 'off', 'n3', { enabled: false }), 'on', 'n3', { enabled: true });
  const both = [mergeMaps(left, sent(right)), mergeMaps(right, sent(left))];
  for (const map of both) expect(ada(map)).toMatchObject({ enabled: true, keys: ['~app:*'] });
  const off = mergeMaps(setUser(before, 'other', 'n1', { enabled: false }), sent(right));
  expect(ada(off)).toMatchObject({ enabled: false });
  expect(ada(setUser(off, 'again', 'n3', { enabled: true }))).toMatchObject({ enabled: true });
  const removed = withChange(
    before,
    'remove',
    { change: 'change-users', removed: ['ada', 'none'] },
    false,
  ).map;
  expect(ada(mergeMaps(removed, sent(right)))).toBeUndefined();
});
