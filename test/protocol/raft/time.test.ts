/** How a member handles time: silent peers, its own pauses, and leases on suspended machines. */
import { describe, expect, it, test, vi } from 'vitest';
import { HeartbeatSchedule } from '../../../src/protocol/heartbeat-schedule.js';
import type { ReadReady } from '../../../src/protocol/log-core.js';
import { LeaderReads } from '../../../src/protocol/raft/reads.js';
import { accepted, Bench, ELECTION_TIMEOUT_MS } from './bench.js';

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
