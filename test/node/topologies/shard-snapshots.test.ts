/** A shard of two nodes loses its primary for good at each step of the other node's snapshot. */

import { expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { patchHidden } from '../../../sim/patch.js';
import type { Node } from '../../../src/node/node.js';
import { DataReplica } from '../../../src/replication/log/replica/data-replica.js';
import type { ReplicaState } from '../../../src/replication/log/replica/state/replica-state.js';
import { NodeWorld, type StartOptions } from '../../support/nodes/nodes.js';
import { BUCKETS, expectAll, shardsOn, write } from '../../support/nodes/shards.js';

const OPTIONS = { shards: shardsOn([0, 1]), buckets: BUCKETS, checkpointIntervalMs: 100 };
const SHARED_KEYS = 20;

const STEPS: Readonly<Record<string, (state: ReplicaState) => boolean>> = {
  fetched: ({ current }) => ['spooling', 'diverged', 'converging'].includes(current.name),
  decided: ({ spool }) => spool !== undefined,
  replayed: ({ current }) => current.name === 'replaying',
};

async function startShard(options: StartOptions = OPTIONS) {
  onTestFinished(changeLimits({ retainedLogEntries: 0 }));
  const states = new Map<string, ReplicaState>();
  onTestFinished(
    patchHidden(DataReplica.prototype, 'tick', (replica, args, next) => {
      states.set((replica as DataReplica).host.self, (replica as DataReplica).state);
      return next(args);
    }),
  );
  const world = new NodeWorld('shard snapshots', 2);
  await world.startAll(options);
  await write(world, world.nodes.get(0)!, 0, SHARED_KEYS);
  await world.pass(500);
  return { world, states };
}

async function appoint(world: NodeWorld, node: Node): Promise<void> {
  await world.pass(1000);
  expect(await world.settled(node.admin.failovers.order(1))).toBe(node.id);
}

/** Each leaves a node that needs a snapshot, and returns its number. */
const HISTORIES: Readonly<Record<string, (world: NodeWorld) => Promise<number>>> = {
  async 'a replica behind the log'(world) {
    world.crash(1);
    await write(world, world.nodes.get(0)!, 100, 120);
    return 1;
  },
  async 'a former primary with a longer log'(world) {
    world.crash(1);
    await write(world, world.nodes.get(0)!, 100, 300);
    await world.pass(500);
    world.crash(0);
    const replica = await world.start(1, OPTIONS);
    await world.pass(5000);
    await appoint(world, replica);
    return 0;
  },
};

const CASES = Object.keys(HISTORIES).flatMap((history) =>
  Object.keys(STEPS).flatMap((step) => [false, true].map((restarts) => ({ history, step, restarts }))),
);

test.each(CASES)(
  '$history takes over while its snapshot is $step (restart: $restarts)',
  async ({ history, step, restarts }) => {
    const { world, states } = await startShard();
    const number = await HISTORIES[history]!(world);
    await world.pass(500);
    const primary = world.nodes.get(1 - number)!;
    let node = await world.start(number, OPTIONS);
    await world.until(
      'the snapshot begins',
      () => world.machines[number]!.disk.list('/data/spool').length > 0,
    );
    // The slot of this key is sent late, so it reflects these writes, which come after the snapshot's base.
    for (let count = 0; count < 5; count++) await world.run(primary, ['INCR', 'a']);
    await world.until(`it is ${step}`, () => STEPS[step]!(states.get(node.id)!));
    world.crash(1 - number);
    if (restarts) {
      world.crash(number);
      node = await world.start(number, OPTIONS);
      await world.pass(5000);
    }
    await appoint(world, node);
    const isDecided = step === 'replayed' || (step === 'decided' && !restarts);
    expect(await world.run(node, ['INCR', 'a'])).toBe(isDecided ? 6 : 1);
    await expectAll(world, node, SHARED_KEYS);
    expect(await world.run(node, ['FLUSHDB'])).toBe('+OK');
    expect(await world.run(node, ['DBSIZE'])).toBe(0);
  },
);
