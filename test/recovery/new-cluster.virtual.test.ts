/** `quoin recover` on simulated machines: the directory of one survivor becomes a new cluster. */

import { expect, onTestFinished, test } from 'vitest';
import { SimulatedDiskStore } from '../../sim/env/disk-store.js';
import { patchHidden } from '../../sim/patch.js';
import { LIMITS } from '../../src/base/limits.js';
import { computeSlot, SLOT_COUNT } from '../../src/base/slots.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import { EngineHost } from '../../src/engine/engine-host.js';
import type { Env } from '../../src/env/env.js';
import { RECOVERY_FILE } from '../../src/node/directory/new-cluster/marker.js';
import { ClusterRecovery } from '../../src/node/directory/new-cluster/recovery.js';
import type { RecoveryReport } from '../../src/node/directory/new-cluster/report.js';
import type { Node } from '../../src/node/node.js';
import { SpoolReplay } from '../../src/replication/log/transfer/spool-replay.js';
import {
  EVENTUAL_BUCKET,
  type MachineImage,
  NodeWorld,
  SPREAD_BUCKET,
  type StartOptions,
} from '../support/nodes/nodes.js';
import { BUCKETS as MANUAL_FAILOVER, shardsOn } from '../support/nodes/shards.js';
import { bytes } from '../support/nodes/test-machine.js';

const BUCKETS: readonly BucketSpecification[] = [
  SPREAD_BUCKET,
  { name: 'together', replication: 'raft', engine: 'lmdb', ttlMs: 0, keys: 'together' },
  { name: 'primary', replication: 'primary', engine: 'lmdb', ttlMs: 0 },
  { name: 'mencius', replication: 'mencius', engine: 'lmdb', ttlMs: 0 },
  EVENTUAL_BUCKET,
  { name: 'following', replication: 'quorum', engine: 'lmdb', ttlMs: 0 },
];
const NO_CHECKPOINTS = { checkpointIntervalMs: 3_600_000 };
/** In a cluster of three these keys belong to the groups 1, 2 and 3. */
const KEYS = ['b', 'c', 'a'];

/** Recovers the first machine, and cuts its power afterwards. */
async function recover(world: NodeWorld, prepare?: (env: Env) => void): Promise<RecoveryReport> {
  const { env } = world.machines[0]!.start();
  const contents = world.contents[0]!;
  prepare?.(env);
  try {
    const recovery = new ClusterRecovery({
      env,
      directory: '/data',
      readNote: (name) => contents.notes.get(name),
      openDiskStore: () => new SimulatedDiskStore(contents, { clock: env.clock }),
    });
    await world.settled(recovery.run());
    return recovery.report;
  } finally {
    world.crash(0);
  }
}

function crashAll(world: NodeWorld): void {
  for (const number of [...world.nodes.keys()]) world.crash(number);
}

async function startReady(world: NodeWorld, number: number, options: StartOptions = {}): Promise<Node> {
  const node = await world.start(number, options);
  await world.until('the node is ready', () => node.status.ready() || world.failures.has(number));
  expect(world.failures.get(number)).toBeUndefined();
  return node;
}

/** Sets each key to `value`. Where it can, it appends the last character, so that an entry that is applied twice shows. */
async function write(world: NodeWorld, node: Node, value: string, buckets = BUCKETS): Promise<void> {
  for (const { name: bucket, replication } of buckets)
    for (const key of KEYS) {
      const words = replication === 'quorum' ? ['SET', key, value] : ['APPEND', key, value.slice(-1)];
      expect(await world.run(node, words, { bucket })).toBe(replication === 'quorum' ? '+OK' : value.length);
    }
  await world.pass(50);
}

async function expectAll(world: NodeWorld, node: Node, value: string, buckets = BUCKETS): Promise<void> {
  for (const { name: bucket } of buckets)
    for (const key of KEYS)
      expect(await world.run(node, ['GET', key], { bucket }), `${bucket}/${key}`).toBe(value);
}

