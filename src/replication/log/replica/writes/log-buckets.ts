/**
 * The buckets of one log. Its leader opens, updates and drops them with entries, according to the cluster map, so that the
 * application of entries never depends on the map.
 */

import type { CommandDefinition } from '../../../../commands/definition.js';
import { registeredCommand } from '../../../../commands/registry.js';
import { encodeBucket } from '../../../../keyspace/bucket-codec.js';
import { type BucketDescription, FIRST_BUILT_IN_ID } from '../../../../keyspace/types.js';
import { isBounded } from '../../../../store/expiry/retention.js';
import { BatchBuilder } from '../../../../store/machine/batch.js';
import type { WriteMachine } from '../../../../store/machine/roles.js';
import type { DataReplicaHost } from '../../data-replica-host.js';

/** The replica whose log opens the buckets. */
export interface ControlledReplica {
  readonly machine: Pick<WriteMachine, 'buckets'>;
  readonly host: Pick<DataReplicaHost, 'known' | 'protocol'>;
  /** Adds a command of the leader itself to the next entry. */
  addControl(bucketId: number, definition: CommandDefinition, args: readonly Buffer[]): void;
}

const OPEN_BUCKET = registeredCommand('quoin.open-bucket');
const UPDATE_BUCKET = registeredCommand('quoin.update-bucket');
const DROP_BUCKET = registeredCommand('quoin.drop-bucket');

/** Returns an entry that only opens these buckets. It contains no time, so it can be anywhere in a log. */
export function encodeOpenBucketsEntry(buckets: Iterable<BucketDescription>): Buffer {
  const builder = new BatchBuilder();
  for (const bucket of buckets) builder.addControl(bucket.id, OPEN_BUCKET, [encodeBucket(bucket)]);
  return builder.take(0);
}

/** Returns whether the bucket's policy in the log equals the one in the map. The other properties of a bucket never change. */
function hasSamePolicy(known: BucketDescription, wanted: BucketDescription): boolean {
  if (known.ttlMs !== wanted.ttlMs || known.historyBytes !== wanted.historyBytes) return false;
  const [current, next] = [known.retention, wanted.retention];
  if (!isBounded(current) || !isBounded(next)) return isBounded(current) === isBounded(next);
  return (
    current.maxIdleMs === next.maxIdleMs &&
    current.maxMemoryBytes === next.maxMemoryBytes &&
    current.eviction === next.eviction
  );
}

export class LogBuckets {
  readonly #replica: ControlledReplica;
  /** Buckets for which this leader has proposed a change that is not applied yet. */
  readonly #changing = new Set<number>();

  constructor(replica: ControlledReplica) {
    this.#replica = replica;
  }

  /** Buckets of the current map whose writes are in this log. */
  get #wanted(): ReadonlyMap<number, BucketDescription> {
    const { known, protocol } = this.#replica.host;
    return known.bucketsByReplication(protocol.replication);
  }

  /** Returns false when this node's map does not contain the bucket. */
  open(id: number): boolean {
    if (this.#changing.has(id)) return true;
    const bucket = this.#wanted.get(id);
    if (bucket === undefined) return false;
    this.#change(bucket, OPEN_BUCKET);
    return true;
  }

  followMap(): void {
    const { machine } = this.#replica;
    const wanted = this.#wanted;
    for (const [id, bucket] of wanted) {
      const known = machine.buckets.get(id);
      if (known === undefined) this.open(id);
      else if (!hasSamePolicy(known, bucket) && !this.#changing.has(id)) this.#change(bucket, UPDATE_BUCKET);
    }
    for (const [id, bucket] of machine.buckets)
      if (this.isDropped(id) && !this.#changing.has(id)) this.#change(bucket, DROP_BUCKET);
  }

  isDropped(id: number): boolean {
    const { host } = this.#replica;
    // A bucket that is still unknown to this node's map has not been dropped, because the log may be ahead of the map.
    const isNewer = id >= host.known.nextBucketId && id < FIRST_BUILT_IN_ID;
    return !this.#wanted.has(id) && !isNewer;
  }

  #change(bucket: BucketDescription, definition: CommandDefinition): void {
    this.#changing.add(bucket.id);
    this.#replica.addControl(bucket.id, definition, [encodeBucket(bucket)]);
  }

  /** Called when an entry of this leader has been applied. The log then contains the changes of the buckets that it opened or dropped. */
  applied(): void {
    if (this.#changing.size === 0) return;
    const { machine } = this.#replica;
    const wanted = this.#wanted;
    for (const id of this.#changing)
      if (machine.buckets.has(id) || !wanted.has(id)) this.#changing.delete(id);
  }

  /** Forgets pending changes, because they may not enter the log. */
  forget(): void {
    this.#changing.clear();
  }
}
