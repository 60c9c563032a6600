import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { toLogNumber } from '../../../src/replication/log/log-protocol.js';
import { RAFT } from '../../../src/replication/log/raft-protocol.js';
import { type Member, ReplicaWorld, TestRequest } from '../../support/nodes/replica-world.js';
import { bucketOf, type Word } from '../../support/nodes/test-machine.js';

/** Returns a follower of the current leader. */
function followerOf(world: ReplicaWorld) {
  const leader = world.leader();
  return world.members.find((member) => member !== leader)!;
}

test('a replica stores its log under its protocol number, and recovers it after a crash', () => {
  const protocol = { ...RAFT, number: 3 };
  const world = new ReplicaWorld({ seed: 'protocol', protocol });
  world.run('SET', 'k', 'v');
  for (const member of world.members) member.crash();
  for (const member of world.members) member.start();
  expect(world.run('GET', 'k')).toBe('v');
  expect(world.leader().replica.logNumber).toBe(toLogNumber(protocol, 1));
  expect(world.failures).toEqual([]);
});

describe('a leader', () => {
  test('applies commands in arrival order, batched into one entry per loop iteration', () => {
    const world = new ReplicaWorld({ seed: 'order' });
    const { replica } = world.leader();
    const before = replica.status().lastIndex;
    const requests = [1, 2, 3, 4].map((n) => world.request(['APPEND', 'k', String(n)]));
    for (const request of requests) replica.enqueue(request);
    expect(replica.pendingRequests).toBe(4);
    world.until('all are answered', () => requests.every(({ outcomes }) => outcomes.length > 0));
    expect(requests.map(({ outcome }) => outcome)).toEqual([1, 2, 3, 4]);
    expect(world.run('GET', 'k')).toBe('1234');
    expect(replica.status().lastIndex).toBe(before + 1);
    expect(replica.pendingRequests).toBe(0);
  });

  test('batches the commands that arrive while two entries are in flight into the next entry', () => {
    const world = new ReplicaWorld({ seed: 'gathered' });
    const { replica } = world.leader();
    const before = replica.status().lastIndex;
    const requests: TestRequest[] = [];
    const append = (): void => {
      const request = world.request(['APPEND', 'k', String(requests.length)]);
      requests.push(request);
      replica.enqueue(request);
    };
    append();
    world.until('the first is proposed', () => replica.status().lastIndex === before + 1);
    append();
    world.until('the second is proposed', () => replica.status().lastIndex === before + 2);
    expect(requests[0]!.outcomes).toEqual([]);
    for (let n = 0; n < 5; n++) append();
    world.until('all are answered', () => requests.every(({ outcomes }) => outcomes.length > 0));
    expect(requests.map(({ outcome }) => outcome)).toEqual([1, 2, 3, 4, 5, 6, 7]);
    expect(replica.status().lastIndex).toBe(before + 3);
  });

  test('splits a batch at maxCommandsPerEntry', () => {
    onTestFinished(changeLimits({ maxCommandsPerEntry: 3 }));
    const world = new ReplicaWorld({ seed: 'full' });
    const { replica } = world.leader();
    const before = replica.status().lastIndex;
    const requests = Array.from({ length: 8 }, (_, n) => world.request(['APPEND', 'k', String(n)]));
    for (const request of requests) replica.enqueue(request);
    expect(replica.status().lastIndex).toBe(before + 2);
    world.until('all are answered', () => requests.every(({ outcomes }) => outcomes.length > 0));
    expect(world.run('GET', 'k')).toBe('01234567');
    expect(replica.status().lastIndex).toBe(before + 3);
  });

  test('queues writes in order at the limit of uncommitted bytes, and rejects the excess', () => {
    onTestFinished(changeLimits({ maxEntryBytes: 100, maxUncommittedBytes: 300, maxDelayedBytes: 1000 }));
    const world = new ReplicaWorld({ seed: 'delayed' });
    const { replica } = world.leader();
    const before = replica.status().lastIndex;
    const requests = Array.from({ length: 12 }, () => world.request(['APPEND', 'k', 'v'.repeat(100)]));
    for (const request of requests) replica.enqueue(request);
    expect(replica.status().lastIndex).toBeLessThan(before + 4);
    world.until('all are answered', () => requests.every(({ outcomes }) => outcomes.length > 0));
    const outcomes = requests.map(({ outcome }) => outcome);
    const taken = outcomes.filter((outcome) => typeof outcome === 'number');
    expect(taken).toEqual(taken.map((_, i) => 100 * (i + 1)));
    expect(taken.length).toBeGreaterThan(6);
    expect(outcomes.slice(taken.length)).toEqual(
      outcomes.slice(taken.length).map(() => ({ refused: 'overloaded' })),
    );
    expect(taken.length).toBeLessThan(12);
    expect(replica.pendingRequests).toBe(0);
  });

  test('does not let a read see a write that arrived after it', () => {
    const world = new ReplicaWorld({ seed: 'reads' });
    world.run('SET', 'k', 'old');
    const { replica } = world.leader();
    for (let round = 0; round < 50; round++) {
      const before = world.request(['GET', 'k']);
      const write = world.request(['SET', 'k', `new-${round}`]);
      const after = world.request(['GET', 'k'], { throughLog: true });
      for (const request of [before, write, after]) replica.enqueue(request);
      world.until('the last is answered', () => after.outcomes.length > 0 && before.outcomes.length > 0);
      expect(before.outcome).toBe(round === 0 ? 'old' : `new-${round - 1}`);
      expect(after.outcome).toBe(`new-${round}`);
    }
  });

  test('spreads slow reads over several loop iterations, in order and before a later write', () => {
    const world = new ReplicaWorld({ seed: 'slow reads' });
    world.run('SET', 'k', 'old');
    const { replica, env } = world.leader().life;
    const { clock } = env;
    const monotonicMs = clock.monotonicMs.bind(clock);
    let spentMs = 0;
    vi.spyOn(clock, 'monotonicMs').mockImplementation(() => monotonicMs() + spentMs);
    const answered: { read: number; turn: number }[] = [];
    const reads = Array.from({ length: 10 }, (_, read) => {
      const request = world.request(['GET', 'k']);
      const answer = request.respond.bind(request);
      request.respond = (reply) => {
        spentMs += 2;
        answered.push({ read, turn: world.scheduler.steps });
        answer(reply);
      };
      return request;
    });
    const write = world.request(['SET', 'k', 'new']);
    for (const request of [...reads, write]) replica.enqueue(request);
    world.until('the write is answered', () => write.outcomes.length > 0);
    expect(reads.map(({ outcome }) => outcome)).toEqual(reads.map(() => 'old'));
    expect(answered.map(({ read }) => read)).toEqual(reads.map((_, read) => read));
    expect(new Set(answered.map(({ turn }) => turn)).size).toBe(4);
  });

  test('skips a read that its caller has abandoned', () => {
    const world = new ReplicaWorld({ seed: 'given up' });
    const { replica } = world.leader();
    const [abandoned, read] = [world.request(['GET', 'k']), world.request(['GET', 'k'])];
    for (const request of [abandoned, read]) replica.enqueue(request);
    abandoned.done = true;
    world.until('the one behind it is answered', () => read.outcomes.length > 0);
    expect(abandoned.outcomes).toEqual([]);
  });

  test('executes a retried command with the same request id once', () => {
    const world = new ReplicaWorld({ seed: 'once' });
    const { replica } = world.leader();
    const first = world.request(['INCR', 'n']);
    const again = new TestRequest(['INCR', 'n'], first.requestId);
    replica.enqueue(first);
    world.until('it is answered', () => first.outcomes.length > 0);
    replica.enqueue(again);
    world.until('it is answered again', () => again.outcomes.length > 0);
    expect([first.outcome, again.outcome, world.run('GET', 'n')]).toEqual([1, 1, '1']);
  });

  test('logs the creation of a bucket before the first command on it', () => {
    const world = new ReplicaWorld({ seed: 'bucket' });
    const leader = world.leader();
    leader.buckets.set(5, bucketOf(5));
    const requests = [
      ['SET', 'k', 'x'],
      ['GET', 'k'],
    ].map((words) => world.request(words, { bucketId: 5 }));
    for (const request of requests) leader.replica.enqueue(request);
    world.until('they are answered', () => requests.every(({ outcomes }) => outcomes.length > 0));
    expect(requests.map(({ outcome }) => outcome)).toEqual(['+OK', 'x']);
    world.agree();
    // Members whose map does not know the bucket have it all the same: the log says so.
    for (const { replica } of world.members) expect(replica.machine.buckets.has(5)).toBe(true);
  });

  test('rejects a request as "behind" if its cluster map lacks the bucket', () => {
    const world = new ReplicaWorld({ seed: 'behind' });
    const request = world.request(['SET', 'k', 'x'], { bucketId: 7 });
    world.leader().replica.enqueue(request);
    expect(request.outcome).toEqual({ refused: 'behind' });
  });

  test('logs the bucket changes and drops of the cluster map', () => {
    const world = new ReplicaWorld({ seed: 'follow' });
    for (const member of world.members) member.buckets.set(5, bucketOf(5));
    world.leader();
    world.until('it is open', () => world.members.every(({ replica }) => replica.machine.buckets.has(5)));
    for (const member of world.members) member.buckets.set(5, bucketOf(5, 9000));
    world.until('it is changed', () =>
      world.members.every(({ replica }) => replica.machine.buckets.get(5)?.ttlMs === 9000),
    );
    for (const member of world.members) member.buckets.delete(5);
    world.until('it is gone', () => world.members.every(({ replica }) => !replica.machine.buckets.has(5)));
    world.pass(200);
    const { lastIndex } = world.leader().replica.status();
    world.pass(1000);
    expect(world.leader().replica.status().lastIndex).toBe(lastIndex);
  });

  test('answers pending reads on a bucket that is being dropped', () => {
    const world = new ReplicaWorld({ seed: 'dropped' });
    for (const member of world.members) member.buckets.set(5, bucketOf(5));
    const leader = world.leader();
    world.until('it is open', () => leader.replica.machine.buckets.has(5));
    const answers: unknown[] = [];
    for (const member of world.members) member.buckets.delete(5);
    world.until('it is gone', () => {
      const read = world.request(['GET', 'k'], { bucketId: 5 });
      leader.replica.enqueue(read);
      answers.push(read);
      return !leader.replica.machine.buckets.has(5);
    });
    world.until('all reads are answered', () =>
      answers.every((read) => read instanceof TestRequest && read.outcomes.length === 1),
    );
  });

  test('removes expired keys through the log, on every member', () => {
    const world = new ReplicaWorld({ seed: 'expiry' });
    for (let i = 0; i < 20; i++) world.run('SET', `k${i}`, 'x', 'PX', 500);
    world.run('SET', 'kept', 'x');
    expect(world.leader().replica.machine.buckets.size).toBe(1);
    world.pass(3000);
    world.agree();
    for (const member of world.members) expect(member.digests().size).toBe(1);
    expect(world.run('GET', 'k3')).toBe(null);
  });

  test('advances log time before it reports a key as expired', () => {
    const world = new ReplicaWorld({ seed: 'clock' });
    world.run('SET', 'k', 'x', 'PX', 40);
    const { replica } = world.leader();
    const seen: unknown[] = [];
    world.until('it has expired', () => {
      const read = world.request(['GET', 'k']);
      replica.enqueue(read);
      world.until('it is answered', () => read.outcomes.length > 0);
      seen.push(read.outcome);
      if (read.outcome === null)
        expect(replica.machine.logTimeMs).toBeGreaterThanOrEqual(1_700_000_000_000 + 40);
      return read.outcome === null;
    });
    expect(seen.slice(0, -1).every((value) => value === 'x')).toBe(true);
  });

  test('rejects all pending requests when it is deposed, and marks writes as possibly applied', () => {
    const world = new ReplicaWorld({ seed: 'lost' });
    const leader = world.leader();
    world.run('SET', 'k', 'x');
    const number = world.members.indexOf(leader);
    for (const [other] of world.members.entries()) {
      world.fabric.block(number, other);
      world.fabric.block(other, number);
    }
    const write = world.request(['SET', 'k', 'y']);
    const read = world.request(['GET', 'k']);
    leader.replica.enqueue(write);
    leader.replica.enqueue(read);
    world.until('both are rejected', () => write.outcomes.length > 0 && read.outcomes.length > 0);
    expect(write.outcome).toEqual({ refused: 'leadership-lost' });
    expect(read.outcome).toEqual({ refused: 'not-leader' });
    const late = world.request(['SET', 'k', 'z']);
    leader.replica.enqueue(late);
    expect(late.outcome).toEqual({ refused: 'not-leader' });
    world.fabric.healAll();
    world.agree();
  });

  test('transfers leadership to an up-to-date member', () => {
    const world = new ReplicaWorld({ seed: 'heir' });
    const leader = world.leader();
    world.run('SET', 'k', 'x');
    leader.replica.handOver(leader.life.env.clock.monotonicMs());
    world.until('another leads', () => world.leader() !== leader);
    expect(world.run('GET', 'k')).toBe('x');
  });

  test('is the preferred member again once that one has restarted', () => {
    const world = new ReplicaWorld({ seed: 'preference' });
    const first = world.members[0]!;
    world.until('it leads', () => first.replica.leading);
    first.crash();
    world.until('another leads', () => world.running.some(({ replica }) => replica.leading));
    world.run('SET', 'k', 'x');
    first.start();
    world.until('it leads again', () => first.replica.leading);
    expect(world.run('GET', 'k')).toBe('x');
  });
});