const listIncomplete = ({ buckets }: RecoveryReport) =>
  buckets.filter(({ incompleteSlots }) => incompleteSlots > 0);

/** Returns a stopped cluster whose keys have the value `1` in the checkpoints, and `12` in the logs. */
async function loseCluster(seed: string, buckets = BUCKETS): Promise<NodeWorld> {
  const world = new NodeWorld(seed, 3, { keys: 'spread' });
  const [, second] = await world.startAll({ buckets });
  await write(world, second!, '1', buckets);
  await world.pass(2000);
  world.commitLatencyMs = 60_000;
  await write(world, second!, '12', buckets);
  crashAll(world);
  world.commitLatencyMs = 1;
  return world;
}

test('keeps all kinds of bucket, ignores former members, and grows to three nodes again', async () => {
  const world = await loseCluster('all kinds');
  const report = await recover(world);
  expect(report).toMatchObject({ node: 'n1', formerMembers: ['n2', 'n3'], warnings: [] });
  expect(listIncomplete(report)).toEqual([]);
  // The former members form a majority of the old cluster, at the addresses in `join`.
  const former = await world.start(1);
  await startReady(world, 2);
  expect(await world.run(former, ['SET', 'a', 'old cluster'])).toBe('+OK');
  const first = await startReady(world, 0);
  await world.pass(3000);
  await expectAll(world, first, '12');
  await write(world, first, '123');
  expect(first.status.map()!.nodes).toHaveLength(1);
  await world.settled(first.admin.slots.pause(true));
  for (const number of [1, 2]) world.crash(number);
  for (const number of [1, 2]) {
    world.machines[number]!.disk.wipe();
    world.contents[number]!.wipe();
    await startReady(world, number);
  }
  await world.until('the replicas have changed', () => first.status.map()!.replicas?.begun === 0);
  await world.pass(5000);
  expect(first.data.bucketByName('following')?.quorum).toMatchObject({ n: 3, r: 2, w: 2 });
  world.crash(0);
  await world.pass(2000);
  await expectAll(world, world.nodes.get(2)!, '123');
  expect(world.failures).toEqual(new Map());
});

test('restarts although a former member remembers what the node promised in the old cluster', async () => {
  const world = new NodeWorld('former witness', 3, { keys: 'spread' });
  const join = world.machines.slice(0, 2).map(({ address }) => address);
  await world.start(1, { join });
  await startReady(world, 0, { join });
  // The old terms rise above those that the new cluster will reach.
  for (let count = 0; count < 5; count++) {
    world.crash(0);
    await startReady(world, 0, { join });
  }
  world.crash(0);
  await recover(world);
  await world.settled((await startReady(world, 0, { join })).admin.slots.pause(true));
  await startReady(world, 2, { join: join.slice(0, 1) });
  world.crash(0);
  world.separate([0], [2]);
  await world.start(0, { join });
  await world.pass(2000);
  expect(world.failures).toEqual(new Map());
});

test('assigns versions above those of lost writes, also with a clock that is behind', async () => {
  const buckets: BucketSpecification[] = [{ ...SPREAD_BUCKET, replication: 'mencius' }];
  const world = new NodeWorld('versions', 3, { keys: 'spread' });
  const writeVersion = async (node: Node): Promise<number> => {
    expect(await world.run(node, ['SET', 'a', 'x'])).toBe('+OK');
    return Number(((await world.run(node, ['quoin.get', 'a'])) as unknown[])[1]);
  };
  const [, second] = await world.startAll({ buckets });
  await writeVersion(second!);
  world.crash(0);
  await world.pass(10_000);
  const lost = await writeVersion(second!);
  crashAll(world);
  world.machines[0]!.clock.skewMs = -86_400_000;
  await recover(world);
  const first = await startReady(world, 0);
  expect(await writeVersion(first)).toBeGreaterThan(lost);
  // Mencius also decides the map of this cluster.
  expect(await world.settled(first.admin.buckets.create({ ...SPREAD_BUCKET, name: 'new' }))).toMatchObject({
    id: 1,
  });
});

