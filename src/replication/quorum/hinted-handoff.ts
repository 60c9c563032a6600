/**
 * Hinted handoff on a node. It runs the core (`src/protocol/hints/hint-handoff.ts`) with hints that are stored in a separate
 * engine. Changes of the hints are entries of the journal, and batches of hints are messages of the quorum core.
 *
 * Batches that are handed over are acknowledged like all others. Their ids are in a separate range, so that acknowledgements can
 * be assigned to them.
 */
import { decode, encode } from '../../base/encoding/codec.js';
import type { Engine } from '../../engine/types.js';
import { applyHintChange, hintChange } from '../../protocol/hints/codec.js';
import { HintHandoff } from '../../protocol/hints/hint-handoff.js';
import type { HandoffStatistics } from '../../protocol/hints/types.js';
import type {
  MutationBatch,
  NodeId,
  OutgoingQuorumMessage,
  QuorumMessage,
} from '../../protocol/quorum/types.js';
import { EngineHintStore } from '../../store/eventual/hint-store.js';

/** The ids of the quorum core start below 2^32 and never reach this number. */
const FIRST_ID = 2 ** 45;

export interface HintedHandoffOptions {
  readonly engine: Engine;
  /** Returns a node's position in the cluster map, or -1 if the map does not contain it. */
  readonly getOrdinal: (node: NodeId) => number;
  readonly getNodeId: (ordinal: number) => NodeId | undefined;
  /** Returns false when the bucket was dropped. */
  readonly knowsBucket: (bucketId: number) => boolean;
  readonly random: () => number;
  readonly maxHintBytes: number;
  readonly maxHintAgeMs: number;
  readonly bytesPerSecond: number;
  readonly responseTimeoutMs: number;
}

/** The effects of one loop iteration. */
export interface HandoffOutput {
  /** Changes that were already made, as entries for the journal. */
  readonly changes: readonly Buffer[];
  readonly messages: readonly OutgoingQuorumMessage[];
  /** Nodes whose hints were dropped. Only a comparison of replicas can repair them. */
  readonly lacking: readonly NodeId[];
}

const NOTHING: HandoffOutput = { changes: [], messages: [], lacking: [] };

export class HintedHandoff {
  readonly #store: EngineHintStore;
  readonly #core: HintHandoff;

  constructor(options: HintedHandoffOptions) {
    const { engine, getOrdinal, getNodeId, knowsBucket, random } = options;
    this.#store = new EngineHintStore({ engine, getOrdinal, getNode: getNodeId, knowsBucket });
    this.#core = new HintHandoff({
      store: this.#store,
      random,
      maxHintBytesPerTarget: options.maxHintBytes,
      maxHintAgeMs: options.maxHintAgeMs,
      maxBytesPerSecond: options.bytesPerSecond,
      responseTimeoutMs: options.responseTimeoutMs,
    });
  }

  /** Replays an entry of the journal that the last checkpoint may lack. */
  replayChange(bytes: Buffer): void {
    applyHintChange(this.#store, decode(hintChange, bytes));
  }

  keep(target: NodeId, batch: MutationBatch, timeMs: number): void {
    this.#core.add(target, batch, timeMs);
  }

  /** Drops the hints for a node that has left for good. It must be called while the node's ordinal is still known. */
  dropTarget(target: NodeId): void {
    this.#core.dropTarget(target);
  }

  setReachable(peer: NodeId, reachable: boolean): void {
    this.#core.setReachable(peer, reachable);
  }

  peerReset(peer: NodeId): void {
    this.#core.peerReset(peer);
  }

  tick(nowMs: number, timeMs: number): void {
    this.#core.tick(nowMs, timeMs);
  }

  /** Handles the message if it is the response to a batch of hints, and returns whether it was. */
  acknowledged(from: NodeId, message: QuorumMessage): boolean {
    if (message.kind !== 'mutated' || message.id < FIRST_ID) return false;
    const notTaken: number[] = [];
    for (const { position, what } of message.notes)
      if (what === 'ahead' || what === 'refused') notTaken.push(position);
    this.#core.replayed(from, message.id - FIRST_ID, notTaken);
    return true;
  }

  hasEffects(): boolean {
    return this.#core.hasEffects();
  }

  takeEffects(): HandoffOutput {
    if (!this.#core.hasEffects()) return NOTHING;
    const { changes, replays, lacking } = this.#core.takeEffects();
    return {
      changes: changes.map((change) => encode(hintChange, change)),
      messages: replays.map(({ id, target, batch }) => ({
        to: target,
        message: { kind: 'mutate', id: FIRST_ID + id, purpose: 'hint', durable: true, batch },
      })),
      lacking,
    };
  }

  /** Returns the size of the keys and values that are kept for other nodes. */
  keptBytes(): number {
    let bytes = 0;
    for (const target of this.#store.targets()) bytes += this.#store.bytes(target);
    return bytes;
  }

  statistics(): HandoffStatistics {
    return this.#core.statistics();
  }
}
