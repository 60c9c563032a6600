/**
 * A store to measure: Quoin or one of its competitors. A system is started again for each round, so that it has the
 * machine to itself, and is loaded by the client that suits it best.
 */
import type { SyncMode } from '../../src/wal/types.js';

export interface Workload {
  /** `script`: a rate limiter counts a request for a key (`support/limiter-script.ts`). */
  readonly operation: 'set' | 'get' | 'script';
  /** `routed`: clients know which node to ask (cluster mode). `plain`: all clients ask one node. */
  readonly mode: 'routed' | 'plain';
  readonly clients: number;
  readonly pipeline: number;
  readonly requests: number;
  readonly keys: number;
  readonly valueBytes: number;
}

export interface Sample {
  readonly ratePerSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

export interface RunningSystem {
  /** Runs one workload. The result is undefined when the system does not support its mode. */
  run(workload: Workload): Promise<Sample | undefined>;
  /** Completes the work that the system has put off. */
  readonly checkpoint?: (() => Promise<void>) | undefined;
  stop(): Promise<void>;
}

/** Listed in the order in which they run. */
export const SYSTEM_NAMES = [
  'quoin',
  'quoin-default',
  'eventual-r1w1',
  'eventual-r2w2',
  'etcd',
  'nats',
  'redis-cluster',
  'redis-replicated',
  'bare',
] as const;

export type SystemName = (typeof SYSTEM_NAMES)[number];

export interface System {
  readonly name: SystemName;
  /** Describes the setup below the table. */
  readonly description: string;
  /** Debian packages that the system needs. */
  readonly packages: readonly string[];
  /** Starts the system on loopback without data. `sync` says when Quoin's nodes acknowledge writes. */
  start(sync: SyncMode): Promise<RunningSystem>;
}
