/** Read repair: stale replicas among the first r are repaired before the response, and any others after it. */
import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { DELETED_MS } from '../../../src/protocol/quorum/types.js';
import {
  BenchCore,
  found,
  mutationsOf,
  NONE,
  type ReadEnd,
  record,
  SAME,
  THREE,
  TIMING,
  version,
} from './bench-core.js';

/** A read that has found n2 without the record that is held here, and has sent it there. */
function readThatMendsN2(): { bench: BenchCore; ends: ReadEnd[] } {
  const bench = new BenchCore();
  bench.holds('k', 'new', 9);
  const ends = bench.read('k', { replicas: THREE });
  bench.take();
  bench.answer('n2', bench.readTo('n2'), NONE);
  bench.take();
  return { bench, ends };
}

describe('read repair within r', () => {
  it('repairs this node before the answer, in store and journal', () => {
    const bench = new BenchCore();
    bench.holds('k', 'old', 5);
    const ends = bench.read('k', { replicas: THREE });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), record('new', 9));
    expect(found(ends)).toBe('new');
    expect(bench.value('k')).toBe('new');
    const { journal, messages, persistId } = bench.take();
    expect(journal.flatMap(mutationsOf).map((one) => one.version)).toEqual([9]);
    expect([messages.length, persistId]).toEqual([0, 0]);
    expect(bench.core.statistics().readRepairs).toBe(1);
  });

  it('answers only once the stale replica has acknowledged the newest record', () => {
    const bench = new BenchCore();
    bench.holds('k', 'new', 9);
    const ends = bench.read('k', { replicas: THREE });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), version(5));
    expect(ends).toEqual([]);
    bench.take();
    const repair = bench.mutateTo('n2');
    expect(repair).toMatchObject({ purpose: 'repair', durable: false });
    expect(mutationsOf(repair.batch)).toMatchObject([{ version: 9, value: Buffer.from('new') }]);
    bench.acknowledge('n2', repair);
    expect(found(ends)).toBe('new');
    expect(bench.core.hasEffects()).toBe(false);
  });

  it('asks another replica when the record lies too far ahead of the stale one', () => {
    const { bench, ends } = readThatMendsN2();
    bench.acknowledge('n2', bench.mutateTo('n2'), { position: 0, what: 'ahead', version: 0 });
    expect(ends).toEqual([]);
    bench.take();
    bench.answer('n3', bench.readTo('n3'), { what: 'same' });
    expect(found(ends)).toBe('new');
  });

  it('fails as clock when the record lies too far ahead of too many replicas', () => {
    const bench = new BenchCore();
    bench.holds('k', 'new', 9);
    const ends = bench.read('k', { replicas: THREE });
    bench.take();
    for (const peer of ['n2', 'n3']) {
      bench.answer(peer, bench.readTo(peer), NONE);
      bench.take();
      bench.acknowledge(peer, bench.mutateTo(peer), { position: 0, what: 'ahead', version: 0 });
      bench.take();
    }
    expect(ends).toMatchObject([{ failed: 'clock' }]);
  });

  it('takes no record that lies too far ahead of this clock for an answer', () => {
    const bench = new BenchCore();
    bench.holds('k', 'old', 9);
    const ends = bench.read('k', { replicas: THREE });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), record('wrong', bench.version(TIMING.maxClockDriftMs + 1)));
    expect(ends).toEqual([]);
    bench.take();
    bench.answer('n3', bench.readTo('n3'), { what: 'same' });
    expect(found(ends)).toBe('old');
  });

  it.each(['newer', 'refused'] as const)('goes on when the replica answers %s', (what) => {
    const { bench, ends } = readThatMendsN2();
    bench.acknowledge('n2', bench.mutateTo('n2'), { position: 0, what, version: what === 'newer' ? 11 : 0 });
    expect(found(ends)).toBe('new');
  });

  it('carries a deletion to a replica that still has the record', () => {
    const bench = new BenchCore();
    bench.holds('k', '', 9, DELETED_MS);
    bench.read('k', { replicas: THREE });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), version(5));
    bench.take();
    expect(mutationsOf(bench.mutateTo('n2').batch)).toMatchObject([{ version: 9, expiresAtMs: DELETED_MS }]);
  });

  it('asks another replica when the stale one goes before it is repaired', () => {
    const { bench, ends } = readThatMendsN2();
    bench.core.peerReset('n2');
    expect(ends).toEqual([]);
    bench.take();
    bench.answer('n3', bench.readTo('n3'), SAME);
    expect(found(ends)).toBe('new');
  });

  it('asks another replica when the acknowledgement is late', () => {
    const { bench, ends } = readThatMendsN2();
    bench.tickAfter(TIMING.minSpeculationMs + 1);
    bench.take();
    bench.answer('n3', bench.readTo('n3'), SAME);
    expect(found(ends)).toBe('new');
  });

  it('is left out when the bucket has none: the newest answer is given and nothing is repaired', () => {
    const bench = new BenchCore();
    bench.holds('k', 'old', 5);
    const newer = bench.read('k', { replicas: THREE, repair: false });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), record('new', 9));
    expect(found(newer)).toBe('new');
    const older = bench.read('k', { replicas: THREE, repair: false });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), version(3));
    expect(found(older)).toBe('old');
    expect(bench.core.hasEffects()).toBe(false);
    expect(bench.value('k')).toBe('old');
  });

  it('sends the repairs of one loop iteration to one peer in one batch', () => {
    const bench = new BenchCore();
    for (const key of ['a', 'b', 'c']) bench.holds(key, 'new', 9);
    const ends = ['a', 'b', 'c'].map((key) => bench.read(key, { replicas: THREE }));
    bench.take();
    bench.answer('n2', bench.readTo('n2'), NONE, version(4), SAME);
    bench.take();
    expect(bench.mutateTo('n2').batch.count).toBe(2);
    bench.acknowledge('n2', bench.mutateTo('n2'));
    expect(ends.map(found)).toEqual(['new', 'new', 'new']);
  });
});

