/**
 * Enforces the limits of eventual buckets on a node. In each loop iteration it runs the `BucketBounds` of each such bucket
 * (`src/store/eventual/bucket-bounds.ts`), and sends their notifications  about removed and used keys to the other replicas
 * of each key.
 *
 * None of this is in the journal. After a crash, keys that were evicted since the last checkpoint exist again, count as used at
 * the start, and are later removed again, or earlier when another replica reports their removal.
 *
 * Invariants:
 * - the work in each iteration is limited. The notifications of an iteration for one peer are sent in one message, or in several
 *   if they do not fit into a frame;
 * - notifications that cannot be sent are dropped.
 */
import { ByteWriter } from '../../base/encoding/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { computeSlot } from '../../base/slots.js';
import { TimeBudget } from '../../base/time-budget.js';
import type { Clock } from '../../env/env.js';
import { MESSAGE } from '../../peers/frame.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import type { NodeId, ReplicaSet } from '../../protocol/quorum/types.js';
import type {
  BoundsStatistics,
  BucketBounds,
  RetentionUpdateVisitor,
} from '../../store/eventual/bucket-bounds.js';
import {
  decodeRetentionNotifications,
  encodeRemoval,
  encodeUse,
  type RetentionNotificationHandler,
} from './retention-codec.js';

/** Above this size no further notifications are added to a message, so that it fits into a frame even with the largest key. */
const MAX_MESSAGE_BYTES = LIMITS.maxFrameBytes / 2;

/** The share of the event loop's time for the removal of idle keys. */
const SHARE = 0.25;

const NO_NODES: readonly NodeId[] = [];

export interface EventualRetentionOptions {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  /** The limit enforcers of the buckets that have limits, by bucket id. The set changes with the cluster map. */
  readonly bounded: ReadonlyMap<number, BucketBounds>;
  readonly peers: Pick<PeerHub, 'sendMessage'>;
  /** Returns the replicas of a bucket's slot, or undefined if they are not known. */
  readonly findReplicas: (bucketId: number, slot: number) => ReplicaSet | undefined;
}

export class EventualRetention {
  readonly #options: EventualRetentionOptions;
  readonly #budget: TimeBudget;
  /** The buckets that the current round of ticks has not reached yet. */
  #unvisited: number[] = [];
  readonly #writers = new Map<NodeId, ByteWriter>();
  /** The bucket whose notifications are being handled. */
  #bucketId = 0;

  constructor(options: EventualRetentionOptions) {
    this.#options = options;
    this.#budget = new TimeBudget(options.clock, SHARE);
  }

  /** Sets the time of all following reads and merges. */
  noteTime(nowMs: number, timeMs: number): void {
    if (this.#options.bounded.size === 0) return;
    for (const bounds of this.#options.bounded.values()) bounds.noteTime(nowMs, timeMs);
  }

  /** Whether there are notifications to send. */
  get hasNotifications(): boolean {
    if (this.#options.bounded.size === 0) return false;
    for (const bounds of this.#options.bounded.values()) if (bounds.hasUpdates) return true;
    return false;
  }

  tick(): void {
    const { bounded } = this.#options;
    if (this.#unvisited.length === 0) this.#unvisited = [...bounded.keys()];
    while (this.#unvisited.length > 0 && this.#budget.hasTime())
      this.#budget.run(() => bounded.get(this.#unvisited.pop()!)?.tick());
  }

  /** Collects the notifications at the end of a loop iteration, before frames are sent. Returns true when there is more to do. */
  collect(): boolean {
    const { bounded } = this.#options;
    if (bounded.size === 0) return false;
    let hasMore = false;
    for (const [bucketId, bounds] of bounded) {
      if (bounds.settle()) hasMore = true;
      if (!bounds.hasUpdates) continue;
      this.#bucketId = bucketId;
      bounds.takeUpdates(this.#outgoingVisitor);
    }
    for (const [peer, writer] of this.#writers) if (writer.lengthBytes > 0) this.#send(peer, writer);
    return hasMore;
  }

  /** Returns totals over all buckets that have limits now. */
  statistics(): BoundsStatistics {
    const sum = { memoryBytes: 0, removed: 0, obeyed: 0 };
    for (const bounds of this.#options.bounded.values()) {
      const { memoryBytes, removed, obeyed } = bounds.statistics();
      sum.memoryBytes += memoryBytes;
      sum.removed += removed;
      sum.obeyed += obeyed;
    }
    return sum;
  }

  /** Handles a peer's notifications. */
  receive(body: Buffer): void {
    decodeRetentionNotifications(body, this.#incomingHandler);
  }

  /** Writes notifications for all other replicas of a key. */
  readonly #outgoingVisitor: RetentionUpdateVisitor = {
    removed: (reason, key, version) => {
      for (const peer of this.#listOtherReplicas(key)) {
        const writer = this.#getWriter(peer);
        encodeRemoval(writer, this.#bucketId, reason, key, version);
        if (writer.lengthBytes >= MAX_MESSAGE_BYTES) this.#send(peer, writer);
      }
    },
    used: (key, frequency) => {
      for (const peer of this.#listOtherReplicas(key)) {
        const writer = this.#getWriter(peer);
        encodeUse(writer, this.#bucketId, key, frequency);
        if (writer.lengthBytes >= MAX_MESSAGE_BYTES) this.#send(peer, writer);
      }
    },
  };

  readonly #incomingHandler: RetentionNotificationHandler = {
    removed: (bucketId, reason, key, version) =>
      this.#options.bounded.get(bucketId)?.removedElsewhere(reason, key, version),
    used: (bucketId, key, frequency) => this.#options.bounded.get(bucketId)?.usedElsewhere(key, frequency),
  };

  #listOtherReplicas(key: Buffer): readonly NodeId[] {
    return this.#options.findReplicas(this.#bucketId, computeSlot(key))?.others ?? NO_NODES;
  }

  #getWriter(peer: NodeId): ByteWriter {
    let writer = this.#writers.get(peer);
    if (writer === undefined) {
      writer = new ByteWriter();
      this.#writers.set(peer, writer);
    }
    return writer;
  }

  #send(peer: NodeId, writer: ByteWriter): void {
    this.#options.peers.sendMessage(peer, MESSAGE.retention, 0, writer.view());
    writer.reset();
  }
}
