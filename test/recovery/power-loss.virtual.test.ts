/**
 * Nodes that acknowledge writes before syncing them, and then lose power. A single node recovers by itself, and nothing is lost
 * while a majority keeps power. If all lose power, the last writes may be lost, and the replicas agree on the rest.
 */

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../sim/limits.js';
import { LIMITS } from '../../src/base/limits.js';
import { SLOT_COUNT } from '../../src/base/slots.js';
import type { Node } from '../../src/node/node.js';
import { DurableIndexTracker } from '../../src/replication/log/replica/durable-index-tracker.js';
import { SlotServer } from '../../src/replication/log/transfer/slot-server.js';
import { variants } from '../support/effort.js';
import { EVENTUAL_BUCKET, NodeWorld, SPREAD_BUCKET, type StartOptions } from '../support/nodes/nodes.js';

const OPTIONS: StartOptions = { buckets: [SPREAD_BUCKET, EVENTUAL_BUCKET], sync: 'never' };

async function worldOf(
  seed: string,
  options: StartOptions = OPTIONS,
): Promise<{ world: NodeWorld; nodes: Node[] }> {
  const world = new NodeWorld(seed, 3);
  const nodes = await world.startAll(options);
  return { world, nodes };
}

function cutOff(world: NodeWorld, number: number): void {
  for (const other of [0, 1, 2]) {
    if (other === number) continue;
    world.fabric.block(number, other);
    world.fabric.block(other, number);
  }
}

async function expectEqualReplicas(world: NodeWorld): Promise<void> {
  const differing = (): number | undefined => {
    const nodes = [...world.nodes.values()];
    for (let slot = 0; slot < SLOT_COUNT; slot++)
      if (new Set(nodes.map((node) => node.status.digestOfSlot(slot))).size > 1) return slot;
    return undefined;
  };
  for (let tries = 0; tries < 50 && differing() !== undefined; tries++) await world.pass(200);
  expect(differing()).toBeUndefined();
}

describe.each(variants(['interval', 'never'] as const))('with storage.sync: %s', (sync) => {
  const options = { ...OPTIONS, sync };

  test('a node that loses power recovers by itself, and no acknowledged write is lost', async () => {
    const { world, nodes } = await worldOf(`one ${sync}`, options);
    for (let value = 0; value < 20; value++)
      expect(await world.run(nodes[0]!, ['SET', `key-${value}`, String(value)])).toBe('+OK');
    for (const number of [0, 1, 2]) {
      world.crash(number, 'lose');
      const again = await world.start(number, options);
      await world.until('it is back', () => again.status.ready());
      expect(await world.run(again, ['SET', 'after', String(number)])).toBe('+OK');
    }
    expect(world.failures.size).toBe(0);
    for (let value = 0; value < 20; value++)
      expect(await world.run(world.nodes.get(1)!, ['GET', `key-${value}`])).toBe(String(value));
    await expectEqualReplicas(world);
  });

  test('a cluster that loses power as a whole serves again, and its replicas agree', async () => {
    const { world, nodes } = await worldOf(`all ${sync}`, options);
    for (let round = 0; round < 3; round++) {
      const node = world.nodes.get(0) ?? nodes[0]!;
      for (let value = 0; value < 20; value++) await world.run(node, ['SET', `key-${value}`, `${round}`]);
      for (const number of [0, 1, 2]) world.crash(number, 'tear');
      await world.startAll(options);
    }
    await expectEqualReplicas(world);
    expect(await world.run(world.nodes.get(2)!, ['SET', 'key', 'value'])).toBe('+OK');
    expect(world.failures.size).toBe(0);
  });

  test.each(['before', 'during'])(
    'a member that needs a snapshot completes the majority, with a write from %s the transfer that the third member loses',
    async (moment) => {
      onTestFinished(changeLimits({ retainedLogEntries: 0 }));
      const behind = { sync, checkpointIntervalMs: 300 };
      const { world, nodes } = await worldOf(`snapshot ${sync}`, behind);
      const write = async (value: string): Promise<void> =>
        expect(await world.run(nodes[0]!, ['SET', 'key', value])).toBe('+OK');
      world.crash(2, 'keep');
      for (let round = 0; round < 8; round++) {
        await write('compacted');
        await world.pass(5000);
      }
      // The leader sends its metadata, but no slots yet.
      const requests = vi.spyOn(SlotServer.prototype, 'handleRequest').mockImplementation(() => {});
      onTestFinished(() => requests.mockRestore());
      const settling = vi.spyOn(DurableIndexTracker.prototype, 'isDue').mockReturnValue(false);
      onTestFinished(() => settling.mockRestore());
      if (moment === 'before') await write('unsynced');
      await world.start(2, behind);
      await world.until('the transfer has begun', () => requests.mock.calls.length > 0);
      if (moment === 'during') await write('unsynced');
      world.crash(1, 'lose');
      requests.mockRestore();
      settling.mockRestore();
      await world.until('the member has its state', () => world.nodes.get(2)!.status.ready());
      world.crash(0, 'lose');
      await Promise.all([0, 1].map((number) => world.start(number, behind)));
      await world.until('all serve', () => [...world.nodes.values()].every(({ status }) => status.ready()));
      expect(await world.run(world.nodes.get(1)!, ['GET', 'key'])).toBe('unsynced');
      await expectEqualReplicas(world);
    },
  );

  test('all that a killed process had acknowledged is there', async () => {
    const { world, nodes } = await worldOf(`killed ${sync}`, options);
    expect(await world.run(nodes[0]!, ['SET', 'key', 'value'])).toBe('+OK');
    for (const number of [0, 1, 2]) world.crash(number, 'keep');
    const two = [await world.start(0, options), await world.start(2, options)];
    await world.until('two serve', () => two.every((node) => node.status.ready()), 10_000);
    expect(await world.run(two[0]!, ['GET', 'key'])).toBe('value');
  });
});

