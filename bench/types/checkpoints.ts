/**
 * Checkpoints in the parts `types` and `sizes`. A load of a few seconds would miss a checkpoint that comes once a minute, so by default
 * the nodes begin one during each load.
 */
import type { Rates } from '../compare/rounds.js';
import type { CompareOptions } from '../compare/types.js';
import { QuoinCluster } from '../support/quoin-cluster.js';

export interface CheckpointedRates {
  /** Duration of each load on Quoin. */
  readonly seconds: number;
  /** `storage.checkpointInterval` of the nodes. */
  readonly checkpointSeconds: number;
  readonly rates: Rates;
}

export function startCheckpointing(options: CompareOptions, nodes: number): Promise<QuoinCluster> {
  const settings = [
    `storage.sync=${options.sync}`,
    `storage.checkpointInterval=${options.checkpointSeconds}s`,
  ];
  return QuoinCluster.start({ nodes, args: settings.flatMap((setting) => ['--set', setting]) });
}

export const hasCheckpointInEachLoad = (timing: Omit<CheckpointedRates, 'rates'>): boolean =>
  timing.checkpointSeconds <= timing.seconds;

export const describeTiming = ({ seconds, checkpointSeconds }: CheckpointedRates): string =>
  `loads of ${seconds} s, a checkpoint every ${checkpointSeconds} s`;
