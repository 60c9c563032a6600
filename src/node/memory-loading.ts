/**
 * Loads the buckets of the engine `memory` from the disk when a node starts, before it takes part in anything. The event loop
 * runs in the meantime, so that the node can be asked to stop and can log its progress.
 */
import { toElementsBucketId } from '../base/key-mapping.js';
import type { Logger } from '../base/logger.js';
import type { ClusterMap } from '../cluster/map.js';
import type { EngineHost } from '../engine/engine-host.js';
import type { Clock } from '../env/env.js';
import { getReplication } from '../keyspace/replication-kinds/index.js';

const YIELD_INTERVAL_MS = 50;
/** The delay before the first progress report. Most nodes finish earlier, without one. */
const FIRST_REPORT_MS = 1000;
const REPORT_INTERVAL_MS = 5000;

export interface MemoryLoadingOptions {
  readonly engines: EngineHost;
  /** The map at the time when the node stopped. */
  readonly map: ClusterMap;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called before the first bucket is loaded. Not called when there is nothing to load. */
  readonly begins: () => Promise<void>;
}

export async function loadMemoryBuckets(options: MemoryLoadingOptions): Promise<void> {
  const { engines, map, clock, logger, begins } = options;
  const stored = new Set(engines.storedBuckets());
  const buckets = map.buckets.filter(({ id, engine }) => engine === 'memory' && stored.has(id));
  if (buckets.length === 0) return;
  await begins();
  for (const bucket of buckets) {
    const startedMs = clock.monotonicMs();
    let lastYieldMs = startedMs;
    let reportMs = startedMs + FIRST_REPORT_MS;
    const pause = (doneShare: number): Promise<void> | undefined => {
      const nowMs = clock.monotonicMs();
      if (nowMs - lastYieldMs < YIELD_INTERVAL_MS) return undefined;
      lastYieldMs = nowMs;
      if (nowMs >= reportMs) {
        reportMs = nowMs + REPORT_INTERVAL_MS;
        const leftShare = 1 / Math.max(doneShare, 0.001) - 1;
        const secondsLeft = Math.ceil(((nowMs - startedMs) * leftShare) / 1000);
        const loaded = `${Math.floor(doneShare * 100)} %`;
        logger.info({ bucket: bucket.name, loaded, secondsLeft }, 'the bucket is being loaded into memory');
      }
      return new Promise((resolve) => {
        clock.defer(resolve);
      });
    };
    const { mergesRecords } = getReplication(bucket);
    await engines.load({ ...bucket, mergesRecords }, pause);
    const elements = {
      id: toElementsBucketId(bucket.id),
      name: bucket.name,
      engine: bucket.engine,
      mergesRecords,
    };
    if (engines.has(elements)) await engines.load(elements, pause);
  }
}