test('continues after a power failure at any step, and no node starts in between', async () => {
  const buckets = [SPREAD_BUCKET, EVENTUAL_BUCKET];
  const world = await loseCluster('interrupted', buckets);
  const image = world.image(0);
  let stepsLeft = Number.POSITIVE_INFINITY;
  const failInTime = (target: object, method: string) =>
    patchHidden(target, method, (_, args, next) => {
      if (--stepsLeft < 0) throw new Error('power failure');
      return next(args);
    });
  onTestFinished(failInTime(EngineHost.prototype, 'checkpoint'));
  let steps = 1;
  for (; ; steps++) {
    world.putBack(0, image);
    stepsLeft = steps;
    // A checkpoint follows each entry.
    const restore = patchHidden(EngineHost.prototype, 'ledgerBytes', () => LIMITS.maxLedgerBytes);
    const outcome = await recover(world, ({ disk }) => {
      for (const method of ['replace', 'remove', 'removeDirectory', 'syncDirectory'])
        failInTime(disk, method);
    }).catch((error: unknown) => error);
    restore();
    stepsLeft = Number.POSITIVE_INFINITY;
    if (!(outcome instanceof Error)) break;
    expect(outcome.message).toBe('power failure');
    await expect(world.start(0)).rejects.toThrow('the recovery of /data was interrupted');
    world.crash(0);
    expect((await recover(world)).formerMembers).toEqual(['n2', 'n3']);
    await expectAll(world, await startReady(world, 0), '12', buckets);
    world.crash(0);
  }
  expect(steps).toBeGreaterThan(10);
});

test('keeps a slot at each stage of its migration', async () => {
  const world = new NodeWorld('migration', 3, { keys: 'spread' });
  const [first] = (await world.startAll(NO_CHECKPOINTS)) as [Node];
  const slot = computeSlot(bytes('a'));
  const images: MachineImage[] = [];
  // The target has the lower number, so its log would be replayed first.
  await world.settled(first.admin.slots.plan([{ first: slot, last: slot, group: 1 }]));
  const counts: number[] = [];
  let count = 0;
  let lastSyncs = 0;
  const { counters } = world.machines[0]!.disk;
  const takeImage = (): void => {
    if (counters.syncs === lastSyncs) return;
    lastSyncs = counters.syncs;
    images.push(world.image(0));
    counts.push(count);
  };
  for (let afterMove = 0; afterMove < 2;) {
    count = Number(await world.run(first, ['INCR', 'a']));
    await world.pass(10);
    const untilMs = world.scheduler.nowMs + 400;
    await world.until('time passes', () => {
      takeImage();
      return world.scheduler.nowMs >= untilMs;
    });
    if (first.status.map()!.slotOwners[slot] === 1) afterMove++;
  }
  crashAll(world);
  // If no checkpoint has ended meanwhile, the freeze and the import are both in the logs.
  images.push({ disk: world.image(0).disk, contents: images[0]!.contents });
  counts.push(count);
  expect(images.length).toBeGreaterThan(4);
  for (const [position, image] of images.entries()) {
    world.putBack(0, image);
    expect(listIncomplete(await recover(world))).toEqual([]);
    expect(await world.run(await startReady(world, 0), ['INCR', 'a'])).toBe(counts[position]! + 1);
    world.crash(0);
  }
});

