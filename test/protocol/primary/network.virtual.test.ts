import { expect, it } from 'vitest';
import type { LogCoreOptions } from '../../../src/protocol/log-core-options.js';
import { PrimaryCore } from '../../../src/protocol/primary/core.js';
import { effort } from '../../support/effort.js';
import { MemoryLog } from '../raft/memory-log.js';
import { NO_FAULTS, PrimaryNetwork } from './network.js';
import { runSeed } from './swarm.js';

const SEEDS = effort(20);

it('loses no write that was acknowledged with one replica, and goes on after healing', () => {
  const sums = { epochs: 0, told: 0, readsServed: 0, dropped: 0, voided: 0, snapshots: 0 };
  for (let seed = 1; seed <= SEEDS; seed++) {
    try {
      const network = runSeed(seed);
      sums.told += network.told.length;
      for (const key of ['epochs', 'readsServed', 'dropped', 'voided', 'snapshots'] as const)
        sums[key] += network[key];
    } catch (error) {
      throw new Error(`seed ${seed}: ${String(error)}`, { cause: error });
    }
  }
  // The faults must have left something to check.
  expect(sums.epochs).toBeGreaterThan(SEEDS * 2);
  expect(sums.told).toBeGreaterThan(SEEDS * 50);
  expect(sums.readsServed).toBeGreaterThan(SEEDS * 20);
  expect(sums.snapshots).toBeGreaterThan(SEEDS / 10);
  expect(sums.dropped).toBeGreaterThan(0);
  expect(sums.voided).toBeGreaterThan(0);
});

it('lets a group of five go on without two members, and with all that was acknowledged', () => {
  const network = new PrimaryNetwork(1, 5, NO_FAULTS);
  expect(network.runUntil(() => network.primary() !== undefined, 2000)).toBe(true);
  const first = network.primary()!;
  const others = network.nodes.filter((node) => node !== first);
  for (const node of others.slice(2)) network.crash(node);
  let index = network.propose(first)!;
  expect(network.runUntil(() => first.core.storedIndex(1) >= index, 2000)).toBe(true);
  // With one more replica away none would be sure to have the next write.
  network.crash(others[1]!);
  index = network.propose(first)!;
  expect(network.runUntil(() => first.core.storedIndex(1) >= index, 500)).toBe(false);
  network.heal();
  expect(network.runUntil(() => (network.primary()?.core.storedIndex(1) ?? 0) >= index, 5000)).toBe(true);
  const second = network.primary()!;
  const holders = network.nodes.filter((node) => node !== second && node.log.lastIndex() >= index);
  for (const node of [second, holders[0]!]) network.crash(node);
  const isReplaced = (): boolean => network.primary() !== undefined;
  expect(network.runUntil(isReplaced, 5000)).toBe(true);
  expect(network.primary()!.log.lastIndex()).toBeGreaterThanOrEqual(index);
});

/** A core in a group of two, whose primary an operator appoints. */
function named(id: string, options: Partial<LogCoreOptions> = {}): PrimaryCore {
  const log = new MemoryLog();
  return new PrimaryCore({
    ...{ id, log, hardState: log.hardState, appliedIndex: 0, nowMs: 0, random: () => 0 },
    configuration: { index: 0, configuration: { voters: ['n1', 'n2'], outgoing: [], learners: [] } },
    ...{ electionTimeoutMs: 150, heartbeatIntervalMs: 30, maxClockDrift: 0.1, leaseReads: false },
    ...{ maxAppendBytes: 64, maxInflightAppends: 4, maxInflightAppendBytes: 128, maxUncommittedBytes: 2000 },
    hasManualFailover: true,
    ...options,
  });
}

it('lets an operator appoint a replica that may have lost entries, when its primary is gone', () => {
  const core = named('n2', { recoveryTimeoutMs: 3_600_000 });
  expect(core.appoint('n2', 10)).toBe(true);
  core.tick(20);
  expect(core.status().role).toBe('leader');
});

it('makes a primary step down when it hears the epoch of an appointed one that does not lead yet', () => {
  const [first, second] = [named('n1'), named('n2')];
  first.tick(1);
  expect(first.status().role).toBe('leader');
  expect(second.appoint('n2', 1)).toBe(true);
  first.step('n2', { kind: 'heartbeat-response', term: second.status().term, readRound: 0 }, 2);
  for (const core of [first, second]) core.tick(3);
  expect([first, second].map((core) => core.status().role)).toEqual(['follower', 'leader']);
});
