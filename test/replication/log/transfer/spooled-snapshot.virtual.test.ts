/** A replica keeps its copy until the snapshot or repair that replaces it is whole. */

import { beforeEach, describe, expect, test } from 'vitest';
import { changeLimits } from '../../../../sim/limits.js';
import { computeSlot } from '../../../../src/base/slots.js';
import { MESSAGE } from '../../../../src/peers/frame.js';
import type { LogProtocol } from '../../../../src/replication/log/log-protocol.js';
import { MENCIUS } from '../../../../src/replication/log/mencius-protocol.js';
import { PRIMARY } from '../../../../src/replication/log/primary/primary-protocol.js';
import { RAFT } from '../../../../src/replication/log/raft-protocol.js';
import { variants } from '../../../support/effort.js';
import { describeNode } from '../../../support/fakes/fake-node.js';
import { type Member, ReplicaWorld } from '../../../support/nodes/replica-world.js';
import { bytes } from '../../../support/nodes/test-machine.js';

beforeEach(() => changeLimits({ retainedLogEntries: 0, maxBufferedSlotBytes: 200_000 }));

/** Together the values take several steps of a replay. */
const VALUE_BYTES = 50_000;
const KEYS = Array.from({ length: 30 }, (_, number) => `key-${number}`);

/** Starts a follower whose keys have all been overwritten by entries that no log has any more. */
function startBehind(protocol: LogProtocol = RAFT) {
  const keys = [...KEYS, 'filler', 'after'];
  const world = new ReplicaWorld({ seed: 'spool', protocol, checkpointIntervalMs: 100, keys });
  for (const key of KEYS) world.run('SET', key, 'old');
  world.agree();
  world.pass(500);
  const leader = world.leader();
  const [follower, third] = world.members.filter((member) => member !== leader) as [Member, Member];
  const oldDigests = follower.digests();
  const lastIndex = follower.replica.groupLog.lastIndex();
  follower.crash();
  for (const key of KEYS) world.run('SET', key, 'n'.repeat(VALUE_BYTES));
  // A Mencius log keeps a fixed number of entries.
  const isCut = ({ replica }: Member): boolean => replica.groupLog.firstIndex() > lastIndex + 10;
  for (let count = 0; count < 5000 && !world.running.every(isCut); count++) world.run('SET', 'filler', count);
  follower.start();
  return { world, leader, follower, third, oldDigests };
}

function measureSpool({ life, spoolPaths: [path] }: Member): number {
  return path === undefined ? 0 : life.env.disk.open(path, { create: false }).sizeBytes();
}

function damageSpool({ life, spoolPaths }: Member, position: number): void {
  life.env.disk.open(spoolPaths[0]!, { create: false }).writeAt(position, Buffer.from('damage'));
}

function untilHalfSpooled(world: ReplicaWorld, member: Member): void {
  world.until('half is spooled', () => measureSpool(member) > (KEYS.length / 2) * VALUE_BYTES);
}

describe.each(variants([RAFT, PRIMARY, MENCIUS]))('in a $replication log', (protocol) => {
  test('the old state survives the loss of the sender, and a crash', () => {
    const { world, leader, follower, third, oldDigests } = startBehind(protocol);
    untilHalfSpooled(world, follower);
    world.filter = ({ kind }) => kind !== MESSAGE.slotChunk;
    world.pass(300);
    follower.crash();
    follower.start();
    expect([follower.replica.isReady, follower.spoolPaths, follower.digests()]).toEqual([
      true,
      [],
      oldDigests,
    ]);
    world.filter = () => true;
    untilHalfSpooled(world, follower);
    for (const member of [leader, third]) member.crash();
    world.until('the state is resumed', () => follower.replica.isReady);
    expect([follower.spoolPaths, follower.digests()]).toEqual([[], oldDigests]);
  });

  test('a snapshot that did not fit on disk is retried, and fits after keys are deleted', () => {
    const { world, follower } = startBehind(protocol);
    follower.hasDiskSpace = false;
    world.until('it waits', () => follower.replica.shortfall === 'waits for disk space for a snapshot');
    for (const key of KEYS) world.run('DEL', key);
    world.pass(20_000);
    expect(follower.replica.shortfall).toBeUndefined();
    world.agree();
  });

  test('a committed spool is installed without a peer, after a crash in its replay', () => {
    const { world, leader, follower, third } = startBehind(protocol);
    const newDigests = leader.digests();
    world.until('a part is installed', () => follower.life.engines.dataBytes() > VALUE_BYTES);
    follower.mayApply = false;
    for (const member of [leader, third]) member.crash();
    world.pass(300);
    follower.crash();
    follower.mayApply = true;
    follower.start();
    expect(follower.replica.state.spool).toBeDefined();
    world.until('the spool is removed', () => follower.spoolPaths.length === 0);
    expect([follower.replica.isReady, follower.digests()]).toEqual([true, newDigests]);
    third.start();
    expect(world.run('INCR', 'after')).toBe(1);
    world.agree();
  });
});