test('installs a snapshot that the node had only spooled, and reports one that is lost', async () => {
  const world = new NodeWorld('snapshot', 3, { keys: 'spread' });
  const buckets: BucketSpecification[] = [
    SPREAD_BUCKET,
    { ...SPREAD_BUCKET, name: 'primary', replication: 'primary' },
  ];
  const [, second] = await world.startAll({ buckets: [...buckets, EVENTUAL_BUCKET] });
  await write(world, second!, '1', buckets);
  world.crash(0);
  // Nodes with little space retain no entries for a member that is away.
  for (const { disk } of world.machines.slice(1)) disk.freeBytes = 2 ** 29;
  await write(world, second!, '12', buckets);
  await world.pass(4000);
  const stalled = new Set<object>();
  onTestFinished(
    patchHidden(SpoolReplay.prototype, 'advance', (replay) => {
      stalled.add(replay);
      return 'slots';
    }),
  );
  await world.start(0);
  await world.until('all logs have decided for a snapshot', () => stalled.size === 6);
  await world.pass(2000);
  crashAll(world);
  const image = world.image(0);
  expect(
    listIncomplete(await recover(world, ({ disk }) => disk.removeDirectory('/data/spool'))),
  ).toHaveLength(2);
  world.putBack(0, image);
  expect(listIncomplete(await recover(world))).toEqual([]);
  await expectAll(world, await startReady(world, 0), '12', buckets);
});

test('reports the slots that only other nodes had, and serves them empty', async () => {
  const world = new NodeWorld('five nodes', 5, { keys: 'spread' });
  const buckets = [SPREAD_BUCKET, EVENTUAL_BUCKET];
  const [old] = (await world.startAll({ buckets })) as [Node];
  await write(world, old, '1', buckets);
  const { groups, slotOwners } = old.status.map()!;
  const isHeld = (group: number): boolean => groups[group]!.members.includes('n1');
  crashAll(world);
  const incomplete = {
    slots: SLOT_COUNT,
    incompleteSlots: slotOwners.filter((group) => !isHeld(group)).length,
  };
  expect((await recover(world)).buckets).toMatchObject([incomplete, incomplete]);
  const first = await startReady(world, 0);
  const expected = KEYS.map((key) => (isHeld(slotOwners[computeSlot(bytes(key))]!) ? 2 : 1));
  expect(new Set(expected).size).toBe(2);
  for (const [position, key] of KEYS.entries())
    expect(await world.run(first, ['INCR', key])).toBe(expected[position]);
});

test('keeps a damaged log up to the damage, and says so', async () => {
  const world = new NodeWorld('damaged log', 3, { keys: 'spread' });
  const [old] = (await world.startAll(NO_CHECKPOINTS)) as [Node];
  for (const part of ['kept', 'damaged', 'later']) await world.run(old, ['APPEND', 'b', part]);
  await world.pass(50);
  crashAll(world);
  const { warnings } = await recover(world, ({ disk }) => {
    const path = `/data/log/${disk.list('/data/log')[0]}`;
    const segment = Buffer.from(disk.read(path));
    segment.write('D', segment.indexOf('damaged'));
    disk.replace(path, segment);
  });
  expect(warnings).toEqual([expect.stringContaining('The log is damaged')]);
  expect(await world.run(await startReady(world, 0), ['GET', 'b'])).toBe('kept');
});

test('stops at a damaged Mencius entry that a start has emptied, and says so', async () => {
  const world = new NodeWorld('emptied entry', 3);
  const buckets: BucketSpecification[] = [{ ...SPREAD_BUCKET, replication: 'mencius' }];
  const options = { ...NO_CHECKPOINTS, buckets };
  const [old] = (await world.startAll(options)) as [Node];
  for (const part of ['kept', 'damaged', 'later']) await world.run(old, ['APPEND', 'b', part]);
  await world.pass(50);
  crashAll(world);
  const { disk } = world.machines[0]!.start().env;
  const path = `/data/log/${disk.list('/data/log')[0]}`;
  const segment = Buffer.from(disk.read(path));
  segment.write('D', segment.indexOf('damaged'));
  disk.replace(path, segment);
  world.ended(0);
  await world.settled(world.start(0, options));
  await world.pass(3000);
  world.ended(0);
  const { warnings } = await recover(world);
  expect(await world.run(await startReady(world, 0, options), ['GET', 'b'])).toBe('kept');
  expect(warnings).toEqual([expect.stringContaining('The log is damaged')]);
});

