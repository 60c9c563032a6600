/**
 * The contract of hinted handoff (Dynamo, SOSP 2007, section 4.6): writes that a coordinator keeps for replicas that it could not
 * reach.
 *
 * A hint is a whole mutation. It does not count as a copy: w replicas of the key have the write anyway. So a lost hint costs
 * nothing but a comparison of replicas.
 */
import type { MutationBatch, NodeId } from '../quorum/types.js';

/** Identifies a stored mutation. It no longer matches once a newer version has replaced that mutation. */
export interface HintName {
  readonly bucketId: number;
  readonly key: Buffer;
  readonly version: number;
}

/** Some of the hints for one node. */
export interface HintPage {
  readonly batch: MutationBatch;
  /** The hints in the batch, in the same order. */
  readonly names: readonly HintName[];
  /** Where the next page begins; 0: this was the last one. */
  readonly next: number;
}

/** The stored hints: the newest for each node, bucket and key. */
export interface HintStore {
  /** Stores each mutation of a batch, unless a newer one is already stored. Returns false if the node is not known. */
  add(target: NodeId, batch: MutationBatch): boolean;
  /**
   * Hints for a node, starting at `from` (0: the first ones): as many as fit, at least one; undefined when there is none. Hints
   * with versions below `minVersion` are too old: they are not in the batch, but named in `expired`.
   */
  page(
    target: NodeId,
    from: number,
    maxBytes: number,
    minVersion: number,
  ): (HintPage & { readonly expired: readonly HintName[] }) | undefined;
  /** Removes hints unless newer ones have replaced them. */
  remove(target: NodeId, names: readonly HintName[]): void;
  /** Bytes of keys and values kept for a node. */
  bytes(target: NodeId): number;
  /** Nodes for which there are hints. */
  targets(): readonly NodeId[];
  dropTarget(target: NodeId): void;
}

/** A change of the stored hints, for the journal. */
export type HintChange =
  | { readonly kind: 'add'; readonly target: NodeId; readonly batch: MutationBatch }
  | { readonly kind: 'remove'; readonly target: NodeId; readonly names: readonly HintName[] }
  | { readonly kind: 'drop'; readonly target: NodeId };

/** A batch to hand over, as `mutate` with purpose `hint`. */
export interface HintReplay {
  readonly id: number;
  readonly target: NodeId;
  readonly batch: MutationBatch;
}

/** The effects of the core, to be carried out in this order. */
export interface HandoffEffects {
  /** Changes to append to the journal. They are already applied to the store. */
  readonly changes: readonly HintChange[];
  /** Call `replayed` with the id once the target has acknowledged the batch, durably; `failed` when it will not. */
  readonly replays: readonly HintReplay[];
  /** Hints for these nodes were dropped: only a comparison of replicas can repair them. */
  readonly lacking: readonly NodeId[];
}

export interface HandoffOptions {
  readonly store: HintStore;
  readonly random: () => number;
  /** The maximum bytes of hints stored for one node. Beyond it, new hints are dropped. */
  readonly maxHintBytesPerTarget: number;
  /**
   * Hints older than this are dropped. It must not exceed the tombstone grace period, since an older hint could bring a deleted
   * key back.
   */
  readonly maxHintAgeMs: number;
  /** Bytes sent per second, over all nodes. */
  readonly maxBytesPerSecond: number;
  /** A batch without an acknowledgement for this time has failed. */
  readonly responseTimeoutMs: number;
}

/** Counters since the start, for metrics and tests. */
export interface HandoffStatistics {
  /** The numbers of mutations that were stored, handed over and acknowledged, dropped for lack of space, and dropped as too old. */
  readonly kept: number;
  readonly replayed: number;
  readonly overflowed: number;
  readonly expired: number;
  readonly failedReplays: number;
}
