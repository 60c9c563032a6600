/**
 * The node's side of local reads: it adds a lease to the reply of a read, and counts the reads that were answered under it.
 *
 * Invariant: a lease comes only with a linearizable read of a cluster's only node. That proves that the node has replayed its log, and
 * that it applies every write before anyone can learn of it.
 */
import { READ_COUNTERS, type RevisionWriter } from '../../base/key-revisions.js';
import { LIMITS } from '../../base/limits.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { NodeServer } from '../../node/types.js';
import type { ReadValidity } from '../../replication/read-position.js';
import type { LeaseOffer } from './read-lease.js';

export interface LeaseGranterParts {
  readonly node: NodeServer;
  readonly revisions: RevisionWriter;
  /** Returns `LeaseGrant.fileId`. It is called once in an epoch. */
  readonly identifyFile: () => number;
  /** Tells the application that it can free what it has held under the ended leases. Correctness does not depend on it. */
  readonly onLeasesEnded: () => void;
}

/** Other engines keep no revisions, and a read of a bucket with bounds counts as a use of its key. */
function hasRevisions({ replication, engine, retention }: BucketDescription): boolean {
  return replication === 'raft' && engine === 'lmdb' && retention === undefined;
}

export class LeaseGranter {
  readonly #parts: LeaseGranterParts;
  /** The counters of this epoch, by the id of their bucket. */
  readonly #counters = new Map<number, number>();
  #fileId: number | undefined;
  #hasOffered = false;

  constructor(parts: LeaseGranterParts) {
    this.#parts = parts;
    parts.revisions.onEpochEnd = () => this.#endLeases();
    parts.node.status.lifecycle.watchTicks(() => this.#collectReads());
  }

  offer(bucket: BucketDescription, validity: ReadValidity | undefined): LeaseOffer {
    const { node, identifyFile } = this.#parts;
    this.#hasOffered = true;
    if (!hasRevisions(bucket) || node.status.map()?.nodes.length !== 1) return 'unsuitable';
    const counter = this.#counters.get(bucket.id) ?? this.#counters.size;
    if (validity === undefined || counter === READ_COUNTERS) return undefined;
    this.#counters.set(bucket.id, counter);
    this.#fileId ??= identifyFile();
    return {
      timeMs: validity.timeMs,
      nextExpiryMs: validity.nextExpiryMs,
      aheadMs: validity.aheadMs,
      bucketId: bucket.id,
      slot: bucket.slot,
      fileId: this.#fileId,
      counter,
      maxKeptBytes: LIMITS.maxKeptReplyBytes,
    };
  }

  #collectReads(): void {
    const { node, revisions } = this.#parts;
    for (const [bucketId, counter] of this.#counters)
      node.status.traffic.countLocalReads(bucketId, revisions.takeReads(counter));
  }

  #endLeases(): void {
    if (!this.#hasOffered) return;
    this.#hasOffered = false;
    this.#collectReads();
    this.#counters.clear();
    this.#fileId = undefined;
    this.#parts.onLeasesEnded();
  }
}