test('a write that arrives during the sync of an earlier one is acknowledged only after its own', () => {
  const world = new ReplicaWorld({ seed: 'two-syncs', syncStrategy: 'background' });
  world.run('SET', 'k', 'x');
  world.agree();
  const disks = world.members.map(({ machine }) => machine.disk);
  for (const disk of disks) disk.hang();
  const requests = ['a', 'b'].map((key) => world.request(['SET', key, 'v']));
  for (const request of requests) {
    world.leader().replica.enqueue(request);
    world.pass(10);
  }
  for (const disk of disks) {
    disk.resume();
    disk.stallUntil(world.scheduler.nowMs + 50);
  }
  world.until('both are answered', () => requests.every(({ outcomes }) => outcomes.length > 0));
  for (const member of world.members) member.crash();
  for (const member of world.members) member.start();
  expect(world.run('MGET', 'a', 'b')).toEqual(['v', 'v']);
});

describe('a follower', () => {
  test('rejects a write as not-leader', () => {
    const world = new ReplicaWorld({ seed: 'follower' });
    const { replica } = followerOf(world);
    const request = world.request(['SET', 'k', 'x']);
    replica.enqueue(request);
    expect(request.outcome).toEqual({ refused: 'not-leader' });
  });

  test('serves linearizable reads with a read index from the leader', () => {
    const world = new ReplicaWorld({ seed: 'follower-reads' });
    for (let round = 0; round < 20; round++) {
      world.run('SET', 'k', round);
      const read = world.request(['GET', 'k']);
      followerOf(world).replica.reads.enqueueFollowerRead(read);
      world.until('it is answered', () => read.outcomes.length > 0);
      expect(read.outcome).toBe(String(round));
    }
  });

  test('serves stale reads immediately from its local state', () => {
    const world = new ReplicaWorld({ seed: 'stale-reads' });
    world.run('SET', 'k', 'x');
    world.agree();
    const { replica } = followerOf(world);
    for (const [words, expected] of [
      [['GET', 'k'], 'x'],
      [['GET', 'none'], null],
    ] as [Word[], unknown][]) {
      const read = world.request(words);
      replica.reads.readStale(read);
      expect(read.outcome).toBe(expected);
    }
    const unknown = world.request(['GET', 'k'], { bucketId: 9 });
    replica.reads.readStale(unknown);
    expect(unknown.outcome).toEqual({ refused: 'not-leader' });
  });

  test('rejects a read as "behind" if its state does not have the bucket yet', () => {
    const world = new ReplicaWorld({ seed: 'new-bucket' });
    world.run('SET', 'k', 'x');
    const follower = followerOf(world);
    follower.buckets.set(5, bucketOf(5));
    const read = world.request(['GET', 'k'], { bucketId: 5 });
    follower.replica.reads.enqueueFollowerRead(read);
    world.until('it is rejected', () => read.outcomes.length > 0);
    expect(read.outcome).toEqual({ refused: 'behind' });
  });

  test('reads committed entries back from its log in batches after a pause in applying', () => {
    onTestFinished(changeLimits({ maxCommittedBytesPerIteration: 300, logCacheBytes: 200 }));
    const world = new ReplicaWorld({ seed: 'portions', checkpointIntervalMs: 100 });
    const follower = followerOf(world);
    for (let round = 0; round < 3; round++) {
      world.run('SET', 'k', 'x');
      world.agree();
      follower.mayApply = false;
      for (let i = 0; i < 40; i++) world.run('APPEND', `k${i % 7}`, `${round}/${i}`);
      world.pass(300);
      follower.mayApply = true;
      world.agree();
    }
    follower.mayApply = false;
    for (let i = 0; i < 40; i++) world.run('APPEND', `k${i % 7}`, String(i));
    follower.crash();
    follower.mayApply = true;
    follower.start();
    world.agree();
  });

  test('pauses applying under checkpoint backpressure, and then catches up', () => {
    const world = new ReplicaWorld({ seed: 'full' });
    const follower = followerOf(world);
    world.run('SET', 'k', 'x');
    world.agree();
    follower.mayApply = false;
    const { appliedIndex } = follower.replica;
    for (let i = 0; i < 50; i++) world.run('SET', `k${i}`, 'x');
    world.pass(200);
    expect(follower.replica.appliedIndex).toBe(appliedIndex);
    expect(follower.replica.applyBacklog).toBe(true);
    follower.mayApply = true;
    world.agree();
    expect(follower.replica.applyBacklog).toBe(false);
  });
});

