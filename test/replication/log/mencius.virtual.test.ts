/** A group whose log is kept by Mencius, as replicas: each member takes requests, and the rest is as with any log. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { MESSAGE } from '../../../src/peers/frame.js';
import { MENCIUS } from '../../../src/replication/log/mencius-protocol.js';
import {
  type Member,
  ReplicaWorld,
  TestRequest,
  type WorldOptions,
} from '../../support/nodes/replica-world.js';

function worldOf(options: WorldOptions = {}): ReplicaWorld {
  const world = new ReplicaWorld({ protocol: MENCIUS, ...options });
  world.until('all accept', () => world.running.every(({ replica }) => replica.accepts || !replica.isMember));
  return world;
}

/** Executes a command at this member, retrying as often as needed. */
function runAt(world: ReplicaWorld, member: Member, ...words: string[]): unknown {
  return repeatAt(world, member, words, world.request(words).requestId);
}

function repeatAt(
  world: ReplicaWorld,
  { id }: Member,
  words: readonly string[],
  stamp: TestRequest['requestId'],
): unknown {
  for (;;) {
    const attempt = new TestRequest(words, stamp);
    world.member(id).replica.enqueue(attempt);
    world.until(`${words.join(' ')} is answered at ${id}`, () => attempt.outcomes.length > 0);
    const { outcome } = attempt;
    if (typeof outcome !== 'object' || outcome === null || !('refused' in outcome)) return outcome;
    world.pass(10);
  }
}

/** The third member is down, and the logs of the others begin after its last entry. */
function createWorldWithLaggard() {
  onTestFinished(changeLimits({ retainedLogEntries: 0 }));
  const world = worldOf({ checkpointIntervalMs: 200 });
  const [first, second, third] = world.members as [Member, Member, Member];
  runAt(world, first, 'SET', 'a', '1');
  third.crash();
  // The latest instances are kept for members that start again.
  for (let i = 0; i < 600; i++) runAt(world, i % 2 === 0 ? first : second, 'SET', `key-${i}`, 'x');
  world.until('the logs are cut', () =>
    [first, second].every(({ life, replica }) => life.log.group(replica.logNumber).firstIndex() > 20),
  );
  return { world, first, second, third };
}

describe('a Mencius group', () => {
  test('serves linearizable reads and writes at every member', () => {
    const world = worldOf();
    let count = 0;
    for (let round = 0; round < 3; round++)
      for (const member of world.members) {
        expect(runAt(world, member, 'INCR', 'n')).toBe(++count);
        for (const reader of world.members) expect(runAt(world, reader, 'GET', 'n')).toBe(String(count));
      }
    world.agree();
  });

  test('keeps serving while a member is down, which catches up after its restart', () => {
    const world = worldOf();
    const [first, second, third] = world.members as [Member, Member, Member];
    runAt(world, third, 'SET', 'a', '1');
    third.crash();
    for (let i = 0; i < 10; i++) expect(runAt(world, i % 2 === 0 ? first : second, 'INCR', 'n')).toBe(i + 1);
    third.start();
    expect(runAt(world, third, 'INCR', 'n')).toBe(11);
    world.agree();
  });

  test('keeps the order of requests when an index of their member is revoked', () => {
    const world = worldOf();
    const [first, second] = world.members as [Member, Member];
    runAt(world, first, 'SET', 'k', 'first');
    const isCutOff = { value: true };
    world.filter = ({ from }) => from !== first.id || !isCutOff.value;
    const requests = ['earlier', 'later'].map((value) => world.request(['SET', 'k', value]));
    first.replica.enqueue(requests[0]!);
    world.pass(5);
    isCutOff.value = false;
    first.replica.enqueue(requests[1]!);
    world.pass(60);
    isCutOff.value = true;
    runAt(world, second, 'SET', 'other', '1');
    isCutOff.value = false;
    world.until('both have ended', () => requests.every(({ outcomes }) => outcomes.length > 0));
    // The callers retry the returned requests, in order.
    for (const { outcome, args, requestId } of requests)
      if (outcome !== '+OK') repeatAt(world, first, ['SET', ...args.map(String)], requestId);
    expect(runAt(world, second, 'GET', 'k')).toBe('later');
  });

  test('keeps acknowledged writes when all members crash and restart', () => {
    const world = worldOf();
    for (const member of world.members) for (let i = 0; i < 5; i++) runAt(world, member, 'INCR', member.id);
    for (const member of world.members) member.crash();
    for (const member of world.members) member.start();
    for (const member of world.members) expect(runAt(world, member, 'GET', member.id)).toBe('5');
    world.agree();
  });

  test('sends a snapshot to a member that is behind the logs of the others', () => {
    const { world, third } = createWorldWithLaggard();
    third.start();
    expect(runAt(world, third, 'GET', 'key-39')).toBe('x');
    world.agree();
  });

  test("sends another snapshot when the term changes during a follower's snapshot", () => {
    const { world, first, second, third } = createWorldWithLaggard();
    expect(world.leader()).toBe(first);
    world.filter = ({ kind, from }) =>
      kind !== MESSAGE.slotChunk && (kind !== MESSAGE.snapshot || from === second.id);
    third.start();
    world.until("the follower's snapshot has begun", () => third.replica.stateMissing);
    const { term } = first.replica;
    first.crash();
    world.until('the term has changed', () => third.replica.term > term);
    world.filter = () => true;
    world.until('the snapshot has ended', () => !third.replica.stateMissing);
    expect(runAt(world, third, 'GET', 'key-39')).toBe('x');
  });

  test('adds an empty node, and removes another', () => {
    const world = worldOf({ members: 4, firstMembers: 3 });
    const [first, second, third, newcomer] = world.members as [Member, Member, Member, Member];
    for (let i = 0; i < 20; i++) runAt(world, first, 'SET', `key-${i}`, 'x');
    const change = (voters: string[], learners: string[]): void => {
      world.until('the change begins', () =>
        world.running.some(({ replica }) => replica.changeMembers({ voters, learners }).accepted),
      );
      world.until('it has ended', () =>
        world.running.some(({ replica }) => {
          replica.confirmMembers();
          const { role, configuration, configurationIndex, commitIndex } = replica.status();
          const { voters: present, outgoing } = configuration;
          return (
            role === 'leader' &&
            outgoing.length === 0 &&
            configurationIndex <= commitIndex &&
            present.join() === voters.join()
          );
        }),
      );
    };
    change(['n1', 'n2', 'n3'], ['n4']);
    world.until('it has caught up', () => newcomer.replica.appliedIndex >= first.replica.appliedIndex);
    change(['n1', 'n2', 'n4'], []);
    world.until('the one that was removed knows it', () => !third.replica.isMember);
    third.crash();
    second.crash();
    expect(runAt(world, newcomer, 'GET', 'key-7')).toBe('x');
    expect(runAt(world, newcomer, 'INCR', 'n')).toBe(1);
    second.start();
    expect(runAt(world, second, 'INCR', 'n')).toBe(2);
  });
});
