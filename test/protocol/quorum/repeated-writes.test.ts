/** Writes that come with their version, so that a client may send them again to any node. */
import { describe, expect, it } from 'vitest';
import { highestVersionAt } from '../../../src/protocol/time/hybrid-clock.js';
import { BenchCore, ELSEWHERE, mutationsOf, THREE, TIMING } from './bench-core.js';

describe('a write that comes with its version', () => {
  it('keeps that version in the journal and in its outcome', () => {
    const bench = new BenchCore();
    const version = bench.version();
    const outcomes = bench.write('k', 'v', { replicas: THREE, version });
    const { journal } = bench.take();
    expect(mutationsOf(journal[0]!)).toMatchObject([{ version }]);
    bench.acknowledge('n2', bench.mutateTo('n2'));
    expect(outcomes).toEqual([{ ok: true, version, existed: false }]);
  });

  it('is the same write when it comes again, and changes nothing that was written since', () => {
    const bench = new BenchCore();
    const version = bench.version();
    const first = bench.write('k', 'mine', { replicas: THREE, w: 1, version });
    const again = bench.write('k', 'mine', { replicas: THREE, w: 1, version });
    expect([first, again]).toMatchObject([[{ ok: true, version }], [{ ok: true, version }]]);
    const newer = bench.write('k', 'newer', { replicas: THREE, w: 1 });
    const late = bench.write('k', 'mine', { replicas: THREE, w: 1, version });
    const newerVersion = bench.store.readVersion(1, Buffer.from('k'));
    expect(newer).toMatchObject([{ ok: true, version: newerVersion }]);
    expect(late).toEqual([{ ok: false, reason: 'overtaken', newerVersion }]);
    expect(bench.value('k')).toBe('newer');
  });

  it('gets no new version when other replicas hold something newer', () => {
    const bench = new BenchCore();
    const version = bench.version();
    const newerVersion = bench.version(5);
    const outcomes = bench.write('k', 'v', { replicas: ELSEWHERE, version });
    bench.take();
    for (const peer of ['n2', 'n3', 'n4'])
      bench.acknowledge(peer, bench.mutateTo(peer), { position: 0, what: 'newer', version: newerVersion });
    expect(outcomes).toEqual([{ ok: false, reason: 'overtaken', newerVersion }]);
    expect(bench.take().messages).toEqual([]);
  });

  it('is done when w replicas have taken it, whatever another one holds', () => {
    const bench = new BenchCore();
    const version = bench.version();
    const outcomes = bench.write('k', 'v', { replicas: ELSEWHERE, version });
    bench.take();
    const newer = { position: 0, what: 'newer', version: bench.version(5) } as const;
    bench.acknowledge('n2', bench.mutateTo('n2'), newer);
    bench.acknowledge('n3', bench.mutateTo('n3'));
    bench.acknowledge('n4', bench.mutateTo('n4'));
    expect(outcomes).toEqual([{ ok: true, version, existed: false }]);
  });

  it('is refused when it lies too far ahead of the time', () => {
    const bench = new BenchCore();
    const version = highestVersionAt(bench.wallMs, TIMING.maxClockDriftMs) + 1;
    const outcomes = bench.write('k', 'v', { replicas: THREE, version });
    expect(outcomes).toEqual([{ ok: false, reason: 'clock' }]);
    expect(bench.value('k')).toBeUndefined();
  });
});
