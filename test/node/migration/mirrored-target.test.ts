/** Migrating records and snapshots bypass the target's log, so its mirror has them only with the next copy of the store. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { EngineHost } from '../../../src/engine/engine-host.js';
import { decodeGroupNote, groupNoteName } from '../../../src/replication/group-note.js';
import { NodeWorld } from '../../support/nodes/nodes.js';
import { BUCKETS, shardsOn, write } from '../../support/nodes/shards.js';

const mirrorDir = '/mirror';

/** Returns a function that tells whether the source has let the slots go. */
async function moveSlot(world: NodeWorld): Promise<() => boolean> {
  const [node] = await world.startAll({ replicas: 1, mirrorDir });
  const { status, data, admin } = node!;
  await world.run(node!, ['SET', 'key', 'value']);
  await world.pass(3000);
  const slot = data.bucketByName('default')!.slot!;
  const group = status.map()!.slotOwners[slot] === 1 ? 2 : 1;
  await world.settled(admin.slots.plan([{ first: slot, last: slot, group }]));
  return () => status.map()!.slotOwners[slot] === group && status.map()!.keptMoves === undefined;
}

async function halveShards(world: NodeWorld): Promise<() => boolean> {
  onTestFinished(changeLimits({ maxMigratingSlots: 8192 }));
  const shards = shardsOn([0], [1]);
  const [node] = await world.startAll({ shards, buckets: BUCKETS, mirrorDir });
  await write(world, node!, 0, 10);
  await world.pass(3000);
  await world.settled(node!.admin.shards.reshard(shards.slice(0, 1)));
  return () => world.failures.has(1);
}

test.each([
  ['a group', 'succeeded', moveSlot],
  ['a shard', 'succeeded', halveShards],
  ['a group', 'failed', moveSlot],
])(
  'the only member of %s confirms slots when the copy to its mirror has %s',
  async (name, outcome, migrate) => {
    const copyTo = vi.spyOn(EngineHost.prototype, 'copyTo').mockResolvedValue();
    onTestFinished(() => copyTo.mockRestore());
    const world = new NodeWorld(name, 2);
    const isConfirmed = await migrate(world);
    let endCopy = (): void => {};
    copyTo.mockReturnValue(
      new Promise((resolve, reject) => {
        endCopy = outcome === 'failed' ? () => reject(new Error('the disk is full')) : resolve;
      }),
    );
    await world.pass(15_000);
    expect(isConfirmed()).toBe(false);
    endCopy();
    await world.until('the slots are confirmed', isConfirmed, 400_000);
  },
);

test("a spare that replaces a cluster's only node copies the snapshots to its mirror", async () => {
  const world = new NodeWorld('replacement', 2);
  const options = { join: [world.machines[0]!.address], checkpointIntervalMs: 60_000 };
  const node = await world.start(0, options);
  await world.pass(3000);
  await world.run(node, ['SET', 'key', 'value']);
  let hasCopiedState = false;
  const copyTo = vi.spyOn(EngineHost.prototype, 'copyTo').mockImplementation(async () => {
    hasCopiedState = [0, 1].every((log) => {
      const note = world.contents[1]!.notes.get(groupNoteName(log));
      return note !== undefined && !decodeGroupNote(log, note).stateMissing;
    });
  });
  onTestFinished(() => copyTo.mockRestore());
  await world.start(1, { ...options, spare: true, mirrorDir });
  await world.pass(3000);
  await world.settled(node.admin.nodes.replace('n1', 'n2'));
  await world.until('the mirror has the state', () => hasCopiedState, 10_000);
});

test.each(['managed', 'chord'] as const)(
  'a %s node with a new mirror copies its store at once',
  async (topology) => {
    const copyTo = vi.spyOn(EngineHost.prototype, 'copyTo').mockResolvedValue();
    onTestFinished(() => copyTo.mockRestore());
    const world = new NodeWorld('new mirror', 1);
    const options = { topology, checkpointIntervalMs: 60_000 };
    const [node] = await world.startAll(options);
    await world.run(node!, ['SET', 'key', 'value']);
    world.crash(0);
    await world.start(0, { ...options, mirrorDir });
    await world.pass(3000);
    expect(copyTo).toHaveBeenCalledOnce();
  },
);
