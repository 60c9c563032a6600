import { expect, test } from 'vitest';
import { HIGHEST_LEVEL } from '../../../src/base/levels.js';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { quoinExec } from '../../../src/commands/internal/scripts/quoin-exec.js';
import { encodeTransaction } from '../../../src/commands/internal/transaction.js';
import type { LogEntry } from '../../../src/protocol/log-core.js';
import { AbandonedRequests } from '../../../src/replication/abandoned-requests.js';
import { CommandBatches } from '../../../src/replication/log/replica/command-batches.js';
import { FULL_ENTRY_MS } from '../../../src/replication/log/replica/transaction-cost.js';
import { WriteHold } from '../../../src/replication/log/replica/write-hold.js';
import { ScriptWatch } from '../../../src/replication/script-watch.js';
import { manualEnv } from '../../support/fakes/manual-env.js';
import { TestRequest } from '../../support/nodes/replica-world.js';
import { bytes, TestMachine } from '../../support/nodes/test-machine.js';

const ENV = manualEnv();
const NOTHING = (): void => {};

/** A log in which `run` applies each entry at once. */
class Fixture {
  readonly #entries: LogEntry[] = [];
  readonly #batches = new CommandBatches(
    {
      core: {
        propose: (payload) => {
          const entry = { index: this.#entries.length + 1, term: 1, payload };
          this.#entries.push(entry);
          return { accepted: true, index: entry.index, term: 1 };
        },
      },
      ...{ machine: new TestMachine().machine, leading: true, isLogApplied: true },
      host: {
        env: ENV,
        log: { admitLargeEntry: NOTHING },
        driver: { markDirty: NOTHING },
        busy: { abandoned: new AbandonedRequests('n1', { sendMessage: () => false }) },
        scriptWatch: new ScriptWatch(ENV, SILENT_LOGGER, 1),
      },
      ...{ gather: NOTHING, collect: NOTHING, applyCommitted: NOTHING, synced: NOTHING },
    },
    {
      time: { canTimestamp: () => true, nextTimestamp: () => 1 },
      level: { inUse: HIGHEST_LEVEL },
      hold: new WriteHold(),
      maintenance: { take: () => undefined, settle: NOTHING, admitEffects: () => 'admitted' },
      diskSpace: { takes: () => true },
      buckets: { forget: NOTHING },
    },
  );

  /** Adds a command that stays in flight. Returns the number of entries. */
  addUnsynced(nowMs: number): number {
    this.#batches.addControl(1, quoinExec, []);
    this.#batches.propose(nowMs);
    return this.#entries.length;
  }

  /** Runs a transaction `times` times in one event loop iteration, each for `eachMs`. Returns the number of runs in each entry. */
  run(times: number, eachMs: number): number[] {
    const args = encodeTransaction(bytes('k'), [], []);
    const first = this.#entries.length;
    for (let sequence = 1; sequence <= times; sequence++) {
      const request = new TestRequest(['GET', 'k'], {
        session: 'a'.repeat(16),
        sequence,
        acknowledgedBelow: 0,
      });
      this.#batches.add(Object.assign(request, { definition: quoinExec, args }), quoinExec, args);
      if (this.#batches.isFull) this.#batches.propose(0);
    }
    this.#batches.propose(0);
    return this.#entries.slice(first).map((entry) => {
      const batch = this.#batches.of(entry)!;
      this.#batches.applied(batch, [], batch.requests.length * eachMs);
      return batch.requests.length;
    });
  }
}

test('transactions are batched into an entry according to their last run times', () => {
  const log = new Fixture();
  expect(Math.max(...log.run(20, 0.1))).toBeLessThan(5);
  expect(log.run(200, 0.1)).toEqual([200]);
  log.run(2, 2 * FULL_ENTRY_MS);
  expect(log.run(5, 2 * FULL_ENTRY_MS)).toEqual([1, 1, 1, 1, 1]);
});

test('more than two entries are in flight only if they are slow', () => {
  const log = new Fixture();
  const timesMs = [1000, 1001, 1002, 1200, 1201, 1400];
  expect(timesMs.map((nowMs) => log.addUnsynced(nowMs))).toEqual([1, 2, 2, 3, 3, 4]);
});

test('transactions are batched again after a slow one, once they have run quickly', () => {
  const log = new Fixture();
  log.run(1, 8 * FULL_ENTRY_MS);
  for (let i = 0; i < 20; i++) log.run(1, 0.1);
  expect(log.run(100, 0.1)).toEqual([100]);
});
