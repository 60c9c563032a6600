/** How a member handles time: silent peers, its own pauses, and leases on suspended machines. */
import { describe, expect, it, test, vi } from 'vitest';
import { HeartbeatSchedule } from '../../../src/protocol/heartbeat-schedule.js';
import type { ReadReady } from '../../../src/protocol/log-core.js';
import { LeaderReads } from '../../../src/protocol/raft/reads.js';
import {
  accepted,
  Bench,
  ELECTION_TIMEOUT_MS,
  heartbeat,
  heartbeatResponse,
  leadingBench,
  listSent,
} from './bench.js';

describe('the lease of a suspended machine', () => {
  /** Reads after a suspension that the monotonic clock does not count; the lease began before it. */
  function readAfter(suspendedMs: number): readonly ReadReady[] {
    let wallMs = 0;
    const bench = new Bench({ options: { leaseReads: true, wallMs: () => wallMs } });
    bench.lead();
    bench.step('n2', accepted(1, 1));
    bench.elapse(20);
    bench.step('n2', { kind: 'heartbeat-response', term: 1, readRound: 1 });
    wallMs += suspendedMs;
    bench.core.requestRead(1, bench.nowMs);
    return bench.take().readsReady;
  }

  it('expires by the wall clock', () => {
    expect(readAfter(0)).toEqual([{ id: 1, index: 1 }]);
    expect(readAfter(ELECTION_TIMEOUT_MS)).toEqual([]);
  });

  it('would serve a stale read without the detection of the suspend', () => {
    vi.spyOn(LeaderReads.prototype, 'hasSlept').mockReturnValue(false);
    expect(readAfter(ELECTION_TIMEOUT_MS)).toEqual([{ id: 1, index: 1 }]);
    vi.restoreAllMocks();
  });
});

test('a leader stays while a majority of nodes is reachable, although Raft responses are late', () => {
  let silentMs = 0;
  const bench = new Bench({ options: { silentMs: () => silentMs } });
  bench.lead();
  bench.elapse(5 * ELECTION_TIMEOUT_MS);
  expect(bench.core.status().role).toBe('leader');
  silentMs = 5 * ELECTION_TIMEOUT_MS;
  bench.elapse(20);
  expect(bench.core.status().role).toBe('follower');
});

describe('a leader that falls silent', () => {
  function followerOf(beatsEveryMs: number, beats: number) {
    const schedule = new HeartbeatSchedule(20);
    const bench = new Bench({ options: { electionTimeoutMs: 200, leaderSilenceMs: 80, schedule } });
    const hear = () => bench.step('n2', { kind: 'heartbeat', term: 1, commitIndex: 0, readRound: 0 });
    hear();
    for (let beat = 0; beat < beats; beat++) {
      bench.elapse(beatsEveryMs);
      hear();
    }
    return { bench, pace: schedule };
  }

  function missedAfterMs({ bench }: ReturnType<typeof followerOf>): number {
    const heardMs = bench.nowMs;
    while (bench.core.status().role === 'follower') bench.elapse(10);
    return bench.nowMs - heardMs;
  }

  it('is detected sooner if its heartbeats were punctual than if they were late', () => {
    expect(missedAfterMs(followerOf(20, 5))).toBe(80);
    expect(missedAfterMs(followerOf(70, 5))).toBe(140);
  });

  it('is detected one heartbeat later if it was idle, whatever it has sent until that heartbeat', () => {
    const follower = followerOf(20, 5);
    const heartbeat = { kind: 'heartbeat', term: 1, commitIndex: 0, readRound: 0 } as const;
    follower.bench.step('n2', { ...heartbeat, isIdle: true });
    follower.bench.elapse(10);
    follower.bench.step('n2', heartbeat);
    expect(missedAfterMs(follower)).toBe(90);
  });

  it('is detected within two election timeouts, however late its heartbeats were', () => {
    const follower = followerOf(20, 5);
    for (const silenceMs of [70, 130, 250]) {
      follower.bench.elapse(silenceMs);
      follower.bench.step('n2', heartbeat(1));
    }
    expect(missedAfterMs(follower)).toBe(400);
  });

  it('is not suspected because the follower itself has stalled', () => {
    const follower = followerOf(20, 5);
    const { bench, pace } = follower;
    pace.nextTickMs = bench.nowMs + 10;
    bench.nowMs += 5000;
    bench.core.tick(bench.nowMs);
    pace.nextTickMs = Number.POSITIVE_INFINITY;
    bench.elapse(20);
    expect(bench.core.status()).toMatchObject({ role: 'follower', leader: 'n2' });
    // Nor does it help another one to take over at once.
    const request = { kind: 'pre-vote-request', term: 2, lastIndex: 0, lastTerm: 0, force: false } as const;
    expect(bench.answer('n3', request)).toMatchObject({ granted: false });
    expect(missedAfterMs(follower)).toBeLessThan(80);
  });
});

