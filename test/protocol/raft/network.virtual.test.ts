import { describe, expect, it } from 'vitest';
import { effort, variants } from '../../support/effort.js';
import type { RaftNetwork } from './network.js';
import { runSeed, runSeedWithChanges } from './swarm.js';

const SEEDS = effort(30, 10);
const SEEDS_WITH_CHANGES = effort(20, 10);

describe('a faulty network of cores (Raft figure 3)', () => {
  it('keeps elections, logs, state machines and reads safe, and makes progress after healing', () => {
    let elections = 0;
    let reads = 0;
    let snapshots = 0;
    let committed = 0;
    for (let seed = 1; seed <= SEEDS; seed++) {
      let network: RaftNetwork;
      try {
        network = runSeed(seed);
      } catch (error) {
        throw new Error(`seed ${seed}: ${String(error)}`, { cause: error });
      }
      elections += network.elections;
      reads += network.readsServed;
      snapshots += network.snapshots;
      committed += network.committedIndex;
    }
    // The faults must have left something to check.
    expect(elections).toBeGreaterThan(SEEDS * 2);
    expect(reads).toBeGreaterThan(SEEDS * 20);
    expect(snapshots).toBeGreaterThan(SEEDS / 10);
    expect(committed).toBeGreaterThan(SEEDS * 50);
  });

  it('stays safe and makes progress through membership changes (section 6)', () => {
    let changes = 0;
    let committed = 0;
    for (let seed = 1; seed <= SEEDS_WITH_CHANGES; seed++) {
      let network: RaftNetwork;
      try {
        network = runSeedWithChanges(seed);
      } catch (error) {
        throw new Error(`seed ${seed}: ${String(error)}`, { cause: error });
      }
      changes += network.changes;
      committed += network.committedIndex;
    }
    expect(changes).toBeGreaterThan(SEEDS_WITH_CHANGES);
    expect(committed).toBeGreaterThan(SEEDS_WITH_CHANGES * 50);
  });

  it('leaves the same trace when the same seed is run again', () => {
    for (const seed of variants([3, 8, 19])) {
      const first = runSeed(seed);
      const second = runSeed(seed);
      expect(second.trace).toBe(first.trace);
      expect(second.committedIndex).toBe(first.committedIndex);
    }
  });
});
