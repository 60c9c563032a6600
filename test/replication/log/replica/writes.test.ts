/** The outcome of a write that does not reach the log at once, and the pause of writes for the cut of a backup. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../../../sim/limits.js';
import { UNLIMITED_DISK_SPACE } from '../../../../src/replication/disk-space-status.js';
import { TranslatedRequest } from '../../../../src/replication/log/replica/pending.js';
import { SLOT_MISSING, SLOT_MOVED } from '../../../../src/store/machine/roles.js';
import { bucketOf } from '../../../support/nodes/test-machine.js';
import { evalWords } from '../../../support/nodes/trial-machine.js';
import { failReplica, LEADERSHIP_LOST, NOT_LEADER, startGroup } from './small-group.js';

const LONG = 'v'.repeat(100);
const SCRIPT = evalWords('return redis.call("SET", KEYS[1], "new")', 'k');

describe('a leader that is deposed', () => {
  test('rejects each waiting write once, as not run unless it was proposed, and never proposes it later', () => {
    onTestFinished(changeLimits({ maxEntryBytes: 100, maxUncommittedBytes: 200, maxDelayedBytes: 600 }));
    const { world, leader, submit, isolate, heal, awaitOutcome } = startGroup();
    const { backlogBytes } = leader.replica;
    for (const round of ['first', 'second']) {
      isolate(leader);
      const writes = [LONG, LONG, LONG].map((value) => submit('APPEND', 'k', value));
      world.pass(250);
      writes.push(submit(...SCRIPT));
      expect(writes.map(awaitOutcome)).toEqual([LEADERSHIP_LOST, NOT_LEADER, NOT_LEADER, NOT_LEADER]);
      expect(leader.replica.pendingRequests).toBe(0);
      world.run('SET', 'k', round);
      heal();
      world.until('it leads again', () => leader.replica.leading);
      expect([world.run('APPEND', 'k', '!'), world.run('GET', 'k')]).toEqual([round.length + 1, `${round}!`]);
      expect(writes.map(({ outcomes }) => outcomes.length)).toEqual([1, 1, 1, 1]);
      expect(leader.replica.backlogBytes).toBe(backlogBytes);
    }
  });

  test('does not wait for the entry of a script when it leads again', () => {
    const { world, leader, submit, isolate, heal, awaitOutcome } = startGroup();
    isolate(leader);
    expect(awaitOutcome(submit(...SCRIPT))).toEqual(LEADERSHIP_LOST);
    heal();
    world.until('it leads again', () => leader.replica.leading);
    expect(awaitOutcome(submit('SET', 'k', 'later'))).toBe('+OK');
  });

  test('forgets the commands that it had collected, and opens their bucket again', () => {
    const { world, leader, submit, awaitOutcome } = startGroup();
    const write = (value: string) => {
      const request = world.request(['APPEND', 'k', value], { bucketId: 5 });
      leader.replica.enqueue(request);
      return request;
    };
    leader.buckets.set(5, bucketOf(5));
    const collected = [submit('APPEND', 'k', 'lost'), write('lost')];
    leader.replica.refusePending();
    expect(collected.map(({ outcome }) => outcome)).toEqual([NOT_LEADER, NOT_LEADER]);
    expect([awaitOutcome(write('a')), world.run('GET', 'k')]).toEqual([1, 'old']);
  });
});

test('a leader that hands over rejects writes as not run, also those that wait behind them', () => {
  const { world, leader, submit, isolate, heal, awaitOutcome } = startGroup();
  isolate(leader);
  leader.replica.handOver(leader.life.env.clock.monotonicMs());
  const writes = [submit('APPEND', 'k', 'a'), submit(...SCRIPT)];
  world.pass(5);
  expect(writes.map(({ outcome }) => outcome)).toEqual([NOT_LEADER, NOT_LEADER]);
  heal();
  expect([world.run('GET', 'k'), ...writes.map(awaitOutcome)]).toEqual(['old', NOT_LEADER, NOT_LEADER]);
});

describe('a write that has waited for capacity in the log', () => {
  function delay() {
    onTestFinished(changeLimits({ maxEntryBytes: 100, maxUncommittedBytes: 200, maxDelayedBytes: 300 }));
    const group = startGroup();
    const fill = () => {
      group.isolate(group.leader);
      group.submit('SET', 'k', LONG);
      return group.submit('SET', 'k', LONG, 'PX', 1000);
    };
    return { ...group, fill };
  }

  test('gets the time of its entry, and frees its place for the next one', () => {
    const { world, fill, heal, awaitOutcome } = delay();
    for (let round = 0; round < 2; round++) {
      const write = fill();
      world.pass(200);
      heal();
      expect(awaitOutcome(write)).toBe('+OK');
      expect(world.run('PTTL', 'k')).toBeGreaterThan(950);
    }
  });

  test('is rejected as not run if a handover begins', () => {
    const { world, leader, fill } = delay();
    const write = fill();
    leader.replica.handOver(leader.life.env.clock.monotonicMs());
    world.pass(50);
    expect(write.outcome).toEqual(NOT_LEADER);
  });

  test('stays out of the log while writes are held', () => {
    const { world, leader, fill, heal, awaitOutcome } = delay();
    const write = fill();
    leader.replica.cuts.holdWrites('backup', 500);
    heal();
    world.pass(400);
    expect([write.outcome, awaitOutcome(write)]).toEqual([undefined, '+OK']);
  });
});

describe('a script keeps its place among the writes', () => {
  const APPEND = evalWords('return redis.call("APPEND", KEYS[1], "s")', 'k');

  test.each([0, 1, 10])('that arrive %i ms apart while no entry is committed', (pauseMs) => {
    const { world, leader, submit, isolate, heal, awaitOutcome } = startGroup();
    isolate(leader);
    const writes = ['a', 'b', 'c', 's', 'd', 's', 'e'].map((letter) => {
      const write = letter === 's' ? submit(...APPEND) : submit('APPEND', 'k', letter);
      if (pauseMs > 0) world.pass(pauseMs);
      return write;
    });
    heal();
    expect([...writes.map(awaitOutcome), world.run('GET', 'k')]).toEqual([
      4,
      5,
      6,
      7,
      8,
      9,
      10,
      'oldabcsdse',
    ]);
  });

  test('after an earlier trial was rejected', () => {
    const { world, leader, submit, awaitOutcome } = startGroup();
    vi.spyOn(leader.replica.core, 'propose').mockReturnValueOnce({ accepted: false, reason: 'transferring' });
    expect(awaitOutcome(submit(...APPEND))).toEqual(NOT_LEADER);
    const script = submit(...APPEND);
    world.pass(1);
    expect([submit('APPEND', 'k', 'a'), script].map(awaitOutcome)).toEqual([5, 4]);
  });
});

test('a large entry waits each time until the log admits it', () => {
  onTestFinished(changeLimits({ maxEntryBytes: 100 }));
  const { world, leader, submit, awaitOutcome } = startGroup();
  const admissions: (() => void)[] = [];
  vi.spyOn(leader.life.log, 'admitLargeEntry').mockImplementation((admit) => void admissions.push(admit));
  for (let round = 0; round < 2; round++) {
    const write = submit('SET', 'k', LONG);
    world.pass(50);
    expect([write.outcome, admissions.length]).toEqual([undefined, 1]);
    admissions.pop()!();
    expect(awaitOutcome(write)).toBe('+OK');
  }
});

test('a large write that does not fit on the disk is rejected, and a small one is not', () => {
  const { leader, submit, awaitOutcome } = startGroup();
  leader.hasDiskSpace = false;
  const writes = [Buffer.alloc(1 << 20), 'small'].map((value) => submit('SET', 'k', value));
  expect(writes.map(awaitOutcome)).toEqual([{ refused: 'no-room' }, '+OK']);
});

test('a bucket is opened again if the log has rejected the batch that opened it', () => {
  const { world, leader, awaitOutcome } = startGroup();
  leader.buckets.set(5, bucketOf(5));
  vi.spyOn(leader.replica.core, 'propose').mockReturnValueOnce({ accepted: false, reason: 'transferring' });
  const outcomes = [1, 2].map(() => {
    const write = world.request(['INCR', 'k'], { bucketId: 5 });
    leader.replica.enqueue(write);
    return awaitOutcome(write);
  });
  expect(outcomes).toEqual([NOT_LEADER, 1]);
});

test('a third batch follows two that have been in flight for 100 ms', () => {
  const { world, leader, submit, isolate } = startGroup();
  const { lastIndex } = leader.replica.status();
  isolate(leader);
  const counts = [5, 5, 50, 80].map((durationMs, round) => {
    if (round < 3) submit('SET', 'k', 'v');
    world.pass(durationMs);
    return leader.replica.status().lastIndex - lastIndex;
  });
  expect(counts).toEqual([1, 2, 2, 3]);
});

test('a leader that has just started gives its peers a second to agree on the time before it proposes', () => {
  const { world, leader, submit, awaitOutcome } = startGroup();
  vi.spyOn(leader.replica.host.time, 'isAgreed', 'get').mockReturnValue(false);
  expect(leader.replica.cuts.holdWrites('backup', 100)).toBe(false);
  const script = submit(...SCRIPT);
  world.pass(200);
  expect(script.outcome).toBeUndefined();
  leader.replica.refusePending();
  const write = submit('SET', 'k', 'new');
  world.pass(200);
  expect([write.outcome, awaitOutcome(write)]).toEqual([undefined, '+OK']);
});

test.each([
  ['a write to a missing slot may have happened', 'SET', SLOT_MISSING, 'missing'],
  ['a write to a moved slot has not happened', 'SET', SLOT_MOVED, 'moved'],
  ['a read of a missing slot has changed nothing', 'GET', SLOT_MISSING, 'moved'],
])('when its entry is applied, %s', (_, name, reply, refused) => {
  const { world, leader, awaitOutcome } = startGroup();
  vi.spyOn(leader.replica.machine, 'apply').mockReturnValueOnce([reply]);
  const request = world.request(name === 'SET' ? [name, 'k', 'new'] : [name, 'k'], { throughLog: true });
  leader.replica.enqueue(request);
  expect(awaitOutcome(request)).toEqual({ refused });
});

test('a write to a slot that is missing is rejected before it enters the log', () => {
  const { leader, submit } = startGroup();
  vi.spyOn(leader.replica.machine, 'isSlotMissing').mockReturnValue(true);
  expect(submit('SET', 'k', 'new').outcome).toEqual({ refused: 'moved' });
});

test.each([
  [['n2'], [], '+OK'],
  [['n2', 'n3'], [], { refused: 'no-room' }],
  [['n2'], ['n3'], { refused: 'no-room' }],
])(
  'with the full disks %j and the silent members %j, a write needs a majority with space',
  (full, silent, outcome) => {
    const { world, leader, submit, awaitOutcome } = startGroup();
    const hasFreeSpace = (node: string): boolean => !full.includes(node);
    Object.assign(leader.replica.host.diskSpace, {
      ...UNLIMITED_DISK_SPACE,
      isLowAnywhere: true,
      hasFreeSpace,
    });
    for (const id of silent) world.member(id).crash();
    world.pass(400);
    expect([submit('SET', 'k', 'new'), submit('DEL', 'k')].map(awaitOutcome)).toEqual([outcome, 1]);
  },
);

test('a request whose times are translated keeps its id, its slots, its sender and its outcome', () => {
  const { world } = startGroup();
  const fields = { slotsTag: 7, sender: 'n2', followedTerm: 3, throughLog: true, bucketId: 5, done: true };
  const request = Object.assign(world.request(['GET', 'k']), fields);
  const translated = new TranslatedRequest(request, { ...request, restore: () => 1 });
  expect(translated).toMatchObject({ ...fields, requestId: request.requestId });
  translated.respond(0);
  translated.refuse('leadership-lost');
  expect(request.outcomes).toEqual([1, LEADERSHIP_LOST]);
});

describe('while writes are held for a backup', () => {
  function hold(forMs = 200) {
    const group = startGroup();
    const { cuts } = group.leader.replica;
    expect([cuts.holdWrites('backup', forMs), cuts.holdWrites('backup', forMs)]).toEqual([true, true]);
    /** Returns the outcomes of a cut: whether it was made. */
    const cut = (name = 'backup'): boolean[] => {
      const outcomes: boolean[] = [];
      cuts.cut(name, (aheadMs) => outcomes.push(aheadMs !== undefined));
      return outcomes;
    };
    return { ...group, cuts, cut };
  }

  test.each([
    ['command', ['SET', 'k', 'new']],
    ['script', SCRIPT],
  ])('a %s follows the cut', (_, words) => {
    const { world, cut, submit, awaitOutcome } = hold();
    const write = submit(...words);
    world.pass(100);
    const outcomes = cut();
    expect([...outcomes, write.outcome]).toEqual([undefined]);
    expect([awaitOutcome(write), outcomes]).toEqual(['+OK', [true]]);
  });

  test('the leader proposes no entry of its own', () => {
    const { world, leader, follower, cut } = hold(1000);
    const { lastIndex } = leader.replica.status();
    follower.replica.state.discard();
    world.pass(200);
    expect([leader.replica.status().lastIndex, cut()]).toEqual([lastIndex, []]);
  });

  test('another backup can neither hold, release nor cut, and a follower holds nothing', () => {
    const { world, follower, cuts, cut, submit } = hold();
    cuts.releaseWrites('other');
    expect([
      cuts.holdWrites('other', 1),
      follower.replica.cuts.holdWrites('backup', 1),
      cut('other'),
    ]).toEqual([false, false, [false]]);
    const write = submit('SET', 'k', 'new');
    world.pass(50);
    expect(write.outcome).toBeUndefined();
    cuts.releaseWrites('backup');
    world.pass(50);
    expect(write.outcome).toBe('+OK');
  });

  test.each<[string, (group: ReturnType<typeof hold>) => unknown]>([
    ['the hold has expired', ({ world }) => world.pass(200)],
    ['leadership was interrupted', ({ leader }) => leader.replica.refusePending()],
    ['the replica has failed', ({ world, leader }) => failReplica(world, leader)],
    ['a handover has begun', ({ leader }) => leader.replica.handOver(leader.life.env.clock.monotonicMs())],
    [
      'a batch has become full',
      ({ submit }) => [onTestFinished(changeLimits({ maxCommandsPerEntry: 1 })), submit('SET', 'k', 'new')],
    ],
  ])('no cut is made if %s', (_, change) => {
    const group = hold();
    change(group);
    expect(group.cut()).toEqual([false]);
  });

  test('a cut that is not committed fails when its leader steps down', () => {
    const { world, leader, cut, isolate } = hold();
    isolate(leader);
    const outcomes = cut();
    world.until('it steps down', () => !leader.replica.leading);
    expect(outcomes).toEqual([false]);
  });
});