test('a spool that is damaged before its commit is fetched again', () => {
  const { world, follower, oldDigests } = startBehind();
  untilHalfSpooled(world, follower);
  damageSpool(follower, VALUE_BYTES);
  world.until('the state is resumed', () => follower.replica.isReady);
  expect(follower.digests()).toEqual(oldDigests);
  world.agree();
});

test('damage in a committed spool marks the remaining slots as missing, until they are repaired', () => {
  const { world, follower } = startBehind();
  world.until('the spool is decided', () => follower.replica.state.spool !== undefined);
  damageSpool(follower, measureSpool(follower) - 3 * VALUE_BYTES);
  world.until('the replay has ended', () => follower.replica.isReady);
  const { machine } = follower.replica;
  expect(machine.missingSlots.size).toBeGreaterThan(0);
  const firstSlot = Math.min(...KEYS.map((key) => computeSlot(bytes(key))));
  expect(machine.missingSlots.has(firstSlot)).toBe(false);
  world.until('the slots are repaired', () => machine.missingSlots.size === 0);
  world.agree();
});

test('without disk space a replica keeps its state, frees the spool, and reports the reason', () => {
  const { world, follower, oldDigests } = startBehind();
  follower.hasDiskSpace = false;
  world.pass(20_000);
  expect(follower.replica.shortfall).toBe('waits for disk space for a snapshot');
  expect([follower.spoolPaths, follower.digests()]).toEqual([[], oldDigests]);
  follower.hasDiskSpace = true;
  world.agree();
});

test('attempts without disk space do not make the leader keep its log', () => {
  const { world, leader, follower } = startBehind();
  follower.hasDiskSpace = false;
  world.pass(1000);
  world.run('SET', 'filler', 'first');
  const lastIndex = leader.replica.groupLog.lastIndex();
  world.pass(20_000);
  world.run('SET', 'filler', 'second');
  world.pass(500);
  expect(leader.replica.groupLog.firstIndex()).toBeGreaterThan(lastIndex);
});

test('a snapshot that lacks a slot waits for the member that may have it', () => {
  const { world, leader, follower, third, oldDigests } = startBehind();
  third.crash();
  leader.replica.slots.repair([computeSlot(bytes(KEYS[0]!))]);
  const reason = `waits for keys that only ${third.id} may have`;
  world.until('it waits', () => follower.replica.shortfall === reason);
  world.pass(5000);
  expect(follower.digests()).toEqual(oldDigests);
  third.start();
  expect(world.run('STRLEN', KEYS[0]!)).toBe(VALUE_BYTES);
  world.until('all are whole', () => world.members.every(({ replica }) => replica.shortfall === undefined));
  world.agree();
});

test('a snapshot that lacks a slot stops waiting for a member whose node is admitted without its data', () => {
  const { world, leader, follower, third } = startBehind();
  // An empty node takes connections, but has no replica that could respond.
  world.filter = ({ to }) => to !== third.id;
  leader.replica.slots.repair([computeSlot(bytes(KEYS[0]!))]);
  world.pass(5000);
  expect(follower.replica.isReady).toBe(false);
  world.memberIds.follow({
    nodes: world.members.map(({ id }) => ({ ...describeNode(id), forgot: id === third.id })),
  });
  expect(world.run('INCR', 'after')).toBe(1);
});

test('the repair of a large slot overwrites nothing before its last chunk has arrived', () => {
  const world = new ReplicaWorld({ seed: 'repair' });
  for (const key of KEYS) world.run('SET', `{t}${key}`, 'v'.repeat(VALUE_BYTES));
  world.agree();
  const follower = world.members.find((member) => member !== world.leader())!;
  const digests = follower.digests();
  follower.replica.slots.repair([computeSlot(bytes('t'))]);
  untilHalfSpooled(world, follower);
  expect(follower.digests()).toEqual(digests);
  world.until('the slot is repaired', () => follower.replica.slots.isComplete);
  expect([follower.spoolPaths, follower.digests()]).toEqual([[], digests]);
});

test('a repair that does not fit frees its spool, and ends when the slot has shrunk', () => {
  const world = new ReplicaWorld({ seed: 'repair' });
  for (const key of KEYS) world.run('SET', `{t}${key}`, 'v'.repeat(VALUE_BYTES));
  world.agree();
  const follower = world.members.find((member) => member !== world.leader())!;
  follower.hasDiskSpace = false;
  follower.replica.slots.repair([computeSlot(bytes('t'))]);
  untilHalfSpooled(world, follower);
  world.until('the spool is freed', () => follower.spoolPaths.length === 0);
  expect(follower.replica.slots.isComplete).toBe(false);
  for (const key of KEYS.slice(1)) world.run('DEL', `{t}${key}`);
  world.pass(15_000);
  expect(follower.replica.slots.isComplete).toBe(true);
  world.agree();
});
