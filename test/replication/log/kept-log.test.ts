/** Which entries a group with log replicas keeps, and where the log of a new log replica begins. */
import { beforeEach, describe, expect, test } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import type { NodeDescription } from '../../../src/cluster/map.js';
import type { LogStatus } from '../../../src/protocol/log-core.js';
import { MemberIds } from '../../../src/replication/log/leadership/member-ids.js';
import { KeptLog } from '../../../src/replication/log/replica/kept-log.js';
import { chooseLogBase } from '../../../src/replication/log/replica/log-base.js';
import { describeNode } from '../../support/fakes/fake-node.js';

const ALL = { voters: ['n1', 'n2', 'l1'], outgoing: [], learners: [] };
const DATA = ['n1', 'n2'];

const NODES: readonly NodeDescription[] = ['n1', 'n2', 'l1'].map((id) => ({
  ...describeNode(id),
  roles: [id === 'l1' ? 'log' : 'storage'],
}));
const memberIds = new MemberIds();
memberIds.follow({ nodes: NODES });

describe('the log of a group with a log replica is retained', () => {
  let nowMs: number;
  let logBytes: number;

  beforeEach(() => {
    nowMs = 0;
    logBytes = 0;
  });

  function keptBy(self: string): { kept: KeptLog; report: (node: string, index: number) => void } {
    const kept = new KeptLog({
      self,
      memberIds,
      env: { clock: { monotonicMs: () => nowMs } },
      log: { statistics: () => ({ sizeBytes: logBytes }) },
    });
    return { kept, report: (node, index) => kept.reported(node, index) };
  }

  test('until every data node has checkpointed it', () => {
    const { kept, report } = keptBy('l1');
    report('n1', 100);
    expect(kept.compactableIndex(DATA, ALL)).toBe(0);
    report('n2', 70);
    expect(kept.compactableIndex(DATA, ALL)).toBe(70);
    report('n2', 0);
    expect(kept.compactableIndex(DATA, ALL)).toBe(0);
  });

  test('for a joining node, whatever an earlier node with its id has reported', () => {
    const { kept, report } = keptBy('l1');
    for (const node of DATA) report(node, 100);
    memberIds.follow({ nodes: NODES.map((node) => (node.id === 'n2' ? { ...node, joined: true } : node)) });
    expect(kept.compactableIndex(DATA, ALL)).toBe(0);
    report('n2', 90);
    expect(kept.compactableIndex(DATA, ALL)).toBe(90);
    memberIds.follow({ nodes: NODES });
  });

  test('by data nodes too, for the other data nodes', () => {
    const { kept, report } = keptBy('n1');
    report('n2', 70);
    expect(kept.compactableIndex(DATA, ALL)).toBe(70);
    expect(kept.compactableIndex(DATA, { ...ALL, voters: DATA })).toBe(Number.MAX_SAFE_INTEGER);
  });

  test('for an absent node only up to keptLogBytes, and for live nodes beyond that', () => {
    const { kept, report } = keptBy('l1');
    report('n2', 70);
    nowMs = 3_600_000;
    report('n1', 100);
    expect(kept.compactableIndex(DATA, ALL)).toBe(70);
    logBytes = LIMITS.keptLogBytes + 1;
    expect(kept.compactableIndex(DATA, ALL)).toBe(100);
    nowMs *= 2;
    expect(kept.compactableIndex(DATA, ALL)).toBe(0);
  });
});

describe('a log that is sent to a new log replica', () => {
  const status = (matchIndex: number, changes: Partial<LogStatus> = {}): LogStatus => ({
    role: 'leader',
    term: 2,
    leader: 'n1',
    commitIndex: 100,
    appliedIndex: 100,
    lastIndex: 100,
    configuration: { ...ALL, voters: DATA, learners: ['l1'] },
    configurationIndex: 50,
    matchIndexes: new Map([['n2', matchIndex]]),
    activePeers: new Set(['n2']),
    ...changes,
  });
  const owner = {
    host: { memberIds },
    groupLog: { firstIndex: () => 21 },
    appliedIndex: 100,
    isSendingTo: () => false,
  };
  /** Where the log begins when the leader's core says this. */
  const baseFor = (
    says: LogStatus,
    knownIndex = 0,
    changes: Partial<typeof owner> = {},
  ): number | undefined => chooseLogBase({ ...owner, ...changes, status: () => says }, knownIndex);

  test("starts at the leader's first entry, but not before the change that added the replica", () => {
    expect(baseFor(status(100))).toBe(50);
    expect(baseFor(status(100, { configurationIndex: 10 }))).toBe(20);
    expect(baseFor(status(100), 80)).toBe(81);
  });

  test('does not wait for the leader, although some protocols list it as an active peer', () => {
    expect(baseFor(status(100, { activePeers: new Set(DATA) }))).toBe(50);
  });

  test('waits for a live data node that lacks earlier entries', () => {
    expect(baseFor(status(49))).toBeUndefined();
    expect(baseFor(status(49, { activePeers: new Set() }))).toBe(50);
    expect(baseFor(status(49), 0, { isSendingTo: () => true })).toBe(50);
  });
});
