/**
 * Decides what becomes of an eventual bucket's doubts once this node has merged the records of the other replicas. It reads a key
 * without a record from each of them, which fails on a replica that is in doubt too.
 *
 * Invariant: a doubt ends only if each of this node's replica sets has a member without one. Otherwise it counts as lost.
 */
import { describePart } from '../../engine/repair/damage.js';
import type { NodeId, ReplicaSet } from '../../protocol/quorum/types.js';
import type { QuorumStore } from '../../store/eventual/quorum-store.js';

/** This many keys are spread over the slots to find the replica sets. */
const PROBE_KEYS = 4096;
const RETRY_MS = 500;

interface DoubtCheckOptions {
  readonly store: QuorumStore;
  readonly findReplicas: (bucketId: number, key: Buffer) => ReplicaSet;
  readonly probe: (bucketId: number, node: NodeId, key: Buffer, done: (isInDoubt: boolean) => void) => void;
  readonly onLost: (bucketId: number, range: string) => void;
}

export class DoubtCheck {
  readonly #options: DoubtCheckOptions;
  /** Whether the other nodes are in doubt, by bucket. */
  readonly #responses = new Map<number, Map<NodeId, boolean>>();
  #nextMs = 0;

  constructor(options: DoubtCheckOptions) {
    this.#options = options;
  }

  /** Must not be called while this node is being filled. */
  tick(nowMs: number): void {
    if (nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + RETRY_MS;
    const { store, onLost } = this.#options;
    const doubts = store.listGaps().filter(({ part }) => part.isDoubt);
    for (const bucketId of new Set(doubts.map((doubt) => doubt.bucketId))) {
      const outcome = this.#check(bucketId);
      if (outcome === 'unknown') continue;
      this.#responses.delete(bucketId);
      for (const doubt of doubts.filter((each) => each.bucketId === bucketId)) {
        if (outcome === 'repaired') store.closeGap(doubt);
        else {
          store.markLost(doubt);
          onLost(bucketId, describePart(doubt.part));
        }
      }
    }
  }

  #check(bucketId: number): 'repaired' | 'lost' | 'unknown' {
    const responses = this.#responses.get(bucketId) ?? new Map<NodeId, boolean>();
    this.#responses.set(bucketId, responses);
    const probes = new Map<NodeId, Buffer>();
    for (let number = 0; number < PROBE_KEYS; number++) {
      const key = Buffer.from(`\0quoin:doubt:${number}`);
      const { includesSelf, others } = this.#options.findReplicas(bucketId, key);
      if (!includesSelf || others.some((node) => responses.get(node) === false)) continue;
      const missing = others.filter((node) => !responses.has(node));
      if (missing.length === 0) return 'lost';
      for (const node of missing) probes.set(node, key);
    }
    for (const [node, key] of probes)
      this.#options.probe(bucketId, node, key, (isInDoubt) => {
        responses.set(node, isInDoubt);
        this.#nextMs = 0;
      });
    return probes.size === 0 ? 'repaired' : 'unknown';
  }
}
