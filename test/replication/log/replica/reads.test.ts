/** When a replica may answer a read from its own state, and when it must wait or reject it. */
import { describe, expect, test, vi } from 'vitest';
import { MESSAGE } from '../../../../src/peers/frame.js';
import { PendingReads } from '../../../../src/replication/log/replica/reads/pending-reads.js';
import { ManualClock } from '../../../support/fakes/manual-env.js';
import type { Member, TestRequest } from '../../../support/nodes/replica-world.js';
import { bucketOf, type Word } from '../../../support/nodes/test-machine.js';
import { NOT_LEADER, startGroup } from './small-group.js';

type Kind = 'follower' | 'stale' | 'recent';
const KINDS: Kind[] = ['follower', 'stale', 'recent'];
const MAX_STALENESS_MS = 200;

function start() {
  const group = startGroup();
  const read = (kind: Kind, request = group.world.request(['GET', 'k'])): TestRequest => {
    const { reads } = group.follower.replica;
    if (kind === 'follower') reads.enqueueFollowerRead(request);
    else if (kind === 'stale') reads.readStale(request);
    else reads.readRecent(request, MAX_STALENESS_MS);
    return request;
  };
  return { ...group, read };
}

function shiftClock(
  { life: { env } }: Member,
  method: 'wallMs' | 'monotonicMs',
  getShiftMs: () => number,
): void {
  const read = env.clock[method].bind(env.clock);
  vi.spyOn(env.clock, method).mockImplementation(() => read() + getShiftMs());
}

describe('a follower', () => {
  test.each(KINDS)('rejects a %s read while it has no state', (kind) => {
    const { follower, read, awaitOutcome } = start();
    awaitOutcome(read('recent'));
    follower.replica.state.discard();
    expect(read(kind).outcome).toEqual(NOT_LEADER);
  });

  test('answers a read that has passed its barrier only from the state that replaces a lost one', () => {
    const { world, follower, read, awaitOutcome } = start();
    const request = read('follower');
    follower.replica.state.discard();
    world.run('SET', 'k', 'new');
    expect(awaitOutcome(request)).toBe('new');
  });

  test.each<Kind>(['follower', 'recent'])(
    'leaves a %s read of an expired key to the leader, until the log has that time',
    (kind) => {
      const { world, follower, leader, read, awaitOutcome, untilApplied } = start();
      vi.spyOn(leader.replica.machine.retention, 'findExpired').mockReturnValue(false);
      world.run('SET', 'k', 'new', 'PX', 100);
      untilApplied();
      expect(awaitOutcome(read(kind))).toBe('new');
      world.pass(150);
      expect([awaitOutcome(read(kind)), read('stale').outcome]).toEqual([NOT_LEADER, 'new']);
      expect(follower.replica.pendingRequests).toBe(0);
    },
  );

  test.each(KINDS)('rejects a %s read for another set of slots', (kind) => {
    const { world, follower, read, awaitOutcome } = start();
    const slotsTag = follower.replica.machine.slotTable.tag + 1;
    const request = Object.assign(world.request(['GET', 'k']), { slotsTag });
    expect(awaitOutcome(read(kind, request))).toEqual(kind === 'stale' ? NOT_LEADER : { refused: 'moved' });
  });

  test('rejects a read of a dropped bucket for good', () => {
    const { world, follower, read, awaitOutcome } = start();
    follower.buckets.set(5, bucketOf(5));
    const [known, dropped] = [5, 6].map((bucketId) =>
      read('recent', world.request(['GET', 'k'], { bucketId })),
    );
    expect(awaitOutcome(known!)).toEqual({ refused: 'behind' });
    expect(JSON.stringify(awaitOutcome(dropped!))).toContain('dropped');
  });
});

describe('a read with a bound on staleness', () => {
  test.each([
    ['wallMs', MAX_STALENESS_MS],
    ['wallMs', -2 * MAX_STALENESS_MS],
    ['monotonicMs', MAX_STALENESS_MS],
  ] as const)('needs the leader again once %s has moved by %i', (method, shiftMs) => {
    const { follower, read, awaitOutcome } = start();
    awaitOutcome(read('recent'));
    expect(read('recent').outcome).toBe('old');
    shiftClock(follower, method, () => shiftMs);
    expect(read('recent').outcome).toBeUndefined();
  });

  test('asks the leader about a bucket that the state does not have yet', () => {
    const { world, read, awaitOutcome } = start();
    awaitOutcome(read('recent'));
    expect(read('recent', world.request(['GET', 'k'], { bucketId: 5 })).outcome).toBeUndefined();
  });

  test('is not made recent by a request that the leader has not confirmed', () => {
    const { follower, read, isolate, awaitOutcome } = start();
    isolate(follower);
    const first = read('recent');
    expect([read('recent').outcome, awaitOutcome(first), read('recent').outcome]).toEqual([
      undefined,
      NOT_LEADER,
      undefined,
    ]);
  });

  test('is not served by a state that is older than the confirmed one', () => {
    const { follower, read, awaitOutcome } = start();
    awaitOutcome(read('recent'));
    follower.replica.state.appliedIndex--;
    expect(read('recent').outcome).toBeUndefined();
  });
});

