/** The rule that keeps a fault from taking the last copy, on replicas that are only described. */
import { expect, test } from 'vitest';
import { mayLoseStore } from '../../../sim/faults/last-copies.js';
import { DataReplica } from '../../../src/replication/log/replica/data-replica.js';

function describeCopy(hasDiverged: boolean) {
  const fields = {
    logNumber: 1,
    isMember: true,
    failed: false,
    state: { hasDiverged, rules: { hasCopy: true } },
    groupLog: { firstIndex: () => 1, lastIndex: () => 9 },
    machine: { missingSlots: new Set(), slotTable: { heldSlots: () => [0] } },
  };
  const properties = Object.entries(fields).map(([name, value]) => [name, { value }] as const);
  return {
    node: {},
    replica: Object.create(DataReplica.prototype, Object.fromEntries(properties)) as unknown,
  };
}

test.each([false, true])('a store may be lost unless the only other copy has diverged: %s', (hasDiverged) => {
  const replicas = [describeCopy(false), describeCopy(hasDiverged)];
  const cluster = {
    monitor: { replicas },
    damage: { isSound: () => true },
    power: { isOtherWeak: () => false },
  };
  expect(mayLoseStore(cluster as never, replicas[0]!.node as never)).toBe(!hasDiverged);
});
