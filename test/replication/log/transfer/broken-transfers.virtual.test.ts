/** A sender meets a damaged record after some parts of a slot, and leaves out the rest. */
import { beforeEach, expect, test } from 'vitest';
import { changeLimits } from '../../../../sim/limits.js';
import { computeKeyHash, computeSlot } from '../../../../src/base/slots.js';
import { type Member, ReplicaWorld } from '../../../support/nodes/replica-world.js';
import { bucketOf, bytes } from '../../../support/nodes/test-machine.js';

beforeEach(() => changeLimits({ retainedLogEntries: 0, maxFrameBytes: 4096 }));

const VALUE_BYTES = 1000;
const toKeyHash = (key: string): number => computeKeyHash(bytes(key));
/** The keys of three slots, in the order in which they are sent. */
const KEYS = ['a', 'b', 'c']
  .flatMap((tag) => Array.from({ length: 20 }, (_, number) => `{${tag}}${number}`))
  .sort((one, other) => toKeyHash(one) - toKeyHash(other));

/** Stops a follower until no log has the entries that it lacks. */
function leaveBehind() {
  const world = new ReplicaWorld({ seed: 'broken', checkpointIntervalMs: 100, keys: KEYS });
  for (const key of KEYS) world.run('SET', key, 'old');
  world.agree();
  world.pass(500);
  const leader = world.leader();
  const [follower, third] = world.members.filter((member) => member !== leader) as [Member, Member];
  const lastIndex = follower.replica.groupLog.lastIndex();
  follower.crash();
  for (const key of KEYS) world.run('APPEND', key, 'n'.repeat(VALUE_BYTES));
  world.agree();
  world.until('the logs are cut', () =>
    world.running.every(({ replica }) => replica.groupLog.firstIndex() > lastIndex + 10),
  );
  return { world, leader, follower, third };
}

/** The record stays damaged, because its member does not repair it. */
function damage({ life, replica }: Member, key: string): void {
  const engine = life.engines.open(bucketOf(0));
  const { version } = engine.get(toKeyHash(key), bytes(key))!;
  engine.remove(toKeyHash(key), bytes(key));
  engine.damage.add(toKeyHash(key), bytes(key), version);
  replica.slots.recordRepair.tick = () => {};
}

function measureSpool({ life, spoolPaths: [path] }: Member): number {
  return path === undefined ? 0 : life.env.disk.open(path, { create: false }).sizeBytes();
}

test.each([
  ['first', 19],
  ['middle', 39],
  ['last', 59],
])('the %s slot comes from the next member, and the spool has it only once', (_, position) => {
  const { world, leader, follower, third } = leaveBehind();
  // The leader is asked last.
  damage(third, KEYS[position]!);
  follower.start();
  world.until('the spool is decided', () => follower.replica.state.spool !== undefined, 5000);
  expect(measureSpool(follower)).toBeLessThan((KEYS.length + 5) * VALUE_BYTES);
  world.until('it is installed', () => follower.replica.isReady);
  expect(follower.digests()).toEqual(leader.digests());
});

test('attempts take no space while a snapshot waits for the member that may have the slot', () => {
  const { world, leader, follower, third } = leaveBehind();
  const digests = third.digests();
  third.crash();
  follower.start();
  world.until('the snapshot begins', () => follower.spoolPaths.length > 0);
  damage(leader, KEYS[39]!);
  const reason = `waits for keys that only ${third.id} may have`;
  world.until('it waits', () => follower.replica.shortfall === reason, 5000);
  world.pass(5000);
  world.until('the spool has two slots', () => measureSpool(follower) < 45 * VALUE_BYTES, 1000);
  third.start();
  world.until('it is installed', () => follower.replica.isReady);
  expect(follower.digests()).toEqual(digests);
});

test('a repair asks the next member for a slot in which one has broken off', () => {
  const { world, leader, follower, third } = leaveBehind();
  follower.start();
  world.agree();
  const key = KEYS[39]!;
  damage(third, key);
  for (const lost of KEYS.slice(20, 40))
    follower.life.engines.open(bucketOf(0)).remove(toKeyHash(lost), bytes(lost));
  follower.replica.slots.repair([computeSlot(bytes(key))]);
  world.until('it is repaired', () => follower.replica.machine.missingSlots.size === 0, 2000);
  expect(follower.digests()).toEqual(leader.digests());
});
