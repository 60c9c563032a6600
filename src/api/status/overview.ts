/** The cluster overview that `GET /v1/cluster/status` returns for display. */

import type { ClusterStatus } from './summary.js';
import type { Verdict } from './verdict.js';
import type { NodeWarning } from './warnings.js';

export interface Backup {
  readonly node: string;
  readonly buckets?: readonly string[];
  readonly doneShare: number;
  readonly isFollowing: boolean;
}

export interface BucketOverview {
  readonly name: string;
  readonly replication: string;
  readonly linearizable: boolean;
  readonly engine: string;
  readonly keys: string;
  readonly [option: string]: unknown;
}

export interface Overview extends Omit<ClusterStatus, 'buckets'> {
  /** The node that served this overview. */
  readonly self: string;
  readonly version: string;
  readonly buckets: readonly BucketOverview[];
  readonly verdict: Verdict;
  readonly remarks: readonly NodeWarning[];
  readonly backups: readonly Backup[];
}
