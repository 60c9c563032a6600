/** Which replicas a read queries, when it queries one more, and the peer latencies on which the core bases this. */
import { describe, expect, it } from 'vitest';
import { Latency } from '../../../src/protocol/quorum/latency.js';
import {
  BenchCore,
  ELSEWHERE,
  found,
  NONE,
  record,
  replicaSet,
  SAME,
  THREE,
  TIMING,
  version,
} from './bench-core.js';

/** Lets a peer answer reads with this latency, so that the core knows it. */
function acquaint(bench: BenchCore, peer: string, latencyMs: number, times = 40): void {
  for (let i = 0; i < times; i++) {
    const ends = bench.read('acquaintance', { replicas: replicaSet(peer), r: 1 });
    bench.take();
    bench.pass(latencyMs);
    bench.answer(peer, bench.readTo(peer), NONE);
    expect(ends).toHaveLength(1);
  }
}

describe('the choice of replicas', () => {
  it('spares a busy peer that answers about as fast as another, and not one that is much faster', () => {
    const bench = new BenchCore();
    acquaint(bench, 'n2', 10);
    acquaint(bench, 'n3', 12);
    acquaint(bench, 'n4', 40);
    const busy = new Map([
      ['n2', 50_000],
      ['n3', 5000],
      ['n4', 0],
    ]);
    /** The peer that should send the record; others may be asked for their version. */
    const asked = (): string | undefined => {
      bench.read('k', { replicas: ELSEWHERE, r: 1 });
      bench.take();
      const receivers = bench.receivers('read');
      const chosen = receivers.find((peer) => bench.readTo(peer).queries[0]!.knownVersion === 0);
      for (const peer of receivers) bench.answer(peer, bench.readTo(peer), NONE);
      return chosen;
    };
    expect(asked()).toBe('n2');
    for (let report = 0; report < 10; report++) bench.core.noteRates(busy);
    bench.pass(2);
    expect(asked()).toBe('n3');
  });
});

describe('speculation', () => {
  it('asks one more replica when an answer is later than usual, and the first r answers win', () => {
    const bench = new BenchCore();
    acquaint(bench, 'n2', 20);
    bench.holds('k', 'v', 9);
    acquaint(bench, 'n3', 40);
    const ends = bench.read('k', { replicas: THREE });
    bench.take();
    expect(bench.receivers('read')).toEqual(['n2']);
    const p99Ms = bench.core.statistics().latencies.n2!.p99Ms;
    expect(bench.core.nextDeadlineMs()).toBeCloseTo(bench.nowMs + p99Ms, 6);
    bench.tickAfter(p99Ms - 0.5);
    expect(bench.core.hasEffects()).toBe(false);
    bench.tickAfter(1);
    bench.take();
    expect(bench.receivers('read')).toEqual(['n3']);
    expect(bench.core.statistics().speculativeReads).toBe(1);
    bench.answer('n3', bench.readTo('n3'), SAME);
    expect(found(ends)).toBe('v');
  });

  it('waits at least the set time, whatever is usual', () => {
    const bench = new BenchCore();
    acquaint(bench, 'n2', 0.1);
    bench.read('k', { replicas: THREE });
    bench.take();
    bench.tickAfter(TIMING.minSpeculationMs - 1);
    expect(bench.core.hasEffects()).toBe(false);
    bench.tickAfter(1);
    expect(bench.take().messages).toHaveLength(1);
  });

  it('asks for the record again when the one that was to send it is late', () => {
    const bench = new BenchCore();
    const ends = bench.read('k', { replicas: ELSEWHERE, r: 1 });
    bench.take();
    bench.tickAfter(TIMING.minSpeculationMs + 1);
    bench.take();
    expect(bench.readTo('n3').queries[0]!.knownVersion).toBe(0);
    bench.answer('n3', bench.readTo('n3'), record('v', 3));
    expect(found(ends)).toBe('v');
  });

  it('asks another holder when the one asked for the record is late', () => {
    const bench = new BenchCore();
    const ends = bench.read('k', { replicas: ELSEWHERE, r: 3, repair: false });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), NONE);
    bench.answer('n3', bench.readTo('n3'), version(9));
    bench.answer('n4', bench.readTo('n4'), version(9));
    bench.take();
    expect(bench.receivers('read')).toEqual(['n3']);
    bench.tickAfter(TIMING.minSpeculationMs + 1);
    bench.take();
    expect(bench.receivers('read')).toEqual(['n4']);
    bench.answer('n4', bench.readTo('n4'), record('v', 9));
    expect(found(ends)).toBe('v');
  });

  it('has no deadline when nothing is awaited', () => {
    const bench = new BenchCore();
    expect(bench.core.nextDeadlineMs()).toBe(Number.POSITIVE_INFINITY);
    bench.read('k', { replicas: THREE });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), NONE);
    expect(bench.core.nextDeadlineMs()).toBe(Number.POSITIVE_INFINITY);
  });
});

