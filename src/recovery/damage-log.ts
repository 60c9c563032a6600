/** Writes the results of comparisons and repairs of replicas to the node's log. */
import { toOwnerBucketId } from '../base/key-mapping.js';
import type { Logger } from '../base/logger.js';
import type { KnownMap } from '../cluster/known-map.js';
import type { NodeId } from '../protocol/log-core.js';
import type { DivergenceListener } from '../replication/log/data-replica-host.js';

/** Limit of slots that are named in one line. */
const SHOWN_SLOTS = 20;

export class DamageLog implements DivergenceListener {
  readonly #logger: Logger;
  readonly #known: KnownMap;
  /** Number of acknowledged writes that this node has discarded since its start. */
  discardedWrites = 0;

  constructor(logger: Logger, known: KnownMap) {
    this.#logger = logger;
    this.#known = known;
  }

  #getBucketName(bucketId: number): string | number {
    return this.#known.bucketsById.get(toOwnerBucketId(bucketId))?.name ?? bucketId;
  }

  /** Logs that a record is damaged on every replica. */
  recordLost(bucketId: number, key: string): void {
    this.#logger.error(
      { bucket: this.#getBucketName(bucketId), key },
      'a record is damaged on every replica: reads of it fail until it is written again or deleted',
    );
  }

  writesDiscarded(group: number, writes: number, isEstimate: boolean): void {
    this.discardedWrites += writes;
    this.#logger.error(
      { group, writes, isEstimate },
      'acknowledged writes are discarded, because the new primary lacks them: the application must repeat those that are not set aside',
    );
  }

  olderCopyAwaited(group: number, node: string): void {
    this.#logger.warn(
      { group },
      `${node} is behind and may have the last copy of damaged keys, so a slot migration or a change of members waits: ` +
        'let it catch up, or stop it and remove it (see docs/operate/damage.md)',
    );
  }

  wrongSlots(group: number, slots: readonly number[]): void {
    this.#logger.error(
      { group, count: slots.length, slots: slots.slice(0, SHOWN_SLOTS) },
      'slots differ from the majority of replicas, and are repaired from it: check the disk and memory of this machine',
    );
  }

  undecidedSlots(group: number, slots: readonly number[]): void {
    this.#logger.error(
      { group, count: slots.length, slots: slots.slice(0, SHOWN_SLOTS) },
      'replicas hold different keys in these slots, and no majority agrees: write or delete the keys that the leader logs',
    );
  }

  differingKey(bucketId: number, key: Buffer, version: number, other: NodeId, otherVersion: number): void {
    this.#logger.error(
      { bucket: this.#getBucketName(bucketId), key: key.toString('latin1'), version, other, otherVersion },
      'a key differs between two replicas (version 0: it is absent): write or delete it, which makes them equal',
    );
  }
}
