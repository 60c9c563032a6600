import { describe, expect, test } from 'vitest';
import { ClusterTime } from '../../../src/protocol/time/cluster-time.js';
import { LogTime } from '../../../src/replication/log/replica/time/log-time.js';

const START_MS = 1_750_000_000_000;
const HOUR_MS = 3_600_000;

function clusterTime(wallMs: number, members: readonly string[] = ['n1']): ClusterTime {
  const time = new ClusterTime('n1', 'boot', wallMs, 0);
  time.setMembers(members, 0);
  return time;
}

describe('log time', () => {
  test('equals cluster time in a new log, and never decreases', () => {
    const time = new LogTime(clusterTime(START_MS), 0);
    expect([time.nextTimestamp(0), time.nextTimestamp(0.4), time.at(10), time.nextTimestamp(1000)]).toEqual([
      START_MS,
      START_MS,
      START_MS + 10,
      START_MS + 1000,
    ]);
  });

  test('keeps advancing from the time of an earlier leader whose clock was ahead', () => {
    const time = new LogTime(clusterTime(START_MS), 0);
    time.follow(START_MS + HOUR_MS, 100);
    expect(time.at(600)).toBe(START_MS + HOUR_MS + 500);
    expect(time.nextTimestamp(1100)).toBe(START_MS + HOUR_MS + 1000);
    expect(time.aheadOfClusterMs(1100)).toBe(HOUR_MS - 100);
    for (let nowMs = 1100; nowMs < 60_000; nowMs += 7) time.nextTimestamp(nowMs);
    expect(time.at(61_100)).toBe(START_MS + HOUR_MS + 61_000);
  });

  test('follows the latest timestamps of a leader whose clock is slower', () => {
    const time = new LogTime(clusterTime(START_MS - HOUR_MS), 0);
    // The leader's clock is slower by a tenth.
    for (let nowMs = 0; nowMs <= 100_000; nowMs += 1000) time.follow(START_MS + nowMs * 0.9, nowMs);
    expect(Math.abs(time.at(100_000) - START_MS - 90_000)).toBeLessThanOrEqual(500);
  });

  test('ignores an unconfirmed wall clock, after a short wait for peers', () => {
    const time = new LogTime(clusterTime(START_MS + HOUR_MS, ['n1', 'n2', 'n3']), 0);
    time.follow(START_MS, 0);
    expect(time.canTimestamp(500)).toBe(false);
    expect(time.canTimestamp(1000)).toBe(true);
    expect(time.nextTimestamp(1000)).toBe(START_MS + 1000);
  });

  test.each([
    ['its own', [5000, HOUR_MS]],
    ['that of a peer', [HOUR_MS, 5000]],
    ['although two are ahead', [5000, 5000, HOUR_MS, HOUR_MS]],
  ])('counts the downtime by the earliest clock until the nodes agree, %s', (_case, [ownMs, ...peersMs]) => {
    const cluster = clusterTime(START_MS + ownMs!, ['n1', 'n2', 'n3', 'n4', 'n5']);
    const time = new LogTime(cluster, 0);
    time.follow(START_MS, 0);
    for (const [position, peerMs] of peersMs.entries()) {
      const id = `n${position + 2}`;
      cluster.receive(id, id, new ClusterTime(id, id, START_MS + peerMs, 0).reportTo('n1', 0), 0);
    }
    expect([cluster.isAgreed, time.nextTimestamp(1000)]).toEqual([false, START_MS + 6000]);
  });
});

test('a leader that commits alone waits for a time although it has replayed no timestamp yet', () => {
  const isolation = { leadsAlone: () => true, areOthersDown: () => false, onOwnClock: () => {} };
  const time = new LogTime(clusterTime(START_MS + HOUR_MS, ['n1', 'n2']), 0, isolation);
  expect([time.isUnknown, time.canTimestamp(2000)]).toEqual([true, false]);
});

test('log time follows the cluster when that is ahead of the log, and does not go back with it', () => {
  const cluster = { isAgreed: true, offsetMs: START_MS };
  const time = new LogTime(cluster as ClusterTime, 0);
  time.follow(START_MS - HOUR_MS, 0);
  expect([time.canTimestamp(0), time.nextTimestamp(10)]).toEqual([true, START_MS + 10]);
  cluster.offsetMs -= HOUR_MS;
  time.follow(START_MS - 5, 10);
  expect(time.at(20)).toBe(START_MS + 20);
});

test('log time goes on when it sees the same timestamp again, and never falls behind it', () => {
  const time = new LogTime(clusterTime(START_MS - HOUR_MS), 0);
  for (const nowMs of [0, 10_000]) time.follow(START_MS, nowMs);
  expect([time.at(10_000), time.at(-5)]).toEqual([START_MS + 10_000, START_MS]);
});

test('a new log takes the wall clock, although no peer has confirmed it', () => {
  expect(new LogTime(clusterTime(START_MS, ['n1', 'n2', 'n3']), 0).nextTimestamp(1000)).toBe(START_MS + 1000);
});

test('log time reports a step before it gives out a time after it, and none while it follows the monotonic clock', () => {
  const cluster = { isAgreed: true, offsetMs: START_MS };
  const time = new LogTime(cluster as ClusterTime, 0);
  let steps = 0;
  time.onStep = () => steps++;
  time.at(0);
  time.follow(time.nextTimestamp(500.5), 600);
  time.at(HOUR_MS);
  expect(steps).toBe(1);
  cluster.offsetMs += 20;
  time.at(HOUR_MS);
  expect(steps).toBe(2);
});
