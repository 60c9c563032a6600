/** The rule that keeps a fault from taking the last copy, on replicas that are only described. */
import { expect, test } from 'vitest';
import { mayLoseLogEnd } from '../../../sim/faults/failovers.js';
import { mayLoseStore, mayRetireNode } from '../../../sim/faults/last-copies.js';
import { DataReplica } from '../../../src/replication/log/replica/data-replica.js';

function describeLog(term: number) {
  return { firstIndex: () => 8, lastIndex: () => 9, term: () => term };
}

function describeCopy(changes: object = {}) {
  const fields = {
    logNumber: 1,
    isMember: true,
    failed: false,
    isSynced: true,
    appliedIndex: 3,
    state: { hasDiverged: false, rules: { hasCopy: true } },
    groupLog: describeLog(2),
    machine: { missingSlots: new Set(), slotTable: { heldSlots: () => [0] } },
    ...changes,
  };
  const properties = Object.entries(fields).map(([name, value]) => [name, { value }] as const);
  return {
    node: {},
    replica: Object.create(DataReplica.prototype, Object.fromEntries(properties)) as unknown,
  };
}

test.each([
  ['is current', {}, true],
  ['has diverged', { state: { hasDiverged: true, rules: { hasCopy: true } } }, false],
  ['has applied an entry that a later primary lacks', { groupLog: describeLog(1) }, false],
  ['has not written the entries that the logs have dropped', { isSynced: false }, false],
])('whether a store may be lost if the only other copy %s', (_, changes, mayLose) => {
  const replicas = [describeCopy(), describeCopy(changes)];
  const cluster = {
    monitor: { replicas },
    damage: { isSound: () => true },
    power: { isOtherWeak: () => false },
  };
  expect(mayLoseStore(cluster as never, replicas[0]!.node as never)).toBe(mayLose);
});

test('a store may not be lost if the other copy is behind the log of a member that has lost its state', () => {
  const withLog = (first: number, last: number) => ({
    groupLog: { ...describeLog(2), firstIndex: () => first, lastIndex: () => last },
  });
  const stateless = { isMember: false, stateMissing: true, state: { rules: { hasCopy: false } } };
  const replicas = [withLog(1, 9), withLog(1, 5), { ...stateless, ...withLog(8, 9) }].map(describeCopy);
  const cluster = {
    monitor: { replicas },
    damage: { isSound: () => true },
    power: { isOtherWeak: () => false },
  };
  expect(mayLoseStore(cluster as never, replicas[0]!.node as never)).toBe(false);
});

test.each([
  [9, true],
  [8, false],
])(
  'beside a damaged log of 9 entries and an intact one of %i, the third node may die for good: %s',
  (lastIndex, mayRetire) => {
    const replicas = [9, 9, lastIndex].map((last) =>
      describeCopy({ groupLog: { ...describeLog(2), lastIndex: () => last } }),
    );
    const nodes = replicas.map(({ node }) => node);
    const cluster = {
      nodes,
      monitor: { replicas },
      damage: {
        has: (node: object, what: string) => node === nodes[1] && what === 'log',
        hasStoreDamage: () => false,
      },
      power: { isOtherWeak: () => false },
    };
    expect(mayRetireNode(cluster as never, nodes[0] as never)).toBe(mayRetire);
  },
);

test.each([
  [9, false, true],
  [8, false, false],
  [8, true, true],
])(
  'a restarted primary with 9 entries, beside a replica with %i and with manual failovers %s, may lose its log: %s',
  (lastIndex, hasManualFailover, mayLose) => {
    const replicas = [9, lastIndex].map((index) => ({
      node: {},
      replica: { group: 1, logNumber: 1, appliedIndex: 0, groupLog: { lastIndex: () => index } },
    }));
    const cluster = { layout: { groups: [{ id: 1, name: 'shard0' }] }, monitor: { replicas } };
    const swarm = { awaitsReplica: true, hasManualFailover };
    expect(mayLoseLogEnd(cluster as never, swarm as never, replicas[0]!.node as never)).toBe(mayLose);
  },
);
