/** A node starts with an empty directory, while its own directory has the only current and intact copy of a slot or record. */
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { patchHidden } from '../../../sim/patch.js';
import { LIMITS } from '../../../src/base/limits.js';
import { computeKeyHash, computeSlot } from '../../../src/base/slots.js';
import { MESSAGE } from '../../../src/peers/frame.js';
import { DataReplica } from '../../../src/replication/log/replica/data-replica.js';
import { NodeWorld, SPREAD_BUCKET, type StartOptions } from '../../support/nodes/nodes.js';

const OPTIONS: StartOptions = {
  buckets: [SPREAD_BUCKET],
  electionTimeoutMs: 1000,
  heartbeatIntervalMs: 100,
  checkpointIntervalMs: 100,
};
const KEY = Buffer.from('{a}1');
const SLOT = computeSlot(KEY);
/** These keys precede the damaged one, so a transfer of the slot breaks off after some parts. */
const EARLIER_KEYS = Array.from({ length: 1000 }, (_, number) => Buffer.from(`{a}earlier${number}`))
  .filter((key) => computeKeyHash(key) < computeKeyHash(KEY))
  .slice(0, 6);

beforeEach(() => changeLimits({ retainedLogEntries: 0 }));

/** Without its key a record can be repaired only together with its slot. */
function damageRecord({ machine }: DataReplica, { keepsKey = false } = {}): void {
  const keyHash = computeKeyHash(KEY);
  for (const [, engine] of machine.slotRepairs.buckets.enginesByBucket()) {
    const version = engine.get(keyHash, KEY)?.version;
    if (version === undefined) continue;
    engine.remove(keyHash, KEY);
    if (keepsKey) engine.damage.add(keyHash, KEY, version);
    else engine.damage.addRange(keyHash, keyHash + 1);
  }
}

async function startCluster(parts: 'one part' | 'several parts' = 'one part') {
  const replicas = new Map<string, DataReplica>();
  onTestFinished(
    patchHidden(DataReplica.prototype, 'tick', (replica, args, next) => {
      if (replica instanceof DataReplica && replica.machine.slotTable.isHeld(SLOT))
        replicas.set(replica.host.self, replica);
      return next(args);
    }),
  );
  const world = new NodeWorld('damage and an empty directory', 3);
  const nodes = await world.startAll(OPTIONS);
  if (parts === 'several parts') {
    expect(EARLIER_KEYS).toHaveLength(6);
    for (const key of EARLIER_KEYS)
      await world.run(nodes[0]!, ['SET', key, Buffer.alloc(LIMITS.maxFrameBytes / 4)]);
  }
  // No log can restore the result of `APPEND`.
  for (const command of ['SET', 'APPEND']) await world.run(nodes[0]!, [command, KEY, 'v']);
  const passCheckpoints = async (): Promise<void> => {
    for (let count = 0; count < 3; count++) {
      await world.run(leader, ['SET', '{a}2', 'other']);
      await world.pass(500);
    }
  };
  await world.pass(500);
  const leader = nodes.find(({ id }) => replicas.get(id)?.leading === true)!;
  await passCheckpoints();
  const [follower, third] = [0, 1, 2].filter((number) => nodes[number] !== leader) as [number, number];
  const getReplica = (number: number): DataReplica => replicas.get(nodes[number]!.id)!;
  return { world, leader, leading: replicas.get(leader.id)!, follower, third, getReplica, passCheckpoints };
}

type Cluster = Awaited<ReturnType<typeof startCluster>>;

/** Each of these stops the third node, and leaves the others without a current copy of the record. */
const FAULTS = {
  'the slot is damaged on both': async ({ world, leading, follower, third, getReplica }: Cluster) => {
    world.ended(third);
    for (const replica of [leading, getReplica(follower)]) damageRecord(replica);
  },
  'the record is damaged on both': async ({ world, leading, follower, third, getReplica }: Cluster) => {
    world.ended(third);
    for (const replica of [leading, getReplica(follower)]) damageRecord(replica, { keepsKey: true });
  },
  'one needs a snapshot': async ({ world, leader, leading, follower, third, passCheckpoints }: Cluster) => {
    world.ended(follower);
    // The leader would otherwise keep its log for the absent member.
    leading.keptLog.compactableIndex = () => Number.POSITIVE_INFINITY;
    for (let count = 0; count < 30; count++) await world.run(leader, ['SET', '{a}2', 'other']);
    await passCheckpoints();
    world.ended(third);
    damageRecord(leading);
    await world.start(follower, OPTIONS);
  },
};

/** Returns the node's own directory. */
async function startEmpty({ world, third }: Cluster) {
  const directory = world.image(third);
  await world.pass(4000);
  world.machines[third]!.disk.wipe();
  world.contents[third]!.wipe();
  const node = await world.start(third, OPTIONS);
  await world.pass(8000);
  expect(node.status.state().reason).toContain('--accept-loss');
  return directory;
}