test.each([
  { members: 1, keeps: 'only the entries for rebuilding a damaged checkpoint' },
  { members: 3, keeps: 'more entries, for absent members' },
])('a replica in a group of $members retains $keeps', ({ members }) => {
  onTestFinished(changeLimits({ retainedLogBytesAlone: 0 }));
  const world = new ReplicaWorld({ seed: 'kept', members, checkpointIntervalMs: 100 });
  const { replica } = world.leader();
  const write = (): number => {
    world.run('SET', 'k', 'x');
    return replica.appliedIndex;
  };
  const first = write();
  world.until('it is on the disk', () => replica.checkpointIndex >= first);
  const second = write();
  world.until('that is, too', () => replica.checkpointIndex >= second);
  expect(replica.groupLog.firstIndex()).toBeLessThanOrEqual(second);
  world.pass(500);
  expect(replica.groupLog.firstIndex() > second).toBe(members === 1);
});

describe('a restarted replica', () => {
  test('has all acknowledged writes after all members lose their unsynced data', () => {
    for (const mode of ['lose', 'tear', 'keep'] as const) {
      const world = new ReplicaWorld({ seed: `restart-${mode}`, checkpointIntervalMs: 200 });
      for (let i = 0; i < 40; i++) world.run('SET', `k${i}`, i);
      for (const member of world.members) member.crash(mode);
      for (const member of world.members) member.start();
      for (let i = 0; i < 40; i++) expect(world.run('GET', `k${i}`)).toBe(String(i));
      world.agree();
    }
  });
});

