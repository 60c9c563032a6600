/** The settings of a comparison, as `options.ts` reads them from the command line. */

import type { BucketEngine } from '../../src/engine/engines.js';
import type { SyncMode } from '../../src/wal/types.js';
import type { Machines } from '../load/machine-cluster.js';
import type { ScaleOptions } from '../scale/scale.js';
import type { DataType } from '../support/elements.js';
import type { SystemName } from '../systems/system.js';

interface ScaleOutOptions {
  /** The cluster sizes, in ascending order. */
  readonly nodeCounts: readonly number[];
  /** The name of the loads to measure. Absent: all are measured. */
  readonly onlyLoad?: string;
  readonly keysPerNode: number;
  /** Uncounted requests of each load for each node, at full speed. */
  readonly warmUpRequests: number;
}

interface RangesOptions {
  /** The size of the large data of each type, as a multiple of the node's cache. */
  readonly timesCache: number;
  /** Members of the result of ZUNIONSTORE. With 0 it is left out. */
  readonly unionMembers: number;
}

interface TailOptions {
  readonly keys: number;
  /** `storage.checkpointInterval` under the steady writes, and the duration of each of their rounds. */
  readonly checkpointSeconds: number;
  readonly restSeconds: number;
}

interface RestartOptions {
  /** Numbers of keys. */
  readonly sizes: readonly number[];
  /** Differences from the default settings. */
  readonly storage: Readonly<Record<string, unknown>>;
}

export interface CompareOptions {
  readonly only: ReadonlySet<string>;
  readonly systems: ReadonlySet<SystemName>;
  /** `storage.sync` of Quoin's nodes, for the rates and the failover. */
  readonly sync: SyncMode;
  readonly rounds: number;
  /** The comparisons by totals have this many rounds. Writes go on for `writeSeconds`: whole checkpoint intervals. */
  readonly shortRuns: { readonly rounds: number; readonly writeSeconds: number };
  /** The types that `ranges`, `sizes` and `footprint` measure. */
  readonly dataTypes: readonly DataType[];
  /** Requests of an unpipelined run; pipelined runs take four times as many. */
  readonly requests: number;
  /** A run gets more requests if it would take less time, as estimated from its warm-up. */
  readonly leastSeconds: number;
  /** Number of uncounted requests of the same kind before each run. Pipelined runs have four times as many. */
  readonly warmUpRequests: number;
  /** Where the nodes and clients of the evaluation run. Absent: on this machine. */
  readonly machines?: Machines | undefined;
  /** Duration of each load of `scale-out`, the evaluation, the optimizations and the limits. */
  readonly loadMs: number;
  /** Duration of each load of `sizes` and `minimal`. Warm-ups last a multiple of it. */
  readonly seconds: number;
  /** `storage.checkpointInterval` of Quoin's nodes in `sizes`. */
  readonly checkpointSeconds: number;
  /** Number of keys, fields or members that the loads of `strings` and `valkey` overwrite. */
  readonly overwrittenKeys: number;
  /** Directory for the results. Absent: they are only printed. */
  readonly results: string | undefined;
  /** Duration of each measurement of `client` and `grpc`. */
  readonly clientRoundMs: number;
  readonly release: {
    readonly rows: ReadonlySet<string>;
    /** A built release. Without it, the checkout's package of the last release is unpacked. */
    readonly folder: string | undefined;
    readonly isAgainstItself: boolean;
    /** How many fresh pairs of clusters share the rounds of a row. */
    readonly pairs: number;
    /** The size of the elements that the rows `…-large` read. */
    readonly largeRangeBytes: number;
  };
  readonly kills: number;
  /** Number of keys of the measure `repair`, and how long it waits for equal replicas. */
  readonly repairKeys: number;
  readonly repairLimitMs: number;
  /** Duration of each run of the measure `slow-replica`. */
  readonly slowReplicaSeconds: number;
  /** Number of keys of the measure `moving`, with 1 KB each. */
  readonly movingKeys: number;
  /** Number of keys that the measure `engines` writes to each node. */
  readonly engineKeys: number;
  /** Elements of each large collection of the measures `sizes` and `footprint`. */
  readonly typeElements: number;
  /** Duration of the steady load of `soak`. */
  readonly soakMs: number;
  readonly ranges: RangesOptions;
  readonly tail: TailOptions;
  /** Number of keys that the node of `cold` stores. */
  readonly coldKeys: number;
  readonly restart: RestartOptions;
  readonly growth: GrowthOptions;
  /** Intervals between checkpoints, and between the checks whether a node is idle. The second must exceed half of the first. */
  readonly footprint: { readonly checkpointMs: number; readonly restMs: number };
  readonly scale: ScaleOptions;
  readonly scaleOut: ScaleOutOptions;
  readonly seeds: number;
  readonly seedSteps: number;
  readonly format: 'text' | 'json' | 'markdown';
  readonly progress: boolean;
}

interface GrowthOptions {
  /** Numbers of keys in ascending order. */
  readonly sizes: readonly number[];
  readonly engines: readonly BucketEngine[];
  /** Filled stores are kept here for later runs. */
  readonly storesDirectory: string | undefined;
}
