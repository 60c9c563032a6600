import { expect, test } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import type { ClusterMap, ReplicaChanges } from '../../../src/cluster/map.js';
import { MigrationRounds } from '../../../src/replication/log/migration/migration-rounds.js';

/** A map in which the replicas of `slots` slots change. */
function changing(slots: number, begun = 5): Pick<ClusterMap, 'replicas'> {
  const replicas: ReplicaChanges = {
    since: 9,
    begun,
    slots: [{ ranges: [[0, slots - 1]], before: ['n1'] }],
    counts: [],
    filled: [],
  };
  return { replicas };
}

test('a migration round waits while too many slots change, unless a node is down or it times out', () => {
  let areAllReachable = true;
  const rounds = new MigrationRounds(() => areAllReachable);
  const full = changing(LIMITS.maxChangingSlots);
  expect(rounds.mayBegin({}, 0)).toBe(true);
  expect(rounds.mayBegin(changing(LIMITS.maxChangingSlots - 1), 0)).toBe(true);
  expect(rounds.mayBegin(full, 1000)).toBe(false);
  areAllReachable = false;
  expect(rounds.mayBegin(full, 1000)).toBe(true);
  areAllReachable = true;
  expect(rounds.mayBegin(full, 500_000)).toBe(false);
  expect(rounds.mayBegin(full, 700_000)).toBe(true);
  expect(rounds.mayBegin(changing(LIMITS.maxChangingSlots, 20), 700_000)).toBe(false);
});