describe('a follower with an entry to sync', () => {
  /** Commits a first write, and proposes a second one. The append of the second tells the follower that the first is committed. */
  function writeTwice(world: ReplicaWorld): number {
    const { replica } = world.leader();
    world.agree();
    // The writes fall between two ticks, so no heartbeat brings the commit index earlier.
    world.pass(42);
    world.run('SET', 'k', 'first');
    const firstIndex = replica.appliedIndex;
    replica.enqueue(world.request(['SET', 'k', 'second']));
    return firstIndex;
  }

  /** Holds back the end of the member's syncs. Returns a function that ends them. */
  function holdSyncs({ life: { log } }: Member): () => void {
    const held: Parameters<typeof log.commit>[0][] = [];
    const spy = vi.spyOn(log, 'commit').mockImplementation((onDurable) => void held.push(onDurable));
    return () => {
      spy.mockRestore();
      for (const onDurable of held) log.commit(onDurable);
    };
  }

  /** Returns a follower that knows of a committed write, and waits for the sync of the next one. */
  function startSlowSync(world: ReplicaWorld) {
    const follower = followerOf(world);
    const firstIndex = writeTwice(world);
    world.until('the follower has the first write', () => follower.replica.status().lastIndex === firstIndex);
    world.until('the follower has synced it', () => !follower.life.driver.isSyncing);
    const endSyncs = holdSyncs(follower);
    world.until('the follower syncs the second write', () => follower.life.driver.isSyncing);
    expect(follower.replica.status().commitIndex).toBe(firstIndex);
    expect(follower.replica.appliedIndex).toBe(firstIndex - 1);
    return { follower, firstIndex, endSyncs };
  }

  test('sends its acknowledgement of an entry before it applies the previous one', () => {
    const world = new ReplicaWorld({ seed: 'acknowledge', members: 2 });
    const { follower, firstIndex, endSyncs } = startSlowSync(world);
    const { hub } = follower.life;
    const { machine } = follower.replica;
    const events: string[] = [];
    const apply = machine.apply.bind(machine);
    const framesBefore = hub.statistics().framesSent;
    vi.spyOn(machine, 'apply').mockImplementation((index, ...rest) => {
      events.push(`entry ${index} after ${hub.statistics().framesSent - framesBefore} frame`);
      return apply(index, ...rest);
    });
    endSyncs();
    world.until('the follower applies', () => events.length > 0);
    expect(events).toEqual([`entry ${firstIndex} after 1 frame`]);
    world.agree();
  });

  test('applies committed entries while its sync is still running', () => {
    const world = new ReplicaWorld({ seed: 'slow sync', members: 2 });
    const { follower, firstIndex } = startSlowSync(world);
    world.pass(21);
    expect(follower.life.driver.isSyncing).toBe(true);
    expect(follower.replica.appliedIndex).toBe(firstIndex);
  });

  test('serves a read without waiting for its sync', () => {
    const world = new ReplicaWorld({ seed: 'read', members: 2 });
    const { follower } = startSlowSync(world);
    const read = world.request(['GET', 'k']);
    follower.replica.reads.enqueueFollowerRead(read);
    world.pass(10);
    expect(follower.life.driver.isSyncing).toBe(true);
    expect(read.outcome).toBe('first');
  });
});

