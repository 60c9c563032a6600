/** A replica that has failed or left its group takes part in nothing, and leaves no request without an outcome. */
import { describe, expect, test, vi } from 'vitest';
import { decodeGroupNote, groupNoteName } from '../../../../src/replication/group-note.js';
import { failReplica, LEADERSHIP_LOST, NOT_LEADER, startGroup } from './small-group.js';

describe.each(['fails', 'leaves its group'])('a replica that %s', (event) => {
  function start(options: Parameters<typeof startGroup>[0] = {}) {
    const group = startGroup(options);
    const stop = (member: typeof group.leader): void =>
      event === 'fails' ? failReplica(group.world, member) : member.replica.retire(() => {});
    return { ...group, stop };
  }

  test('rejects its requests, and says which of them may have happened', () => {
    const { world, leader, submit, isolate, stop } = start();
    isolate(leader);
    const proposed = submit('SET', 'k', 'proposed');
    world.pass(5);
    const collected = submit('SET', 'k', 'collected');
    const { replica } = leader;
    const { lastIndex } = replica.status();
    stop(leader);
    const stale = world.request(['GET', 'k']);
    replica.reads.readStale(stale);
    const requests = [proposed, collected, submit('SET', 'k', 'later'), stale];
    expect(replica.changeMembers({ voters: ['n1', 'n2'], learners: [] }).accepted).toBe(false);
    world.pass(100);
    expect(requests.map(({ outcome }) => outcome)).toEqual([
      LEADERSHIP_LOST,
      NOT_LEADER,
      NOT_LEADER,
      NOT_LEADER,
    ]);
    expect(replica.status().lastIndex).toBe(lastIndex);
  });

  test('sends nothing more, not even the acknowledgement that waited for its sync', () => {
    const { world, leader, follower, submit, stop } = start({ syncStrategy: 'background' });
    const { replica, machine } = follower;
    machine.disk.hang();
    submit('SET', 'k', 'new');
    world.pass(10);
    expect(replica.isSynced).toBe(false);
    const { matchIndexes } = leader.replica.status();
    stop(follower);
    const status = replica.status();
    machine.disk.resume();
    submit('SET', 'k', 'newer');
    world.pass(1000);
    replica.beat(follower.life.env.clock.monotonicMs() + 10_000);
    replica.peerDead(leader.id);
    expect(leader.replica.status().matchIndexes.get(follower.id)).toBe(matchIndexes.get(follower.id));
    expect(replica.status()).toEqual(status);
  });

  test('neither writes nor applies the entries that it had received', () => {
    const { world, follower, stop } = start();
    const { replica } = follower;
    follower.mayApply = false;
    world.run('SET', 'k', 'new');
    world.until('it has a backlog', () => replica.applyBacklog);
    const before = [replica.appliedIndex, replica.groupLog.lastIndex()];
    world.leader().replica.enqueue(world.request(['SET', 'k', 'newer']));
    world.until('it has received the entry', () => replica.status().lastIndex > before[1]!);
    stop(follower);
    follower.mayApply = true;
    world.pass(100);
    expect([replica.appliedIndex, replica.groupLog.lastIndex()]).toEqual(before);
  });
});

test('a replica that leaves its group gives up its log only after a checkpoint without its keys', () => {
  const { world, follower } = startGroup({ commitLatencyMs: 50 });
  const { replica, contents } = follower;
  const onDone = vi.fn(() => decodeGroupNote(1, contents.notes.get(groupNoteName(replica.logNumber))!));
  replica.retire(onDone);
  replica.retire(onDone);
  world.pass(500);
  expect(onDone.mock.results).toMatchObject([
    { value: { stateMissing: true, appliedIndex: 0, configuration: { voters: [] } } },
  ]);
  expect(follower.digests().size).toBe(0);
});

test('a replica that leaves its group rejects the reads and barriers that wait for a leader or for entries', () => {
  const { world, leader, follower, submit, isolate } = startGroup();
  follower.mayApply = false;
  world.run('SET', 'k', 'new');
  const confirmed = world.request(['GET', 'k']);
  follower.replica.reads.enqueueFollowerRead(confirmed);
  world.pass(20);
  isolate(leader);
  const unconfirmed = submit('GET', 'k');
  const barrier = { passed: vi.fn(), refused: vi.fn() };
  leader.replica.awaitUpToDate(barrier);
  world.pass(5);
  const requests = [confirmed, unconfirmed, submit('GET', 'k')];
  expect(requests.flatMap(({ outcomes }) => outcomes)).toEqual([]);
  for (const { replica } of [leader, follower]) replica.retire(() => {});
  leader.replica.awaitUpToDate(barrier);
  world.pass(100);
  expect(requests.map(({ outcomes }) => outcomes)).toEqual([[NOT_LEADER], [NOT_LEADER], [NOT_LEADER]]);
  expect([barrier.passed.mock.calls.length, barrier.refused.mock.calls.length]).toEqual([0, 2]);
});
