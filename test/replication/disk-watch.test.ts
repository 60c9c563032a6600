/** When a node takes its disk for hanging. */
import { expect, test } from 'vitest';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import { DiskWatch } from '../../src/replication/disk-watch.js';

const ELECTION_TIMEOUT_MS = 100;

function createWatch() {
  const host = {
    driver: { stalledMs: 0 },
    checkpointer: { stalledMs: 0 },
    known: { epoch: 1, latestEpoch: 1, isStoringStalled: false },
    logger: SILENT_LOGGER,
  };
  const watch = new DiskWatch(host, ELECTION_TIMEOUT_MS);
  let nowMs = 0;
  const pass = (timeouts: number) => {
    for (let count = 0; count < timeouts; count++) {
      nowMs += ELECTION_TIMEOUT_MS;
      watch.tick(nowMs);
    }
    return { hangs: watch.hangs, isStoringStalled: host.known.isStoringStalled };
  };
  pass(1);
  return { host, pass };
}

test.each([
  ['driver', 4],
  ['checkpointer', 15],
] as const)('the disk hangs while the %s has waited for more than %i election timeouts', (part, timeouts) => {
  const { host, pass } = createWatch();
  for (const hangs of [false, true, false]) {
    host[part].stalledMs = timeouts * ELECTION_TIMEOUT_MS + Number(hangs);
    expect(pass(1)).toEqual({ hangs, isStoringStalled: hangs });
  }
});

test('a map that is not stored in time counts as stalled, until any map is stored', () => {
  const { host, pass } = createWatch();
  expect(pass(10).isStoringStalled).toBe(false);
  host.known.latestEpoch = 3;
  expect(pass(4).isStoringStalled).toBe(false);
  expect(pass(1)).toEqual({ hangs: false, isStoringStalled: true });
  host.known.epoch = 2;
  expect(pass(1).isStoringStalled).toBe(false);
});
