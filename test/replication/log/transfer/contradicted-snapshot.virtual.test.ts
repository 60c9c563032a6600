/** Snapshots of a Raft follower that has committed entries which the other members lose in a power failure. */
import { beforeEach, expect, test } from 'vitest';
import { changeLimits } from '../../../../sim/limits.js';
import { type Member, ReplicaWorld } from '../../../support/nodes/replica-world.js';

const SLOW_COMMIT_MS = 5000;

beforeEach(() => changeLimits({ retainedLogEntries: 0 }));

function startGroup() {
  const world = new ReplicaWorld({ seed: 'contradicted', sync: 'never', checkpointIntervalMs: 600_000 });
  world.run('SET', 'kept', 'v');
  world.agree();
  takeCheckpoints(world, world.members);
  const [first, second, follower] = world.members as [Member, Member, Member];
  const others = [first, second];
  return {
    world,
    follower,
    others,
    untilState: (name: string) =>
      world.until(`it is ${name}`, () => follower.replica.state.current.name === name),
    /** Leaves the follower cut off, with entries that the new leader lacks. */
    loseWrites: () => {
      for (let count = 0; count < 20; count++) world.run('INCR', 'lost');
      world.pass(100);
      world.filter = ({ from, to }) => from !== follower.id && to !== follower.id;
      for (const member of others) member.crash('lose');
      for (const member of others) member.start();
      expect(world.run('INCR', 'lost')).toBe(1);
    },
  };
}

function takeCheckpoints(world: ReplicaWorld, members: readonly Member[]): void {
  for (let round = 0; round < 3; round++) {
    for (const { life } of members) life.checkpointer.request(() => {});
    world.pass(200);
  }
}

function expectRecovery(world: ReplicaWorld): void {
  world.commitLatencyMs = 1;
  expect(world.run('INCR', 'lost')).toBe(2);
  world.agree();
}

test.each(['aborting', 'no state'])(
  'a snapshot that the log contradicts during installation is replaced, with a crash in %s',
  (crashesIn) => {
    const { world, follower, untilState, loseWrites } = startGroup();
    world.commitLatencyMs = SLOW_COMMIT_MS;
    follower.replica.state.discard();
    untilState('installing');
    loseWrites();
    world.filter = () => true;
    for (const name of ['aborting', 'dropping', 'missing']) {
      untilState(name);
      expect([follower.replica.isReady, follower.replica.note().stateMissing]).toEqual([false, true]);
      if (name !== crashesIn) continue;
      follower.crash('keep');
      follower.start();
      break;
    }
    expectRecovery(world);
  },
);

test.each(['spooling', 'installing'])(
  'a snapshot replaces lost entries after its base that no append has contradicted, by %s',
  (name) => {
    const { world, follower, others, untilState, loseWrites } = startGroup();
    follower.mayApply = false;
    loseWrites();
    takeCheckpoints(world, others);
    if (name === 'installing') follower.replica.state.discard();
    follower.mayApply = name === 'installing';
    world.filter = () => true;
    untilState(name);
    expect(follower.replica.status().commitIndex).toBeGreaterThan(world.leader().replica.appliedIndex);
    follower.mayApply = true;
    untilState('whole');
    expectRecovery(world);
  },
);

test('a snapshot over lost entries is dropped when an append contradicts the log before it is durable', () => {
  const { world, follower, others, untilState, loseWrites } = startGroup();
  follower.mayApply = false;
  loseWrites();
  takeCheckpoints(world, others);
  follower.replica.state.discard();
  follower.mayApply = true;
  world.commitLatencyMs = SLOW_COMMIT_MS;
  world.filter = () => true;
  untilState('installing');
  // The next leader begins with an append.
  for (const member of others) member.crash('keep');
  for (const member of others) member.start();
  for (const name of ['aborting', 'dropping', 'missing']) untilState(name);
  expectRecovery(world);
});