describe('whom a read asks', () => {
  it('is the peer that has answered fastest recently', () => {
    const bench = new BenchCore();
    acquaint(bench, 'n2', 8);
    acquaint(bench, 'n3', 2);
    bench.read('k', { replicas: THREE });
    bench.take();
    expect(bench.receivers('read')).toContain('n3');
    expect(bench.readTo('n3').queries).toHaveLength(1);
    const { latencies } = bench.core.statistics();
    expect(latencies.n3!.meanMs).toBeLessThan(latencies.n2!.meanMs);
  });

  it('is not the peer that owes an answer for long', () => {
    const bench = new BenchCore();
    acquaint(bench, 'n3', 4, 3);
    acquaint(bench, 'n2', 2, 3);
    bench.read('k', { replicas: replicaSet('n2'), r: 1 });
    bench.take();
    bench.pass(20);
    bench.read('k', { replicas: THREE });
    bench.take();
    expect(bench.receivers('read')).toEqual(['n3']);
  });

  it('is now and then a slower one too, for the version alone, so that a recovered one is found again', () => {
    const bench = new BenchCore();
    acquaint(bench, 'n3', 30, 5);
    acquaint(bench, 'n2', 1, 5);
    bench.holds('k', 'v', 9);
    const receivers = new Set<string>();
    for (let i = 0; i < 60 && !receivers.has('n3'); i++) {
      const ends = bench.read('k', { replicas: THREE });
      bench.take();
      for (const peer of bench.receivers('read')) receivers.add(peer);
      bench.pass(2);
      bench.answer('n2', bench.readTo('n2'), SAME);
      expect(found(ends)).toBe('v');
    }
    expect(receivers).toEqual(new Set(['n2', 'n3']));
    bench.pass(28);
    bench.answer('n3', bench.readTo('n3'), SAME);
    // It answers fast again: a few probes later it is asked first.
    let preferred = 0;
    for (let i = 0; i < 2000 && preferred < 3; i++) {
      bench.read('k', { replicas: THREE });
      bench.take();
      const asked = bench.receivers('read');
      if (asked[0] === 'n3') preferred++;
      const reads = asked.map((peer) => [peer, bench.readTo(peer)] as const);
      bench.pass(0.5);
      for (const [peer, message] of reads) if (peer === 'n3') bench.answer(peer, message, SAME);
      bench.pass(1.5);
      for (const [peer, message] of reads) if (peer !== 'n3') bench.answer(peer, message, SAME);
    }
    expect(preferred).toBe(3);
  });
});

describe('the latency of a peer', () => {
  it('has a quantile that is never too low and at most a fifth too high', () => {
    const latency = new Latency();
    for (let ms = 1; ms <= 400; ms++) latency.record(ms / 4);
    for (const quantile of [0.5, 0.9, 0.99]) {
      const exactMs = quantile * 100;
      expect(latency.quantileMs(quantile)).toBeGreaterThanOrEqual(exactMs);
      expect(latency.quantileMs(quantile)).toBeLessThan(exactMs * 1.2);
    }
  });

  it('forgets what is long past', () => {
    const latency = new Latency();
    for (let i = 0; i < 100; i++) latency.record(900);
    for (let i = 0; i < 6000; i++) latency.record(1);
    expect(latency.meanMs).toBeCloseTo(1, 3);
    expect(latency.quantileMs(0.99)).toBeLessThan(1.2);
  });

  it('is nothing before the first answer, and bounded whatever comes', () => {
    const latency = new Latency();
    expect([latency.meanMs, latency.quantileMs(0.99)]).toEqual([0, 0]);
    latency.record(-1);
    latency.record(1e12);
    expect(latency.quantileMs(0.99)).toBeLessThan(100_000);
  });
});
