/** When a read is released or rejected, and how long a lease lasts (thesis 6.4). */
import { describe, expect, it, onTestFinished } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import type { ReadReady } from '../../../src/protocol/log-core.js';
import type { LogCoreOptions } from '../../../src/protocol/log-core-options.js';
import type { RaftMessage } from '../../../src/protocol/raft/types.js';
import {
  accepted,
  append,
  Bench,
  configured,
  entry,
  heartbeat,
  heartbeatResponse,
  leadingBench,
  listSent,
  voteRequest,
} from './bench.js';

const FIVE = ['n1', 'n2', 'n3', 'n4', 'n5'];
const LEASES = { leaseReads: true };

function read(bench: Bench, id: number): readonly ReadReady[] {
  bench.core.requestRead(id, bench.nowMs);
  return bench.take().readsReady;
}

/** Returns the reads that a message releases or rejects. */
function deliver(bench: Bench, from: string, message: RaftMessage): readonly ReadReady[] {
  bench.core.step(from, message, bench.nowMs);
  return bench.take().readsReady;
}

/** Lets n3 lead for a term, and elects n1 again, by a transfer. */
function leadAgain(bench: Bench): void {
  bench.step('n3', heartbeat(2));
  bench.step('n3', { kind: 'timeout-now', term: 2 });
  bench.step('n2', { kind: 'vote-response', term: 3, granted: true });
  bench.step('n2', accepted(3, 2));
}

describe('a read at the leader', () => {
  it.each([false, true])(
    'waits for the first commit of the term, although a round is confirmed (leases: %s)',
    (leaseReads) => {
      const bench = new Bench({ terms: [1], options: { leaseReads } });
      bench.lead();
      read(bench, 1);
      expect([...deliver(bench, 'n2', heartbeatResponse(2, 1)), ...read(bench, 2)]).toEqual([]);
      expect(bench.core.pairReads.confirm('n2', 2)).toBeUndefined();
      expect(deliver(bench, 'n2', accepted(2, 2))).toEqual([{ id: 1, index: 2 }]);
    },
  );

  it('is not confirmed by a round that was opened before it, and opens the next one at once', () => {
    const bench = leadingBench();
    for (const id of [1, 2, 3]) read(bench, id);
    for (const [round, ids] of [
      [1, [1]],
      [2, [2, 3]],
    ] as const)
      expect(deliver(bench, 'n2', heartbeatResponse(1, round)).map(({ id }) => id)).toEqual(ids);
  });

  it('keeps its round when a commit releases an earlier read', () => {
    const bench = leadingBench();
    read(bench, 1);
    bench.propose('a');
    bench.persist();
    read(bench, 2);
    bench.elapse(20);
    expect(deliver(bench, 'n2', accepted(1, 2))).toEqual([{ id: 1, index: 1 }]);
    bench.elapse(20);
    expect(deliver(bench, 'n2', heartbeatResponse(1, 2))).toEqual([{ id: 2, index: 1 }]);
  });

  it('is not confirmed by a learner, a minority, a repeated response or one of an earlier term', () => {
    const configuration = { index: 0, configuration: { voters: FIVE, outgoing: [], learners: ['n6'] } };
    const bench = leadingBench({ terms: [1], options: { configuration } });
    read(bench, 1);
    for (const [id, term] of [
      ['n6', 2],
      ['n2', 2],
      ['n2', 2],
      ['n3', 1],
    ] as const)
      expect(deliver(bench, id, heartbeatResponse(term, 1))).toEqual([]);
    expect(deliver(bench, 'n3', heartbeatResponse(2, 1))).toEqual([{ id: 1, index: 2 }]);
  });

  it('is rejected once when leadership ends, and needs a new round in the next term', () => {
    const bench = leadingBench();
    for (const round of [1, 2]) {
      read(bench, round);
      bench.step('n2', heartbeatResponse(1, round));
    }
    read(bench, 3);
    leadAgain(bench);
    expect(read(bench, 4)).toEqual([]);
    expect(deliver(bench, 'n2', heartbeatResponse(3, 0))).toEqual([]);
    expect(deliver(bench, 'n2', heartbeatResponse(3, 1))).toEqual([{ id: 4, index: 2 }]);
  });

  it('is not confirmed by the term of a follower after the leader has stepped down', () => {
    const bench = leadingBench();
    bench.elapse(100);
    expect(bench.core.status()).toMatchObject({ role: 'follower', term: 1 });
    expect(bench.core.pairReads.confirm('n2', 1)).toBeUndefined();
    expect(bench.answer('n2', { kind: 'read-index-request', term: 1, id: 7 })).toMatchObject({
      id: 7,
      index: -1,
    });
  });

  it('is not confirmed by the term of a follower in a joint configuration', () => {
    const bench = leadingBench();
    bench.core.changeMembers({ voters: ['n1', 'n2', 'n4'], learners: [] }, bench.nowMs);
    expect(bench.core.pairReads.confirm('n2', 1)).toBeUndefined();
  });

  it('waits for a round if the follower has asked in an earlier term', () => {
    const bench = leadingBench({ terms: [1] });
    const sent = bench.step('n2', { kind: 'read-index-request', term: 1, id: 7 });
    expect(sent.map(({ message }) => message.kind)).toEqual(['heartbeat', 'heartbeat']);
  });
});

it.each(['leader', 'follower'])('a %s rejects the reads beyond maxPendingReads', (role) => {
  onTestFinished(changeLimits({ maxPendingReads: 2 }));
  const bench = role === 'leader' ? leadingBench() : new Bench();
  if (role === 'follower') bench.step('n2', heartbeat(1));
  expect([1, 2, 3].flatMap((id) => read(bench, id))).toEqual([{ id: 3, index: -1 }]);
});

