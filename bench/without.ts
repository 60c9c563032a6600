/**
 * Preloaded into nodes (`node --import`) by benchmarks: switches off the feature that `QUOIN_BENCH_WITHOUT` names and that
 * has no option of its own. The modules that it changes are those that the node uses, because all are built together.
 */
import { syncBuiltinESMExports } from 'node:module';
import zlib from 'node:zlib';
import { LIMITS } from '../src/base/limits.js';
import { SWIM_TIMING } from '../src/protocol/swim/options.js';
import { ExpiryMaintenance } from '../src/replication/log/replica/writes/expiry-maintenance.js';

const ONE_HOUR_MS = 3_600_000;

const SWITCHES: Readonly<Record<string, () => void>> = {
  batching: () => Object.assign(LIMITS, { maxCommandsPerEntry: 1 }),
  pipelining: () => Object.assign(LIMITS, { maxInflightAppends: 1 }),
  gossip: () => Object.assign(SWIM_TIMING, { periodMs: ONE_HOUR_MS }),
  expiry: () => {
    ExpiryMaintenance.prototype.tick = () => {};
  },
  checksums: () => {
    zlib.crc32 = () => 0;
    syncBuiltinESMExports();
  },
};

SWITCHES[process.env.QUOIN_BENCH_WITHOUT ?? '']?.();