async function admit({ world, leader, third }: Cluster): Promise<void> {
  await world.settled(leader.admin.nodes.admit(world.nodes.get(third)!.id, true));
}

async function readAfterRepair({ world, leader }: Cluster): Promise<unknown> {
  await world.until('all are ready', () => [...world.nodes.values()].every(({ status }) => status.ready()));
  expect(await world.run(leader, ['GET', '{a}2'])).toBe('other');
  expect([...world.failures]).toEqual([]);
  return await world.run(leader, ['GET', KEY]);
}

const CASES = Object.entries(FAULTS).flatMap(([name, strike]) =>
  (['one part', 'several parts'] as const).map((parts) => [name, parts, strike] as const),
);

describe.each(CASES)('of the other members, %s, and the slot has %s', (_, parts, strike) => {
  test('the node waits, and its own directory repairs them', async () => {
    const cluster = await startCluster(parts);
    const { world, third } = cluster;
    await strike(cluster);
    const directory = await startEmpty(cluster);
    world.ended(third);
    world.putBack(third, directory, false);
    await world.start(third, OPTIONS);
    expect(await readAfterRepair(cluster)).toBe('vv');
  });

  test('after the admission the slot serves, and the record counts as lost', async () => {
    const cluster = await startCluster(parts);
    await strike(cluster);
    await startEmpty(cluster);
    await admit(cluster);
    expect(JSON.stringify(await readAfterRepair(cluster))).toContain('is damaged on every replica');
    expect(cluster.world.nodes.get(cluster.third)!.status.listSetAsideFiles()).toEqual([]);
  });
});

test.each(['one part', 'several parts'] as const)(
  'a member that needs a snapshot of a slot of %s, which is damaged on all others, sets its copy aside and serves',
  async (parts) => {
    const cluster = await startCluster(parts);
    const { world, leader, leading, follower, third, getReplica, passCheckpoints } = cluster;
    world.ended(third);
    for (const replica of [leading, getReplica(follower)])
      replica.keptLog.compactableIndex = () => Number.POSITIVE_INFINITY;
    for (let count = 0; count < 30; count++) await world.run(leader, ['APPEND', KEY, 'v']);
    await passCheckpoints();
    for (const replica of [leading, getReplica(follower)]) damageRecord(replica, { keepsKey: true });
    const { status } = await world.start(third, OPTIONS);
    await world.until('it has set its copy aside', () => status.listSetAsideFiles().length > 0, 5000);
    expect(JSON.stringify(await readAfterRepair(cluster))).toContain('is damaged on every replica');
  },
);

test('after the admission the leader asks a member again that has been repaired during the salvage', async () => {
  const cluster = await startCluster();
  const { world, leader, leading, follower, third, getReplica } = cluster;
  const lagging = getReplica(third);
  leading.keptLog.compactableIndex = () => 0;
  const pause = vi.spyOn(lagging, 'receive').mockImplementation(() => {});
  await world.run(leader, ['SET', '{a}2', 'other']);
  await world.pass(150);
  // The third member refuses the leader's first request, because it is behind, and the later ones are lost.
  const receive = lagging.slots.receive.bind(lagging.slots);
  let requests = 0;
  lagging.slots.receive = (from, kind, body) => {
    if (kind !== MESSAGE.slotRequest || from !== leader.id || requests++ === 0) receive(from, kind, body);
  };
  for (const replica of [leading, getReplica(follower)]) damageRecord(replica);
  await world.pass(400);
  pause.mockRestore();
  await world.until('the follower is repaired', () => getReplica(follower).slots.isComplete);
  await world.pass(3000);
  world.ended(third);
  await startEmpty(cluster);
  await admit(cluster);
  expect(await readAfterRepair(cluster)).toBe('vv');
});

test('the rest of the slot serves while the only member without the damage is behind', async () => {
  const { world, leader, leading, follower, third, getReplica, passCheckpoints } = await startCluster();
  leading.keptLog.compactableIndex = () => 0;
  const pause = vi.spyOn(getReplica(third), 'receive').mockImplementation(() => {});
  await world.run(leader, ['APPEND', KEY, 'v']);
  await passCheckpoints();
  for (const replica of [leading, getReplica(follower)]) damageRecord(replica, { keepsKey: true });
  await world.pass(4000);
  expect(await world.run(leader, ['GET', '{a}2'])).toBe('other');
  pause.mockRestore();
  await world.until('the record is repaired', () => !leading.slots.recordRepair.isBusy);
  expect(await world.run(leader, ['GET', KEY])).toBe('vvv');
});