describe('reads that take long', () => {
  /** Returns a group whose members take 60 ms for each reply to such a read. */
  function startSlow() {
    const group = start();
    const spentMs = new Map<Member, number>();
    for (const member of group.world.members)
      shiftClock(member, 'monotonicMs', () => spentMs.get(member) ?? 0);
    const slow = (member: Member, words: Word[] = ['LRANGE', '{k}list', 0, -1]): TestRequest => {
      const request = group.world.request(words);
      const respond = request.respond.bind(request);
      request.respond = (reply) => {
        spentMs.set(member, (spentMs.get(member) ?? 0) + 60);
        respond(reply);
      };
      return request;
    };
    return { ...group, slow };
  }

  test('wait for later ticks, and see no write that came after them', () => {
    const { world, leader, slow, submit, awaitOutcome } = startSlow();
    const reads = [1, 2, 3].map(() => slow(leader));
    for (const read of reads) leader.replica.enqueue(read);
    const write = submit('RPUSH', '{k}list', 'a');
    world.until('the first is answered', () => reads[0]!.outcomes.length > 0);
    world.pass(1);
    expect([reads[2]!.outcome, leader.replica.isIdle]).toEqual([undefined, false]);
    expect([awaitOutcome(write), ...reads.map(({ outcome }) => outcome)]).toEqual([1, [], [], []]);
  });

  test.each([[['GET', 'k']], [['LRANGE', '{k}list', 0, -1]]])(
    'such as %j see no later write whose commit has confirmed them',
    (words) => {
      const { world, leader, slow, submit, awaitOutcome } = startSlow();
      world.filter = ({ kind }) => kind !== MESSAGE.heartbeat;
      const reads = [1, 2, 3].map(() => slow(leader, words));
      for (const read of reads) leader.replica.enqueue(read);
      const isList = words[0] === 'LRANGE';
      awaitOutcome(isList ? submit('RPUSH', '{k}list', 'a') : submit('SET', 'k', 'new'));
      expect(reads.map(({ outcome }) => outcome)).toEqual(reads.map(() => (isList ? [] : 'old')));
    },
  );

  test('that are stale let the entries pass that were committed before them, and no later ones', () => {
    const { world, follower, slow, read, awaitOutcome } = startSlow();
    const { replica } = follower;
    follower.mayApply = false;
    world.run('RPUSH', '{k}list', 'a');
    world.until('the follower has a backlog', () => replica.applyBacklog);
    const reads = [1, 2, 3].map(() => read('stale', slow(follower)));
    follower.mayApply = true;
    world.leader().replica.enqueue(world.request(['RPUSH', '{k}list', 'b']));
    expect([reads[0]!, reads[2]!].map(awaitOutcome)).toEqual([[], ['a']]);
  });

  test('are dropped if their client has left', () => {
    const { follower, slow, read } = startSlow();
    vi.spyOn(follower.replica.host.busy.abandoned, 'has').mockReturnValue(true);
    expect(JSON.stringify(read('stale', slow(follower)).outcome)).toContain('no answer in time');
  });

  test('keep later stale reads behind them', () => {
    const { follower, slow, read, awaitOutcome } = startSlow();
    const reads = [read('stale', slow(follower)), read('stale', slow(follower)), read('stale')];
    expect(reads.map(({ outcome }) => outcome)).toEqual([[], undefined, undefined]);
    expect([awaitOutcome(reads[2]!), reads[1]!.outcome]).toEqual(['old', []]);
  });

  test.each([
    ['leadership ends, except for stale ones', false, []],
    ['the state is lost', true, NOT_LEADER],
  ])('are rejected once when %s', (_, losesState, staleOutcome) => {
    const { world, leader, slow } = startSlow();
    const { replica } = leader;
    const [first, second, stale] = [slow(leader), slow(leader), slow(leader)];
    for (const read of [first, second]) replica.enqueue(read);
    world.until('the first is answered', () => first.outcomes.length > 0);
    world.pass(1);
    replica.reads.readStale(stale);
    if (losesState) replica.state.discard();
    else replica.refusePending();
    expect(second.outcome).toEqual(NOT_LEADER);
    world.run('SET', 'k', 'new');
    expect([second.outcome, stale.outcome]).toEqual([NOT_LEADER, staleOutcome]);
  });
});

test('a barrier passes once its index is applied, or is rejected, and ends only once', () => {
  const events: string[] = [];
  const reads = new PendingReads<never>(new ManualClock(), { serveRead: () => {}, refuseRead: () => {} });
  const add = (name: string): number =>
    reads.addBarrier({
      passed: () => events.push(`${name} passed`),
      refused: () => events.push(`${name} rejected`),
    });
  const indexes = [0, 5, 6, -1];
  for (const index of indexes) {
    const id = add(String(index));
    reads.settle(id, index);
    reads.settle(id, index);
  }
  reads.serve(4);
  reads.refuseAfter(5);
  expect(events.splice(0)).toEqual(['-1 rejected', '0 passed', '6 rejected']);
  reads.serve(6);
  expect([events, reads.isNoneReady]).toEqual([['5 passed'], true]);
});

test.each([false, true])(
  'a barrier of a leader passes only if a majority confirms it (cut off: %s)',
  (isCutOff) => {
    const { world, leader, isolate } = start();
    if (isCutOff) isolate(leader);
    const events: string[] = [];
    leader.replica.awaitUpToDate({
      passed: () => events.push('passed'),
      refused: () => events.push('rejected'),
    });
    world.pass(isCutOff ? 1000 : 5);
    expect(events).toEqual([isCutOff ? 'rejected' : 'passed']);
  },
);
