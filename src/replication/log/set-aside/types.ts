/** The contract between replicas and the files in which a node keeps records that it is about to give up. */
import type { BucketDescription } from '../../../keyspace/types.js';
import type { GroupCopy } from '../../../store/machine/record-copies.js';

/** `damage`: no other member could send these slots. `failover`: the new primary lacks acknowledged writes in them. */
export type SetAsideCause = 'damage' | 'failover';

export interface SetAsideRequest {
  readonly group: number;
  readonly cause: SetAsideCause;
  readonly copy: Pick<GroupCopy, 'take' | 'totals'>;
  readonly buckets: readonly BucketDescription[];
  /** The cluster time of the last entry that the records reflect. */
  readonly atMs: number;
  /** The version that the log of each replication had reached. */
  readonly versions: Readonly<Record<string, number>>;
  /** The disk space that the snapshot needs for its installation. */
  readonly reservedBytes: number;
  /** Makes the next loop iteration call `advance`. */
  readonly wake: () => void;
}

export interface SetAsideFile {
  /** Whether the file is durable, or has failed. In both cases the replica goes on. */
  readonly isOver: boolean;
  /** Does the work of one loop iteration. */
  advance(): void;
  /** Called when the replica gives up the records. Reports the file or its failure. */
  keep(): void;
  /** Called when the replica keeps the records after all. */
  remove(): void;
}

export interface SetAsideFiles {
  create(request: SetAsideRequest): SetAsideFile;
  /** Logs that keys are given up without a file. */
  reportErased(group: number, cause: SetAsideCause, reason: string): void;
}
