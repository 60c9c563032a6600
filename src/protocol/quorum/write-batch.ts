/**
 * The writes of one loop iteration to one replica set, which are sent, journaled and acknowledged together. Acknowledgements are
 * counted for the batch; a write that a replica refused has its own, smaller count.
 */
import type { MutationEncoder } from './codec.js';
import type { KnownSet } from './peers.js';
import { bitOf, SELF, spareOf } from './replica-parts.js';
import type { MutationBatch, QuorumWrite } from './types.js';

/** A write in progress. */
export interface PendingWrite {
  readonly write: QuorumWrite;
  /** The latest assigned version. */
  version: number;
  readonly deadlineMs: number;
  /** A replica had a live record before. */
  existed: boolean;
  /** Replicas that acknowledged the batch but refused this write. */
  misses: number;
  /** The replicas counted in `misses` as a bit mask (`replica-parts.ts`). Used while replicas change. */
  missed: number;
  /** Whether a replica rejected the write as too far ahead of its clock. */
  ahead: boolean;
  /** For a write with a client-supplied version, the newest version that a replica holds instead, or 0 if none does. */
  newerVersion: number;
  /** Whether a replica has or may have accepted the write, with this version or an earlier one. */
  mayStand: boolean;
  restamped: boolean;
}

export class WriteBatch {
  readonly known: KnownSet;
  readonly durable: boolean;
  readonly hinted: boolean;
  /** The writes by position. An entry is undefined once its write has ended, or has moved to a later batch with a new version. */
  readonly pending: (PendingWrite | undefined)[] = [];
  /** Number of writes in the batch that have not ended. */
  unended = 0;
  /** Set while the batch is open. */
  encoder: MutationEncoder | undefined;
  /** Set once the batch is closed. */
  mutations: MutationBatch | undefined = undefined;
  sizeBytes = 0;
  /** Whether the batch includes a value, and so needs free disk space. */
  grows = false;
  /** Replicas that have it as durably as the batch demands. */
  acknowledged = 0;
  /** The replicas counted in `acknowledged` as a bit mask (`replica-parts.ts`). Used while replicas change. */
  taken = 0;
  /** Peers that may still acknowledge it. */
  awaitedPeers = 0;
  /** Whether this node's own copy is still waiting for the sync that makes it count. */
  awaitsSync = false;
  /** Peers that did not answer: they may or may not have it. */
  lostPeers = 0;
  /** Whether a member will get the batch later as a hint. */
  leavesHints = false;
  /** Message ids by index of the peer in the set; 0: not sent. */
  readonly messageIds: number[] = [];
  /** When the first of its writes times out; and when peers are no longer waited for. */
  nextCheckMs = Number.POSITIVE_INFINITY;
  deadlineMs = 0;
  /** The index in the list of closed batches, or -1 if the batch is not in it. */
  index = -1;

  constructor(known: KnownSet, durable: boolean, hinted: boolean, encoder: MutationEncoder) {
    this.known = known;
    this.durable = durable;
    this.hinted = hinted;
    this.encoder = encoder;
  }

  /**
   * Returns how many more members than needed have accepted a write; a negative result is the number that are missing. With
   * `orMay`, members that may still accept it count too.
   */
  spareOf({ write, misses, missed }: PendingWrite, orMay: boolean): number {
    const { parts } = this.known.set;
    if (parts === undefined) return this.acknowledged - misses + (orMay ? this.awaited : 0) - write.w;
    return spareOf(parts, (this.taken & ~missed) | (orMay ? this.#awaitedBits() : 0), 'w', write.w);
  }

  #awaitedBits(): number {
    let bits = this.awaitsSync ? SELF : 0;
    this.known.peers.forEach((peer, position) => {
      if (peer.writes.get(this.messageIds[position] ?? 0) === this) bits |= bitOf(position);
    });
    return bits;
  }

  /** Replicas that may still acknowledge it. */
  get awaited(): number {
    return this.awaitsSync ? this.awaitedPeers + 1 : this.awaitedPeers;
  }
}
