/**
 * Preloaded into nodes (`node --import`) by benchmarks: switches off the features that `QUOIN_BENCH_WITHOUT` lists and that
 * have no option of their own. The modules that it changes are those that the node uses, because all are built together.
 */
import { syncBuiltinESMExports } from 'node:module';
import zlib from 'node:zlib';
import { LIMITS } from '../src/base/limits.js';
import { CacheMisses } from '../src/engine/lmdb/cache-misses.js';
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
  preloading: () => {
    CacheMisses.prototype.beginLookup = () => undefined;
  },
  checksums: () => {
    zlib.crc32 = () => 0;
    syncBuiltinESMExports();
  },
};

for (const name of process.env.QUOIN_BENCH_WITHOUT?.split(',') ?? []) SWITCHES[name]?.();
