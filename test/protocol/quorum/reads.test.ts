/** How a read gets its quorum: of one replica, of several, with members away or being filled. */
import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { DELETED_MS } from '../../../src/protocol/quorum/types.js';
import {
  BenchCore,
  ELSEWHERE,
  failed,
  found,
  mutationsOf,
  NONE,
  record,
  replicaSet,
  SAME,
  THREE,
  TIMING,
  version,
} from './bench-core.js';

describe('a read of one replica', () => {
  it('is answered within the call where this node is one, without any message', () => {
    const bench = new BenchCore();
    bench.holds('k', 'v', 5);
    expect(found(bench.read('k', { replicas: THREE, r: 1 }))).toBe('v');
    expect(found(bench.read('absent', { replicas: THREE, r: 1 }))).toBeUndefined();
    expect(bench.core.hasEffects()).toBe(false);
    expect(bench.core.statistics()).toMatchObject({ reads: 2, localReads: 2 });
  });

  it('elsewhere asks one member for the record', () => {
    const bench = new BenchCore();
    const ends = bench.read('k', { replicas: ELSEWHERE, r: 1 });
    bench.take();
    expect(bench.effects.messages).toHaveLength(1);
    expect(bench.readTo('n2').queries).toEqual([{ bucketId: 1, key: Buffer.from('k'), knownVersion: 0 }]);
    bench.answer('n2', bench.readTo('n2'), record('v', 5));
    expect(found(ends)).toBe('v');
    expect(bench.core.hasEffects()).toBe(false);
  });

  it('returns tombstones too: the caller decides what they mean', () => {
    const bench = new BenchCore();
    bench.holds('k', '', 5, DELETED_MS);
    expect(bench.read('k', { replicas: THREE, r: 1 })).toMatchObject([
      { record: { version: 5, expiresAtMs: DELETED_MS } },
    ]);
  });
});

describe('a read of several replicas', () => {
  it('tells the version held here and is answered when the other holds the same', () => {
    const bench = new BenchCore();
    bench.holds('k', 'v', 5);
    const ends = bench.read('k', { replicas: THREE });
    bench.take();
    expect(bench.receivers('read')).toEqual(['n2']);
    expect(bench.readTo('n2').queries[0]!.knownVersion).toBe(5);
    expect(ends).toEqual([]);
    bench.answer('n2', bench.readTo('n2'), SAME);
    expect(found(ends)).toBe('v');
    expect(bench.core.hasEffects()).toBe(false);
  });

  it('finds nothing when no replica has the key', () => {
    const bench = new BenchCore();
    const ends = bench.read('k', { replicas: THREE, r: 3 });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), NONE);
    expect(ends).toEqual([]);
    bench.answer('n3', bench.readTo('n3'), NONE);
    expect(ends).toEqual([{ record: undefined }]);
    expect(bench.core.hasEffects()).toBe(false);
  });

  it('without a record asks the first for it and the others for the version alone', () => {
    const bench = new BenchCore();
    const ends = bench.read('k', { replicas: ELSEWHERE, r: 3 });
    bench.take();
    const known = ['n2', 'n3', 'n4'].map((peer) => bench.readTo(peer).queries[0]!.knownVersion);
    expect(known).toEqual([0, -1, -1]);
    bench.answer('n3', bench.readTo('n3'), version(5));
    bench.answer('n4', bench.readTo('n4'), version(5));
    expect(ends).toEqual([]);
    bench.answer('n2', bench.readTo('n2'), record('v', 5));
    expect(found(ends)).toBe('v');
    expect(bench.core.hasEffects()).toBe(false);
  });

  it('asks the holder of the newest version for the record', () => {
    const bench = new BenchCore();
    const ends = bench.read('k', { replicas: ELSEWHERE, r: 2, repair: false });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), record('old', 5));
    bench.answer('n3', bench.readTo('n3'), version(9));
    expect(ends).toEqual([]);
    bench.take();
    expect(bench.receivers('read')).toEqual(['n3']);
    expect(bench.readTo('n3').queries[0]!.knownVersion).toBe(5);
    bench.answer('n3', bench.readTo('n3'), record('new', 9));
    expect(found(ends)).toBe('new');
  });

  it('needs no second request if the newest version is a tombstone', () => {
    const bench = new BenchCore();
    const ends = bench.read('k', { replicas: ELSEWHERE, r: 2, repair: false });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), record('old', 5));
    bench.answer('n3', bench.readTo('n3'), version(9, DELETED_MS));
    expect(ends).toEqual([{ record: { value: Buffer.alloc(0), version: 9, expiresAtMs: DELETED_MS } }]);
  });

  it('returns the older record if the holder of the newest has lost it before the second request', () => {
    const bench = new BenchCore();
    const ends = bench.read('k', { replicas: ELSEWHERE, r: 2, repair: false });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), record('old', 5));
    bench.answer('n3', bench.readTo('n3'), version(9));
    bench.take();
    bench.answer('n3', bench.readTo('n3'), NONE);
    expect(found(ends)).toBe('old');
  });

  it('asks another when the holder goes before it was asked again', () => {
    const bench = new BenchCore();
    const ends = bench.read('k', { replicas: ELSEWHERE, r: 2, repair: false });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), record('old', 5));
    bench.core.setReachable('n3', false);
    bench.answer('n3', bench.readTo('n3'), version(9));
    bench.take();
    expect(bench.receivers('read')).toEqual(['n4']);
    bench.answer('n4', bench.readTo('n4'), record('new', 9));
    expect(found(ends)).toBe('new');
  });

  it('of one loop iteration and one peer travel in one message', () => {
    const bench = new BenchCore();
    bench.holds('a', '1', 5);
    const ends = ['a', 'b', 'c'].map((key) => bench.read(key, { replicas: THREE }));
    bench.take();
    expect(bench.effects.messages).toHaveLength(1);
    bench.answer('n2', bench.readTo('n2'), SAME, NONE, NONE);
    expect(ends.map(found)).toEqual(['1', undefined, undefined]);
  });

  it('follows the mutations of its loop iteration', () => {
    const bench = new BenchCore();
    bench.read('a', { replicas: THREE });
    bench.write('b', 'v', { replicas: THREE });
    const kinds = bench
      .take()
      .messages.filter(({ to }) => to === 'n2')
      .map(({ message }) => message.kind);
    expect(kinds).toEqual(['mutate', 'read']);
  });

  it('moves the clock behind what it has found, so that what is written next is newer', () => {
    const bench = new BenchCore();
    const ahead = bench.version(500);
    bench.read('k', { replicas: ELSEWHERE, r: 1 });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), record('v', ahead));
    bench.write('k', 'w', { replicas: ELSEWHERE });
    bench.take();
    expect(mutationsOf(bench.mutateTo('n2').batch)[0]!.version).toBeGreaterThan(ahead);
  });
});