describe('read repair beyond r', () => {
  it('looks at the other replicas after the answer, with the chance that is set, and repairs them', () => {
    const bench = new BenchCore({ timingChanges: { readRepairChance: 0.6 } });
    bench.holds('k', 'v', 9);
    expect(found(bench.read('k', { replicas: THREE, r: 1 }))).toBe('v');
    bench.tickAfter(1);
    bench.take();
    expect(bench.receivers('read')).toEqual(['n2', 'n3']);
    expect(bench.readTo('n3').queries[0]!.knownVersion).toBe(9);
    bench.answer('n2', bench.readTo('n2'), SAME);
    bench.answer('n3', bench.readTo('n3'), version(5));
    bench.take();
    expect(bench.receivers('mutate')).toEqual(['n3']);
    bench.acknowledge('n3', bench.mutateTo('n3'));
    expect(bench.core.hasEffects()).toBe(false);
  });

  it('asks for the reads between two ticks in one message, about what is held by then', () => {
    const bench = new BenchCore({ timingChanges: { readRepairChance: 1 } });
    bench.holds('a', 'old', 5);
    for (const key of ['a', 'b']) bench.read(key, { replicas: THREE, r: 1 });
    expect(bench.core.hasEffects()).toBe(false);
    bench.holds('a', 'new', 9);
    bench.tickAfter(1);
    bench.take();
    expect(bench.readTo('n2').queries.map(({ knownVersion }) => knownVersion)).toEqual([9, 0]);
  });

  it('takes what is newer for this node and for all others', () => {
    const bench = new BenchCore({ timingChanges: { readRepairChance: 1 } });
    bench.holds('k', 'old', 5);
    const ends = bench.read('k', { replicas: THREE });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), SAME);
    expect(found(ends)).toBe('old');
    bench.take();
    expect(bench.receivers('read')).toEqual(['n3']);
    bench.answer('n3', bench.readTo('n3'), record('new', 9));
    expect(bench.value('k')).toBe('new');
    bench.take();
    expect(mutationsOf(bench.mutateTo('n2').batch)[0]!.version).toBe(9);
    expect(ends).toHaveLength(1);
  });

  it('does not happen without the chance, nor when the bucket has no read repair', () => {
    const bench = new BenchCore({ timingChanges: { readRepairChance: 0.4 } });
    bench.read('k', { replicas: THREE, r: 1 });
    bench.tickAfter(1);
    expect(bench.core.hasEffects()).toBe(false);
    const always = new BenchCore({ timingChanges: { readRepairChance: 1 } });
    always.read('k', { replicas: THREE, r: 1, repair: false });
    always.tickAfter(1);
    expect(always.core.hasEffects()).toBe(false);
  });

  it('is limited to a rate per second, however many reads there are', () => {
    const bench = new BenchCore({ timingChanges: { readRepairChance: 1, timeoutMs: 60_000 } });
    const looks = (): number => {
      for (let i = 0; i < 500; i++) bench.read(`k${i}`, { replicas: THREE, r: 1 });
      bench.tickAfter(1);
      bench.take();
      return bench.readTo('n2').queries.length;
    };
    expect(looks()).toBe(LIMITS.maxReadRepairChecksPerSecond / 10);
    bench.tickAfter(100);
    expect(looks()).toBe(LIMITS.maxReadRepairChecksPerSecond / 10);
  });

  it('repairs a replica whose late response is stale', () => {
    const bench = new BenchCore();
    bench.holds('k', 'v', 9);
    const ends = bench.read('k', { replicas: THREE });
    bench.take();
    const late = bench.readTo('n2');
    bench.tickAfter(TIMING.minSpeculationMs + 1);
    bench.take();
    bench.answer('n3', bench.readTo('n3'), SAME);
    expect(found(ends)).toBe('v');
    bench.answer('n2', late, version(5));
    bench.take();
    expect(bench.receivers('mutate')).toEqual(['n2']);
    expect(ends).toHaveLength(1);
  });

  it('is given up silently when no replica answers', () => {
    const bench = new BenchCore({ timingChanges: { readRepairChance: 1 } });
    const ends = bench.read('k', { replicas: THREE, r: 1 });
    bench.tickAfter(1);
    bench.take();
    expect(bench.receivers('read')).toEqual(['n2', 'n3']);
    bench.tickAfter(TIMING.timeoutMs + 1);
    expect(ends).toHaveLength(1);
    expect(bench.core.hasEffects()).toBe(false);
    expect(bench.core.statistics().timeouts).toBe(0);
  });
});