test.each(['leader', 'follower'])(
  'a member that needs a snapshot completes the majority when the disk of the %s hangs',
  async (hanging) => {
    onTestFinished(changeLimits({ retainedLogEntries: 0 }));
    const options: StartOptions = { sync: 'interval', checkpointIntervalMs: 300 };
    const { world, nodes } = await worldOf(`hanging ${hanging}`, options);
    const { data, status } = nodes[0]!;
    const bucket = data.bucketByName('default')!;
    const { group } = data.locate(bucket.slot!, bucket);
    const findLeader = (): number =>
      Number(
        status
          .groupStatus()
          .find((one) => one.group === group)
          ?.leader?.slice(1),
      ) - 1;
    await world.pass(3000);
    const leader = findLeader();
    const [follower, absent] = [(leader + 1) % 3, (leader + 2) % 3];
    const { disk } = world.machines[hanging === 'leader' ? leader : follower]!;
    // A leader that stays must not wait longer with each hang.
    for (let hang = 0; hang < (hanging === 'leader' ? 1 : 5); hang++) {
      world.crash(absent, 'keep');
      for (let round = 0; round < 8; round++) {
        for (let value = 0; value < 20; value++) await world.run(nodes[leader]!, ['SET', 'key', value]);
        await world.pass(5000);
      }
      const requests = vi.spyOn(SlotServer.prototype, 'handleRequest').mockImplementation(() => {});
      onTestFinished(() => requests.mockRestore());
      const behind = await world.start(absent, options);
      await world.until('the transfer has begun', () => requests.mock.calls.length > 0);
      expect(await world.run(nodes[leader]!, ['SET', 'key', 'acknowledged'])).toBe('+OK');
      disk.hang();
      requests.mockRestore();
      await world.until('the member has its state', () => behind.status.ready(), 12_000);
      expect(await world.run(behind, ['GETSET', 'key', 'new'])).toBe('acknowledged');
      disk.resume();
      await world.pass(3000);
    }
  },
);