describe('a read with members away', () => {
  it('is unreachable when fewer than r can be reached', () => {
    const bench = new BenchCore();
    bench.core.setReachable('n2', false);
    bench.core.setReachable('n3', false);
    expect(bench.read('k', { replicas: THREE })).toEqual(failed('unreachable'));
    expect(bench.read('k', { replicas: THREE, r: 1 })).toHaveLength(1);
    expect(bench.core.hasEffects()).toBe(false);
  });

  it('asks another when the link of the one asked breaks, and fails when there is none', () => {
    const bench = new BenchCore();
    const ends = bench.read('k', { replicas: THREE });
    bench.take();
    bench.core.peerReset('n2');
    bench.take();
    expect(bench.receivers('read')).toEqual(['n3']);
    bench.core.peerReset('n3');
    expect(ends).toEqual(failed('unreachable'));
  });

  it('asks another at once when the one asked is known to have gone', () => {
    const bench = new BenchCore();
    bench.read('k', { replicas: THREE });
    bench.take();
    bench.core.setReachable('n2', false);
    expect(bench.core.nextDeadlineMs()).toBeLessThanOrEqual(bench.nowMs);
    bench.core.tick(bench.nowMs, bench.wallMs);
    bench.take();
    expect(bench.receivers('read')).toEqual(['n3']);
  });

  it('asks another when a replica does not know the bucket or makes no sense', () => {
    const bench = new BenchCore();
    const ends = bench.read('k', { replicas: replicaSet('n1', 'n2', 'n3', 'n4') });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), { what: 'unknown-bucket' });
    bench.take();
    bench.answer('n3', bench.readTo('n3'));
    bench.take();
    bench.answer('n4', bench.readTo('n4'), SAME);
    expect(ends).toEqual(failed('unreachable'));
  });

  it('fails as timeout when too few answer in time, and takes no answer after that', () => {
    const bench = new BenchCore();
    const ends = bench.read('k', { replicas: THREE });
    bench.take();
    const toSecond = bench.readTo('n2');
    bench.tickAfter(TIMING.timeoutMs - 1);
    expect(ends).toEqual([]);
    bench.take();
    bench.tickAfter(1);
    expect(ends).toEqual(failed('timeout'));
    bench.answer('n2', toSecond, record('v', 5));
    expect(ends).toHaveLength(1);
    expect(bench.core.statistics().timeouts).toBe(1);
  });

  it('ends when the node stops', () => {
    const bench = new BenchCore();
    const ends = bench.read('k', { replicas: THREE });
    bench.core.stop();
    expect(ends).toEqual(failed('timeout'));
    expect(bench.read('k', { replicas: THREE, r: 1 })).toEqual(failed('unreachable'));
  });

  it('takes each answer once', () => {
    const bench = new BenchCore();
    const ends = bench.read('k', { replicas: THREE, r: 3 });
    bench.take();
    const message = bench.readTo('n2');
    bench.answer('n2', message, NONE);
    bench.answer('n2', message, NONE);
    bench.answer('n9', message, NONE);
    bench.answer('n3', message, NONE);
    expect(ends).toEqual([]);
    bench.answer('n3', bench.readTo('n3'), NONE);
    expect(ends).toHaveLength(1);
  });
});

