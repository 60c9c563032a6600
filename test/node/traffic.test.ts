import { EventEmitter } from 'node:events';
import { describe, expect, test } from 'vitest';
import { LIMITS } from '../../src/base/limits.js';
import { ClientTraffic, ServerTraffic } from '../../src/node/statistics/client-traffic.js';
import { DURATION_BOUNDS_MS, Durations } from '../../src/node/statistics/durations.js';

describe('durations', () => {
  test('each request counts below the first bound that is longer', () => {
    for (const [position, bound] of DURATION_BOUNDS_MS.entries()) {
      const durations = new Durations();
      durations.add(bound * 0.99);
      durations.add(bound);
      expect(durations.counts.indexOf(1)).toBe(position);
      expect(durations.counts.lastIndexOf(1)).toBe(position + 1);
    }
  });

  test('a request longer than all bounds counts last', () => {
    const durations = new Durations();
    durations.add(3_600_000);
    expect(durations.counts.at(-1)).toBe(1);
    expect([durations.count, durations.totalMs]).toEqual([1, 3_600_000]);
  });
});

describe('the traffic of a server', () => {
  test('a connection counts as open until it closes', () => {
    const traffic = new ServerTraffic();
    const [one, other] = [new EventEmitter(), new EventEmitter()];
    traffic.accept(one);
    traffic.accept(other);
    one.emit('close');
    expect([traffic.openConnections, traffic.acceptedConnections]).toEqual([1, 2]);
  });

  test('only errors that the cluster caused are its faults', () => {
    const traffic = new ServerTraffic();
    for (const code of ['NO_LEADER', 'OVERLOADED', 'WRONG_TYPE', 'NOT_SUPPORTED', 'NOT_LEADER'] as const)
      traffic.fail(code);
    expect(traffic.clusterFaults).toBe(2);
    expect(traffic.errors.size).toBe(5);
  });

  test('an absent key is not an error', () => {
    const traffic = new ServerTraffic();
    traffic.fail('NOT_FOUND');
    expect(traffic.errors.size).toBe(0);
  });
});

test('buckets that come and go take no further memory', () => {
  const traffic = new ClientTraffic();
  traffic.ofBucket(1).reads++;
  traffic.ofBucket(2).reads++;
  expect(traffic.ofBucket(1).reads).toBe(1);
  for (let id = 3; id < LIMITS.maxBuckets + 2; id++) traffic.ofBucket(id);
  expect(traffic.ofBucket(2).reads).toBe(1);
  expect(traffic.ofBucket(1).reads).toBe(0);
});