test('makes a managed cluster of a shard that elects its primary', async () => {
  const world = new NodeWorld('shard', 3, { keys: 'spread' });
  const buckets: BucketSpecification[] = [{ ...SPREAD_BUCKET, replication: 'primary' }];
  const options = { shards: shardsOn([1, 0, 2]), buckets };
  const [old] = (await world.startAll(options)) as [Node];
  await write(world, old, '1', buckets);
  crashAll(world);
  expect((await recover(world)).wasShard).toBe(true);
  await expect(world.settled(world.start(0, options))).rejects.toThrow('belongs to a managed cluster');
  world.crash(0);
  await expectAll(world, await startReady(world, 0, { id: old.id, join: [] }), '1', buckets);
});

test.each<[string, StartOptions]>([
  [
    'ring',
    { topology: 'chord', buckets: [{ ...EVENTUAL_BUCKET, name: 'default', quorum: { n: 1, r: 1, w: 1 } }] },
  ],
  ['manual shard', { shards: shardsOn([0], [1]), buckets: MANUAL_FAILOVER }],
])('reads the only copy in a directory that a %s has given up', async (kind, options) => {
  const world = new NodeWorld(kind, 2);
  const [{ id }, other] = (await world.startAll(options)) as [Node, Node];
  const keys = Array.from({ length: 20 }, (_, index) => `k${index}`);
  for (const key of keys) await world.run(other, ['SET', key, key]);
  world.ended(0);
  const directory = world.image(0);
  world.machines[0]!.disk.wipe();
  world.contents[0]!.wipe();
  const empty = await world.start(0, options);
  await world.pass(5000);
  if (kind !== 'ring') await world.settled(other.admin.nodes.admit(id, true));
  await world.until('the empty node is ready', () => empty.status.ready());
  const lost: string[] = [];
  for (const key of keys) if ((await world.run(other, ['GET', key])) !== key) lost.push(key);
  expect(lost).not.toEqual([]);

  world.ended(0);
  world.putBack(0, directory, false);
  await world.start(0, options);
  await world.until('the directory is refused', () => world.failures.delete(0));
  world.ended(0);
  expect(await recover(world)).toMatchObject({ wasRing: kind === 'ring', wasShard: kind !== 'ring' });
  await expect(world.settled(world.start(0, options))).rejects.toMatchObject({ code: 'WRONG_CLUSTER' });
  world.crash(0);
  const recovered = await startReady(world, 0, { id, join: [] });
  await world.pass(3000);
  for (const key of lost) expect(await world.run(recovered, ['GET', key])).toBe(key);
  expect(await world.run(recovered, ['SET', 'new', '1'])).toBe('+OK');
});

test('refuses a node that stores no data, and changes nothing', async () => {
  const world = new NodeWorld('stores no data', 3, { keys: 'spread' });
  for (const number of [1, 2]) await world.start(number);
  await startReady(world, 0, { roles: ['log'] });
  crashAll(world);
  const { disk } = world.image(0);
  await expect(recover(world)).rejects.toThrow('stores no data');
  expect(world.image(0).disk).toEqual(disk);
});

test('removes its marker only when the old spools and histories cannot return', async () => {
  const world = new NodeWorld('marker', 1);
  await world.startAll();
  crashAll(world);
  const steps: string[] = [];
  await recover(world, ({ disk }) => {
    for (const method of ['remove', 'removeDirectory', 'syncDirectory'])
      patchHidden(disk, method, (_, args, next) => {
        steps.push(`${method} ${String(args[0])}`);
        return next(args);
      });
  });
  expect(steps.slice(-5)).toEqual([
    'removeDirectory /data/history',
    'removeDirectory /data/spool',
    'syncDirectory /data',
    `remove /data/${RECOVERY_FILE}`,
    'syncDirectory /data',
  ]);
});
