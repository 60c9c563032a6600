/** A group whose members change, as replicas: what checkpoints and snapshots carry, and what a newcomer starts from. */
import { describe, expect, test } from 'vitest';
import { ByteWriter } from '../../../src/base/encoding/bytes.js';
import { MESSAGE } from '../../../src/peers/frame.js';
import { encodeRaftMessage } from '../../../src/protocol/raft/codec.js';
import { type Member, ReplicaWorld } from '../../support/nodes/replica-world.js';

/** Asks the leader again and again: it may be busy with another change, or have just been elected. */
function change(world: ReplicaWorld, voters: readonly string[], learners: readonly string[] = []): void {
  world.until('the change begins', () => {
    const leader = world.running.find(({ replica }) => replica.leading);
    return leader?.replica.changeMembers({ voters, learners }).accepted === true;
  });
  world.until('it is committed', () => {
    const status = world.running.find(({ replica }) => replica.leading)?.replica.status();
    if (status === undefined || status.commitIndex < status.configurationIndex) return false;
    return status.configuration.outgoing.length === 0 && status.configuration.voters.join() === voters.join();
  });
}

function untilCaughtUp(world: ReplicaWorld, member: Member): void {
  world.until(`${member.id} has caught up`, () => {
    const { replica } = world.leader();
    const { matchIndexes, commitIndex } = replica.status();
    return (matchIndexes.get(member.id) ?? 0) >= commitIndex;
  });
}

function untilEqual(world: ReplicaWorld, members: readonly Member[]): void {
  world.until('they have applied the same', () => {
    const last = world.leader().replica.status().lastIndex;
    return members.every(({ replica }) => !replica.stateMissing && replica.appliedIndex === last);
  });
  for (const member of members) expect(member.digests()).toEqual(members[0]!.digests());
}

describe('a group whose members change', () => {
  test('adds an empty node, and removes another', () => {
    const world = new ReplicaWorld({ seed: 'change', members: 4, firstMembers: 3 });
    const [first, second, third, newcomer] = world.members as [Member, Member, Member, Member];
    for (let i = 0; i < 20; i++) world.run('SET', `key-${i}`, 'x');
    change(world, ['n1', 'n2', 'n3'], ['n4']);
    untilCaughtUp(world, newcomer);
    change(world, ['n1', 'n2', 'n4']);
    world.until('the one that was removed knows it', () => !third.replica.isMember);
    third.crash();
    second.crash();
    world.run('SET', 'without', 'n2 and n3');
    second.start();
    untilEqual(world, [first, second, newcomer]);
    expect(world.run('GET', 'key-7')).toBe('x');
  });

  test('uses its own configuration after a restart, not that of the cluster map', () => {
    const world = new ReplicaWorld({ seed: 'restart', members: 4, firstMembers: 3 });
    const newcomer = world.member('n4');
    world.run('SET', 'a', '1');
    change(world, ['n1', 'n2', 'n3'], ['n4']);
    untilCaughtUp(world, newcomer);
    change(world, ['n1', 'n4']);
    const { appliedIndex } = world.leader().replica;
    world.until('checkpoints are ahead of the change', () =>
      ['n1', 'n4'].every((id) => world.member(id).replica.checkpointIndex >= appliedIndex),
    );
    for (const member of world.members) member.crash();
    for (const id of ['n1', 'n4']) world.member(id).start();
    world.run('SET', 'a', '2');
    expect(world.member('n4').replica.status().configuration.voters).toEqual(['n1', 'n4']);
  });

  test('resends the snapshot to a new member that crashes before it is complete', () => {
    const world = new ReplicaWorld({ seed: 'newcomer', members: 4, firstMembers: 3 });
    const newcomer = world.member('n4');
    for (let i = 0; i < 20; i++) world.run('SET', `key-${i}`, 'x');
    world.until('the leader adds it', () => {
      return world.leader().replica.changeMembers({ voters: ['n1', 'n2', 'n3'], learners: ['n4'] }).accepted;
    });
    world.until('it knows its leader', () => newcomer.replica.leader !== undefined);
    expect(newcomer.replica.stateMissing).toBe(true);
    newcomer.crash();
    newcomer.start();
    expect(newcomer.replica.stateMissing).toBe(true);
    untilEqual(world, world.members);
  });

  test('gets no vote from a new member without a state, which may have been a member before', () => {
    const world = new ReplicaWorld({ seed: 'vote', members: 4, firstMembers: 3 });
    const newcomer = world.member('n4');
    world.run('SET', 'a', '1');
    world.filter = ({ to, kind }) => to !== 'n4' || kind !== MESSAGE.snapshot;
    change(world, ['n1', 'n2', 'n3'], ['n4']);
    world.until('it knows its leader', () => newcomer.replica.leader !== undefined);
    const request = new ByteWriter(16);
    encodeRaftMessage(request, { kind: 'vote-request', term: 50, lastIndex: 0, lastTerm: 0, force: true });
    const bytes = request.take();
    newcomer.replica.receive('n3', bytes);
    expect(newcomer.replica.status().term).toBeLessThan(50);
    world.filter = () => true;
    untilCaughtUp(world, newcomer);
    newcomer.replica.receive('n3', bytes);
    expect(newcomer.replica.status().term).toBe(50);
  });

  test('counts no promise of a new member before its snapshot is durable', () => {
    const world = new ReplicaWorld({ seed: 'promise', members: 4, firstMembers: 3, commitLatencyMs: 50 });
    const newcomer = world.member('n4');
    world.run('SET', 'a', '1');
    change(world, ['n1', 'n2', 'n3'], ['n4']);
    world.until('the state has come', () => !newcomer.replica.stateMissing);
    expect(newcomer.replica.status().lastIndex).toBe(0);
    expect(newcomer.replica.hasPromised).toBe(false);
    untilCaughtUp(world, newcomer);
    expect(newcomer.replica.hasPromised).toBe(true);
  });

  test('leaves a non-member at term 0 with an empty log', () => {
    const world = new ReplicaWorld({ seed: 'outside', members: 4, firstMembers: 3 });
    world.run('SET', 'a', '1');
    world.pass(2000);
    expect(world.member('n4').replica.status()).toMatchObject({ role: 'follower', term: 0, lastIndex: 0 });
  });
});

test('a new member accepts no message before a checkpoint records that it is not a founder', () => {
  const world = new ReplicaWorld({ seed: 'unrecorded', members: 4, firstMembers: 3 });
  const newcomer = world.member('n4');
  world.run('SET', 'k', 'v');
  world.commitLatencyMs = 500;
  const { commits } = newcomer;
  change(world, ['n1', 'n2', 'n3'], ['n4']);
  world.until('it knows the term', () => newcomer.replica.term > 0);
  expect(newcomer.commits).toBeGreaterThan(commits);
});