describe('a read at a follower', () => {
  function forward(): { bench: Bench; wireIds: number[] } {
    const bench = new Bench();
    bench.step('n2', heartbeat(1));
    for (const id of [1, 2]) bench.core.requestRead(id, 0);
    const wireIds = bench.take().messages.flatMap(({ message }) => ('id' in message ? message.id : []));
    return { bench, wireIds };
  }

  it.each<[string, (bench: Bench) => void]>([
    ['the connection to the leader is lost', ({ core }) => core.peerConnectionLost('n2', 0)],
    ['another member leads', ({ core }) => core.step('n3', heartbeat(2), 0)],
    ['the follower takes over', ({ core }) => core.step('n2', { kind: 'timeout-now', term: 1 }, 0)],
  ])('is rejected at once, and only once, when %s', (_, change) => {
    const { bench, wireIds } = forward();
    change(bench);
    expect(bench.take().readsReady).toEqual([1, 2].map((id) => ({ id, index: -1 })));
    expect(deliver(bench, 'n2', { kind: 'read-index-response', term: 1, id: wireIds[0]!, index: 1 })).toEqual(
      [],
    );
  });

  it('is rejected when the follower begins to campaign', () => {
    const bench = new Bench();
    bench.step('n2', heartbeat(1));
    bench.elapse(90);
    read(bench, 1);
    expect(bench.elapse(10).flatMap(({ readsReady }) => readsReady)).toEqual([{ id: 1, index: -1 }]);
  });

  it('is not rejected with a later one', () => {
    const { bench, wireIds } = forward();
    const response = { kind: 'read-index-response', term: 1, id: wireIds[1]!, index: -1 } as const;
    expect(deliver(bench, 'n2', response)).toEqual([{ id: 2, index: -1 }]);
  });

  it('carries a term only to the leader of that term, and only if the two are a majority', () => {
    const { bench } = forward();
    const findTerms = () => ['n2', 'n3'].map((id) => bench.core.pairReads.getFollowedTerm(id));
    expect(findTerms()).toEqual([1, undefined]);
    bench.step('n2', append(1, [0, 0], [configured(1, 1, { voters: FIVE, outgoing: [], learners: [] })]));
    expect(findTerms()).toEqual([undefined, undefined]);
  });

  it('carries no term after a vote for another member', () => {
    const { bench } = forward();
    bench.step('n3', voteRequest(2, 0, 0, true));
    expect(bench.core.pairReads.getFollowedTerm('n2')).toBeUndefined();
  });

  it('does not make the follower commit if more than two members form a majority', () => {
    const bench = new Bench({ voters: FIVE });
    bench.step('n2', append(1, [0, 0], [entry(1, 1)]));
    bench.step('n2', { kind: 'read-index-response', term: 1, id: 0, index: 1 });
    expect(bench.core.status().commitIndex).toBe(0);
  });
});

describe('a lease', () => {
  /** Returns a leader whose first round was sent at 100 ms, and acknowledged at 130 ms. */
  function lease(options: Parameters<typeof leadingBench>[0] = { options: LEASES }): Bench {
    const bench = leadingBench(options);
    read(bench, 1);
    bench.elapse(30);
    bench.step('n2', heartbeatResponse(1, 1));
    return bench;
  }

  it.each<[string, Partial<LogCoreOptions>, number]>([
    ['the monotonic clock', { wallMs: () => 0 }, 190],
    ['the shorter silence after which followers vote', { wallMs: () => 0, leaderSilenceMs: 50 }, 145],
    ['the election timeout, if that is the shorter one', { wallMs: () => 0, leaderSilenceMs: 500 }, 190],
  ])('counts from the sending of its round, less the drift, and ends by %s', (_, options, endMs) => {
    const bench = lease({ options: { ...LEASES, ...options } });
    const served = [endMs - 1, endMs].map((nowMs) => {
      bench.nowMs = nowMs;
      return read(bench, nowMs).length;
    });
    expect(served).toEqual([1, 0]);
  });

  it('counts from the sending of its round by the wall clock too', () => {
    let wallMs = 0;
    const bench = leadingBench({ options: { ...LEASES, wallMs: (): number => wallMs } });
    read(bench, 1);
    wallMs = 89;
    bench.step('n2', heartbeatResponse(1, 1));
    expect(read(bench, 2)).toHaveLength(1);
    wallMs = 90;
    expect(read(bench, 3)).toEqual([]);
  });

  it('is not used unless it is configured', () => {
    expect(read(lease({}), 2)).toEqual([]);
  });

  it('stays void for the term after a transfer that has failed, and holds again in the next term', () => {
    const bench = lease();
    bench.core.transferLeadership('n3', bench.nowMs);
    bench.core.peerConnectionLost('n3', bench.nowMs);
    bench.step('n2', heartbeatResponse(1, 2));
    expect(read(bench, 2)).toEqual([]);
    bench.nowMs += 200;
    leadAgain(bench);
    read(bench, 3);
    bench.step('n2', heartbeatResponse(3, 1));
    expect(read(bench, 4)).toHaveLength(1);
  });

  it.each(['local', 'forwarded'])('is renewed only for ten seconds after the last %s read', (kind) => {
    const bench = leadingBench({ options: { ...LEASES, silentMs: () => 0 } });
    const countRounds = (): number =>
      new Set(listSent(bench.elapse(60), 'heartbeat').map((beat) => 'readRound' in beat && beat.readRound))
        .size;
    bench.elapse(10_000);
    expect(countRounds()).toBe(1);
    if (kind === 'local') read(bench, 1);
    else bench.core.pairReads.confirm('n2', 1);
    bench.propose('a');
    bench.persist();
    bench.step('n2', accepted(1, 2));
    expect(countRounds()).toBe(3);
  });
});
