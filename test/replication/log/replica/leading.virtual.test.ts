/** What a replica tells its core and its node about leading, and about being up to date. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../../../sim/limits.js';
import { MESSAGE } from '../../../../src/peers/frame.js';
import type { Member } from '../../../support/nodes/replica-world.js';
import { startGroup } from './small-group.js';

const handOver = ({ replica, life }: Member): void => replica.handOver(life.env.clock.monotonicMs());

describe('a leader hands over, and records when and why', () => {
  test.each<[string, string, (member: Member) => unknown]>([
    ['if its disk hangs', 'disk-hang', ({ replica }) => Object.assign(replica.host.disk, { hangs: true })],
    [
      'if its disk is full',
      'disk-full',
      ({ replica }) => Object.assign(replica.host.diskSpace, { hasFreeSpace: (id: string) => id !== 'n1' }),
    ],
    ['if it has lost its state', 'state-missing', ({ replica }) => replica.state.discard()],
    ['if it is far behind', 'lagging', (member) => (member.mayApply = false)],
    ['if its node stops', 'shutdown', handOver],
    [
      'if it leaves the group',
      'removed',
      ({ replica }) => replica.changeMembers({ voters: ['n2', 'n3'], learners: [] }),
    ],
  ])('%s', (_, reason, fault) => {
    const { world, leader, follower, other, submit } = startGroup();
    const { replica } = leader;
    const onLeadership = vi.spyOn(replica.host, 'onLeadership');
    const onStepDown = vi.fn();
    replica.host.onStepDown = onStepDown;
    const { logNumber, term } = replica;
    submit('SET', 'k', 'new');
    fault(leader);
    expect(replica.handedOverAtMs).toBe(Number.NEGATIVE_INFINITY);
    world.until('it follows', () => [follower.id, other.id].includes(replica.leader ?? ''), 4000);
    expect(leader.life.env.clock.monotonicMs() - replica.handedOverAtMs).toBeLessThan(100);
    expect(onLeadership).toHaveBeenLastCalledWith(replica.logNumber, replica.leader, replica.term);
    expect(onStepDown.mock.calls).toEqual([[logNumber, term, { reason, to: replica.leader }]]);
  });
});

test('a leader that is cut off reports the lost quorum, not the transfer that it has begun', () => {
  const { world, leader } = startGroup();
  const onStepDown = vi.fn();
  leader.replica.host.onStepDown = onStepDown;
  world.filter = () => false;
  handOver(leader);
  world.until('it steps down', () => !leader.replica.leading);
  expect(onStepDown.mock.calls).toMatchObject([[1, leader.replica.term, { reason: 'quorum-lost' }]]);
});

test('a leader that hands over answers its committed writes first', () => {
  const { world, leader, submit } = startGroup();
  // A backlog counts as lag in the first election timeout after a start.
  world.pass(400);
  leader.mayApply = false;
  const write = submit('SET', 'k', 'new');
  world.pass(5);
  handOver(leader);
  world.pass(30);
  leader.mayApply = true;
  leader.replica.markDirty();
  world.until('it has handed over', () => !leader.replica.leading, 10);
  expect(write.outcome).toBe('+OK');
});

describe('a member that is asked to take over', () => {
  test('does not if it has no state', () => {
    const { world, leader, follower } = startGroup();
    world.filter = ({ kind }) => kind !== MESSAGE.snapshot;
    follower.replica.state.discard();
    const { term } = leader.replica;
    leader.replica.core.transferLeadership(follower.id, leader.life.env.clock.monotonicMs());
    world.pass(400);
    expect([leader.replica.leading, follower.replica.term]).toEqual([true, term]);
  });

  test('applies its backlog first, and does not return the lead to a member that may be stopping', () => {
    const { world, leader, follower } = startGroup();
    follower.mayApply = false;
    world.run('SET', 'k', 'new');
    world.until('it has a backlog', () => follower.replica.applyBacklog);
    leader.replica.core.transferLeadership(follower.id, leader.life.env.clock.monotonicMs());
    leader.replica.markDirty();
    world.pass(10);
    expect(leader.replica.leading).toBe(true);
    follower.mayApply = true;
    follower.replica.markDirty();
    world.until('it leads', () => follower.replica.leading, 10);
    world.pass(500);
    expect(follower.replica.leading).toBe(true);
  });
});

test('the death of the leader starts an election at once, and it counts as lagging when it returns', () => {
  const { world, leader, follower, other, isolate } = startGroup();
  isolate(leader);
  follower.replica.lag.reported(leader.id, leader.replica.appliedIndex);
  for (const { replica } of [follower, other]) replica.peerDead(leader.id);
  world.until('another leads', () => follower.replica.leading || other.replica.leading, 150);
  expect(follower.replica.lag.isLagging(leader.id)).toBe(true);
});

test('a leader remembers what its followers have acknowledged', () => {
  const { leader, follower } = startGroup();
  const { term, lastIndex } = leader.replica.status();
  expect(leader.replica.seenPromises.of(follower.id)).toMatchObject({ term, index: lastIndex });
});

test('a new leader continues the time of the log, although its own clock is behind', () => {
  const { world, leader, follower, other, untilApplied } = startGroup();
  const { time } = leader.replica.host;
  vi.spyOn(time, 'offsetMs', 'get').mockReturnValue(time.offsetMs + 3_600_000);
  world.run('SET', 'k', 'new', 'PX', 5000);
  untilApplied();
  world.pass(1000);
  leader.crash();
  world.until('another leads', () => follower.replica.leading || other.replica.leading);
  expect(world.run('PTTL', 'k')).toBeLessThan(4100);
});

describe('a replica is not up to date', () => {
  test('from a long time without a leader until it has applied what it has missed', () => {
    const { world, follower, isolate, heal } = startGroup();
    const { replica } = follower;
    world.until('it is up to date', () => replica.shortfall === undefined, 1000);
    isolate(follower);
    follower.mayApply = false;
    world.run('SET', 'k', 'new');
    world.pass(2000);
    heal();
    world.pass(200);
    expect(replica.shortfall).toBe('waits for the latest writes');
    follower.mayApply = true;
    replica.markDirty();
    world.until('it is up to date again', () => replica.shortfall === undefined, 1000);
  });

  test('from the loss of its state until a barrier has passed', () => {
    const { world, follower } = startGroup();
    const { replica } = follower;
    world.until('it is up to date', () => replica.shortfall === undefined, 1000);
    replica.state.discard();
    expect(replica.shortfall).toBe('waits for all keys');
    world.until('it has a state', () => !replica.stateMissing);
    expect(replica.shortfall).toBe('waits for the latest writes');
  });
});

describe('with syncs after the acknowledgement', () => {
  test('the first entry of a term survives a power failure', () => {
    const { world } = startGroup({ sync: 'never', checkpointIntervalMs: 600_000 });
    for (const member of world.members) member.crash('lose');
    for (const member of world.members) member.start();
    expect(world.members.map(({ replica }) => replica.groupLog.term(1))).toEqual([1, 1, 1]);
  });

  test('a log is compacted only up to an entry that a majority has synced, which the leader then adds', () => {
    onTestFinished(changeLimits({ retainedLogEntries: 0 }));
    const { world, leader, follower } = startGroup({ sync: 'never', checkpointIntervalMs: 600_000 });
    const { replica } = follower;
    const writtenIndex = replica.appliedIndex;
    const findCompactable = (): number => replica.checkpointed(replica.note());
    expect(findCompactable()).toBe(1);
    leader.life.checkpointer.request(() => {});
    world.pass(200);
    expect([leader.replica.appliedIndex, findCompactable()]).toEqual([writtenIndex + 1, writtenIndex + 1]);
  });
});

test('a replica compacts no entry that a log replica or its protocol still needs', () => {
  onTestFinished(changeLimits({ retainedLogEntries: 0 }));
  const { replica } = startGroup({ checkpointIntervalMs: 600_000 }).follower;
  vi.spyOn(replica.keptLog, 'compactableIndex').mockReturnValue(2);
  expect(replica.checkpointed(replica.note())).toBe(2);
  vi.spyOn(replica.policy, 'compactableIndex', 'get').mockReturnValue(1);
  expect(replica.checkpointed(replica.note())).toBe(1);
});

test('a replica takes a break from applying a backlog after 50 ms, and continues without a message', () => {
  const { world, follower, isolate } = startGroup();
  const { replica, life } = follower;
  follower.mayApply = false;
  const { appliedIndex } = replica;
  for (let i = 0; i < 3; i++) world.run('SET', 'k', i);
  world.pass(50);
  isolate(follower);
  const readClock = life.env.clock.monotonicMs.bind(life.env.clock);
  vi.spyOn(life.env.clock, 'monotonicMs').mockImplementation(
    () => readClock() + 50 * (replica.appliedIndex - appliedIndex),
  );
  follower.mayApply = true;
  // The first call ends with the entries in memory, and reads the others from the log.
  for (let call = 0; call < 2; call++) replica.applyCommitted();
  expect(replica.appliedIndex).toBe(appliedIndex + 2);
  world.until('it has applied all', () => replica.appliedIndex === appliedIndex + 3, 1);
});

test.each([
  [false, 'pre-candidate'],
  [true, 'follower'],
])('where logs may lose entries, a member campaigns only with a state (lost: %s)', (isLost, role) => {
  const { world, follower, isolate } = startGroup({ sync: 'never' });
  isolate(follower);
  if (isLost) follower.replica.state.discard();
  world.pass(700);
  expect(follower.replica.status().role).toBe(role);
});