test('a node that has lost power does not help to elect one that was cut off', async () => {
  const { world, nodes } = await worldOf('cut off');
  cutOff(world, 2);
  await world.until('the others lead without it', () =>
    nodes.slice(0, 2).every((node) => node.status.ready()),
  );
  expect(await world.run(nodes[0]!, ['SET', 'key', 'acknowledged'])).toBe('+OK');
  world.crash(1, 'lose');
  world.crash(0, 'keep');
  world.fabric.healAll();
  const again = await world.start(1, OPTIONS);
  await world.pass(LIMITS.powerLossTimeoutMs / 2);
  expect(
    again.status.groupStatus().filter(({ group, leader }) => group !== 0 && leader !== undefined),
  ).toEqual([]);
  await world.start(0, OPTIONS);
  await world.until('all serve', () => [...world.nodes.values()].every((node) => node.status.ready()));
  expect(await world.run(again, ['GET', 'key'])).toBe('acknowledged');
});

test('a node that has lost power does not wait forever for one that is permanently gone', async () => {
  const { world, nodes } = await worldOf('gone');
  expect(await world.run(nodes[0]!, ['SET', 'key', 'value'])).toBe('+OK');
  world.crash(2, 'keep');
  world.crash(1, 'lose');
  const again = await world.start(1, OPTIONS);
  await world.until('two serve', () => again.status.ready(), LIMITS.powerLossTimeoutMs + 10_000);
  expect(await world.run(again, ['GET', 'key'])).toBe('value');
});

test('a node that was away while most lost power gives up what they have lost', async () => {
  const { world, nodes } = await worldOf('contradicted');
  expect(await world.run(nodes[0]!, ['SET', 'old', 'value'])).toBe('+OK');
  await world.pass(3000);
  expect(await world.run(nodes[0]!, ['SET', 'key', 'lost'])).toBe('+OK');
  await world.until(
    'it has been applied',
    () => nodes[2]!.status.digestOfSlot(12539) === nodes[0]!.status.digestOfSlot(12539),
  );
  cutOff(world, 2);
  for (const number of [0, 1]) world.crash(number, 'lose');
  const two = [await world.start(0, OPTIONS), await world.start(1, OPTIONS)];
  await world.until('two serve', () => two.every((node) => node.status.ready()));
  expect(await world.run(two[0]!, ['GET', 'key'])).toBe(null);
  expect(await world.run(two[0]!, ['SET', 'other', 'new'])).toBe('+OK');
  world.fabric.healAll();
  await world.until('the third serves', () => nodes[2]!.status.ready());
  expect(await world.run(nodes[2]!, ['GET', 'old'])).toBe('value');
  expect(await world.run(nodes[2]!, ['GET', 'key'])).toBe(null);
  await expectEqualReplicas(world);
  expect(world.failures.size).toBe(0);
});

test('an older copy of a directory stays refused', async () => {
  const { world, nodes } = await worldOf('copy');
  await world.run(nodes[0]!, ['SET', 'key', 'old']);
  world.crash(1, 'keep');
  const older = world.image(1);
  const again = await world.start(1, OPTIONS);
  await world.until('it is back', () => again.status.ready());
  world.crash(1, 'lose');
  world.putBack(1, older);
  await world.start(1, OPTIONS);
  await world.until('the node has given up', () => world.failures.has(1));
  expect(world.failures.get(1)).toMatchObject({ code: 'LOST_DISK' });
});

test('a read of an eventual bucket misses no acknowledged write because a node has lost power', async () => {
  const eventual = { bucket: 'eventual' };
  const { world, nodes } = await worldOf('eventual');
  cutOff(world, 2);
  await world.until('it is missed', () => !nodes[0]!.status.peerConnected('n3'));
  expect(await world.run(nodes[0]!, ['SET', 'key', 'value'], eventual)).toBe('+OK');
  world.crash(1, 'lose');
  world.crash(0, 'keep');
  world.fabric.healAll();
  const again = await world.start(1, OPTIONS);
  // Node 3 has never had the write, and node 2 has it no more.
  for (let tries = 0; tries < 20; tries++) {
    await world.pass(200);
    expect(await world.run(again, ['GET', 'key'], eventual)).toMatch(/^-/);
  }
  await world.start(0, OPTIONS);
  await world.until('it is filled', () => again.status.eventual.statistics()?.filling === false);
  expect(await world.run(again, ['GET', 'key'], eventual)).toBe('value');
});