describe('a leader that hears no follower', () => {
  it('stays after its own stall until it has had a heartbeat interval to read its messages', () => {
    const bench = leadingBench();
    const roles = [5000, 5010, 5020].map((nowMs) => {
      bench.core.tick(nowMs);
      return bench.core.status().role;
    });
    expect(roles).toEqual(['leader', 'leader', 'follower']);
  });

  it('gets that time again after a later stall', () => {
    const bench = leadingBench();
    for (let stall = 0; stall < 2; stall++) {
      bench.nowMs += 5000;
      bench.elapse(10);
      bench.step('n2', heartbeatResponse(1));
      bench.elapse(50);
      expect(bench.core.status().role).toBe('leader');
    }
  });

  it.each([
    ['without a break', [1000, 2000]],
    ['with short breaks', [1000, 1001, 2000, 2001]],
  ])('steps down although it stalls %s', (_, ticksMs) => {
    const bench = leadingBench();
    for (const nowMs of ticksMs) bench.core.tick(nowMs);
    expect(bench.core.status().role).toBe('follower');
  });

  it('waits longer if the responses were late before', () => {
    const bench = leadingBench({ options: { leaderSilenceMs: 100 } });
    bench.elapse(70);
    bench.step('n2', heartbeatResponse(1));
    bench.elapse(150);
    expect(bench.core.status().role).toBe('leader');
  });
});

test.each(['leader', 'follower'])(
  'a %s waits for a silent member only while its long work excuses it',
  (role) => {
    let isExcused = true;
    const heardAtMs = new Set<number>();
    const isSilenceExcused = (_id: string, awaited: string, atMs: number): boolean => {
      heardAtMs.add(atMs);
      return isExcused && awaited === (role === 'leader' ? 'response' : 'heartbeat');
    };
    const setup = { options: { isSilenceExcused } };
    const bench = role === 'leader' ? leadingBench(setup) : new Bench(setup);
    if (role === 'follower') bench.step('n2', heartbeat(1));
    const { nowMs } = bench;
    bench.elapse(500);
    expect([bench.core.status().role, [...heardAtMs]]).toEqual([role, [nowMs]]);
    isExcused = false;
    bench.elapse(ELECTION_TIMEOUT_MS);
    expect(bench.core.status().role).not.toBe(role);
  },
);

describe('the response to a heartbeat', () => {
  function follow(electionTimeoutMs: number): Bench {
    const bench = new Bench({ options: { electionTimeoutMs, schedule: new HeartbeatSchedule(20) } });
    bench.elapse(10);
    return bench;
  }

  it('waits for the next heartbeats of the node, unless it is the first of its term or read round', () => {
    const bench = follow(200);
    const beats = [heartbeat(1), heartbeat(1, 0, 1), heartbeat(2), heartbeat(2)];
    expect(beats.map((beat) => bench.step('n2', beat).length)).toEqual([1, 1, 1, 0]);
    const counts = [10, 10, 20].map((ms) => listSent(bench.elapse(ms), 'heartbeat-response').length);
    expect(counts).toEqual([0, 1, 0]);
  });

  it('does not wait if the election timeout is only a few heartbeat intervals', () => {
    const bench = follow(100);
    expect([heartbeat(1), heartbeat(1)].map((beat) => bench.step('n2', beat).length)).toEqual([1, 1]);
  });
});

test('a lease that has ended does not return when a caller passes an earlier time', () => {
  const bench = leadingBench({ options: { leaseReads: true } });
  bench.elapse(20);
  bench.step('n2', heartbeatResponse(1, 1));
  bench.core.propose(Buffer.from('a'), bench.nowMs + ELECTION_TIMEOUT_MS);
  bench.core.requestRead(1, bench.nowMs);
  expect(bench.take().readsReady).toEqual([]);
});