test('the votes that have elected a leader survive a power failure before its first entry', () => {
  const world = new ReplicaWorld({ seed: 'votes' });
  world.leader().crash();
  const voters = world.running;
  world.until('another leads', () => voters.some(({ replica }) => replica.leading));
  const { term, member: votedFor, logNumber } = voters.find(({ replica }) => replica.leading)!.replica;
  for (const voter of voters) voter.crash();
  for (const voter of voters) {
    voter.start();
    expect(voter.life.log.group(logNumber).recovered.hardState).toEqual({ term, votedFor });
  }
});

test('a follower measures the staleness of its state from the request for a read index, not from the reply', () => {
  const world = new ReplicaWorld({ seed: 'late proof' });
  world.run('SET', 'k', 'old');
  const follower = followerOf(world);
  follower.mayApply = false;
  world.run('SET', 'k', 'new');
  const read = (maxStalenessMs: number): TestRequest => {
    const request = world.request(['GET', 'k']);
    follower.replica.reads.readRecent(request, maxStalenessMs);
    return request;
  };
  const first = read(100);
  world.pass(500);
  follower.mayApply = true;
  follower.replica.markDirty();
  world.until('it is answered', () => first.outcomes.length > 0);
  expect([first.outcome, read(100).outcome, read(10_000).outcome]).toEqual(['new', undefined, 'new']);
});
