/** When a leader asks another member to take over, and which one (thesis 3.10). */
import { describe, expect, it } from 'vitest';
import type { RaftEffects } from '../../../src/protocol/raft/types.js';
import { accepted, type Bench, heartbeat, heartbeatResponse, leadingBench, listSent } from './bench.js';

const listAsked = (effects: RaftEffects[]): string[] => listSent(effects, 'timeout-now').map(({ to }) => to);

/** Lets time pass while these followers respond, and returns the members that were asked to take over. */
function pass(bench: Bench, durationMs: number, responding = ['n2', 'n3']): string[] {
  const effects = [bench.take()];
  for (let passedMs = 0; passedMs < durationMs; passedMs += 10) {
    for (const id of responding) bench.core.step(id, heartbeatResponse(1), bench.nowMs);
    effects.push(...bench.elapse(10));
  }
  return listAsked(effects);
}

describe('a transfer', () => {
  it('does not begin for a silent member, or beside another one', () => {
    const bench = leadingBench({ voters: ['n1', 'n2', 'n3', 'n4'] });
    pass(bench, 100);
    const begun = ['n1', 'n4', 'n2', 'n3', 'n2'].map((id) => bench.core.transferLeadership(id, bench.nowMs));
    expect(begun).toEqual([false, false, true, false, true]);
  });

  it('repeats its request, but not in the last heartbeat interval before the leader resumes', () => {
    const bench = leadingBench({ options: { heartbeatIntervalMs: 30 } });
    bench.core.transferLeadership('n2', bench.nowMs);
    expect([pass(bench, 60).length, pass(bench, 100)]).toEqual([3, []]);
    bench.propose('a');
  });

  it('ends with its term', () => {
    const bench = leadingBench();
    bench.core.transferLeadership('n2', bench.nowMs);
    bench.step('n2', heartbeat(2));
    expect(bench.core.transferLeadership('n2', bench.nowMs)).toBe(false);
    bench.lead();
    bench.propose('a');
  });

  it.each<[string, (bench: Bench) => void, number]>([
    ['until the leader has applied its log', ({ core }) => core.applied(1), 0],
    ['for a quarter of its time at most', () => {}, 30],
    ['not at all if the disk hangs', ({ core }) => core.setDiskHangs(true), 10],
  ])('waits %s', (_, change, waitMs) => {
    const bench = leadingBench({ options: { keepsUp: () => true } });
    bench.core.transferLeadership('n2', bench.nowMs);
    expect(pass(bench, 0)).toEqual([]);
    change(bench);
    expect(pass(bench, waitMs)).toEqual(['n2']);
  });
});

describe('a leader whose disk hangs', () => {
  it('hands over in a quiet group, though not to a log replica', () => {
    const bench = leadingBench({ options: { isReserve: (id) => id === 'n2' } });
    bench.core.setDiskHangs(true);
    expect(pass(bench, 10)).toEqual(['n3']);
  });

  it('stays if only log replicas could take over', () => {
    const bench = leadingBench({ options: { isReserve: (id) => id !== 'n1' } });
    bench.core.setDiskHangs(true);
    expect(pass(bench, 10)).toEqual([]);
  });

  it('stays if the others are no majority without it', () => {
    const bench = leadingBench();
    pass(bench, 90, ['n2']);
    bench.core.setDiskHangs(true);
    bench.nowMs += 10;
    expect(pass(bench, 10, ['n2'])).toEqual([]);
  });

  it('hands over although it has sent entries that no follower has acknowledged yet', () => {
    const bench = leadingBench();
    for (const text of ['a', 'b']) bench.propose(text);
    for (const id of ['n2', 'n3']) bench.core.step(id, accepted(1, 2), bench.nowMs);
    bench.core.setDiskHangs(true);
    pass(bench, 10);
    expect(bench.core.propose(Buffer.from('c'), bench.nowMs)).toMatchObject({ reason: 'transferring' });
  });

  it('pauses for an election timeout after a failed attempt', () => {
    const bench = leadingBench();
    bench.core.setDiskHangs(true);
    pass(bench, 110);
    expect([pass(bench, 90), pass(bench, 10)]).toEqual([[], ['n2']]);
  });
});