describe('a replica that is being filled after the loss of its disk', () => {
  const filling = { isFilling: (): boolean => true };

  it('does not count for its own reads: r other replicas are asked', () => {
    const bench = new BenchCore({ filling });
    bench.holds('k', 'old', 5);
    const one = bench.read('k', { replicas: THREE, r: 1 });
    const two = bench.read('k', { replicas: THREE, r: 2 });
    expect(one).toEqual([]);
    bench.take();
    expect(bench.readTo('n2').queries.map(({ knownVersion }) => knownVersion)).toEqual([0, 0]);
    bench.answer('n2', bench.readTo('n2'), record('v', 9), record('v', 9));
    expect(one).toMatchObject([{ record: { version: 9 } }]);
    expect(two).toEqual([]);
    bench.answer('n3', bench.readTo('n3'), { what: 'version', version: 9, expiresAtMs: 0 });
    expect(two).toMatchObject([{ record: { version: 9 } }]);
  });

  it('does not count: with too few others a read fails, whatever they hold', () => {
    const own = new BenchCore({ filling });
    own.holds('k', 'v', 5);
    expect(own.read('k', { replicas: THREE, r: 3 })).toEqual(failed('unreachable'));
    const other = new BenchCore();
    const ends = other.read('k', { replicas: THREE, r: 3 });
    other.take();
    other.answer('n2', other.readTo('n2'), NONE);
    other.answer('n3', other.readTo('n3'), { what: 'filling' });
    expect(ends).toEqual(failed('unreachable'));
  });

  it('is asked last from then on, until it answers again', () => {
    const bench = new BenchCore();
    const first = bench.read('k', { replicas: THREE, r: 2 });
    bench.take();
    bench.answer('n2', bench.readTo('n2'), { what: 'filling' });
    bench.take();
    bench.answer('n3', bench.readTo('n3'), NONE);
    expect(first).toEqual([{ record: undefined }]);
    bench.pass(5);
    bench.read('k', { replicas: THREE, r: 2 });
    bench.take();
    expect(bench.receivers('read')).toEqual(['n3']);
    bench.pass(200);
    bench.read('k', { replicas: THREE, r: 2 });
    bench.take();
    expect(bench.receivers('read')).toEqual(['n3', 'n2']);
    bench.answer('n2', bench.readTo('n2'), NONE);
    bench.core.setReachable('n3', false);
    bench.pass(5);
    bench.read('k', { replicas: THREE, r: 2 });
    bench.take();
    expect(bench.receivers('read')).toEqual(['n2']);
  });
});

describe('a read asked for wrongly', () => {
  it.each([0, 4])('with r = %i of three replicas breaks an invariant', (r) => {
    expect(() => new BenchCore().read('k', { replicas: THREE, r })).toThrow('r is not between');
  });
});

describe('too many reads in flight', () => {
  it('are refused as overloaded, local ones still served', () => {
    const bench = new BenchCore();
    for (let i = 0; i < LIMITS.maxPendingQuorumReads; i++) bench.read('k', { replicas: THREE });
    expect(bench.read('k', { replicas: THREE })).toEqual(failed('overloaded'));
    expect(bench.read('k', { replicas: THREE, r: 1 })).toHaveLength(1);
  });
});
