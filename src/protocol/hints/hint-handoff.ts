/**
 * Hinted handoff (Dynamo, SOSP 2007, section 4.6): keeps the writes that unreachable replicas missed, and hands them over when
 * they are back.
 *
 * The batches are sent in the order of the keys' hashes; order does not matter, since replicas merge by version and a hint never
 * overwrites anything newer.
 *
 * Invariants:
 * - kept hints are bounded in bytes for each node and in age; a node whose hints are dropped is reported as lacking, so that the
 *   replicas are compared soon;
 * - no hint older than `maxHintAgeMs` is handed over (purging tombstones depends on this);
 * - at most one batch is in flight to each node, and all together stay below `maxBytesPerSecond`;
 * - a hint is removed only when its target has acknowledged it, or by the bounds.
 *
 * Departure from Dynamo: hints are stored at the coordinator and not at a further node of the ring, and never count as copies
 * (strict quorums, as in Cassandra).
 */

import { VERSION_EPOCH_MS } from '../../base/eventual-version.js';
import { forEachMutation, MutationEncoder } from '../quorum/codec.js';
import type { MutationBatch, NodeId } from '../quorum/types.js';
import { composeVersion } from '../time/hybrid-clock.js';
import type {
  HandoffEffects,
  HandoffOptions,
  HandoffStatistics,
  HintChange,
  HintName,
  HintReplay,
} from './types.js';

/** Bytes of one batch: large enough to be cheap, small enough to let other messages pass. */
const MAX_REPLAY_BYTES = 128 * 1024;
/** The delay before the next batch to a node after a failure, or after a round that left hints behind. */
const RETRY_MS = 1000;
/** The interval at which the hints for unreachable nodes are scanned for expired ones. */
const SWEEP_INTERVAL_MS = 60_000;
/** The burst window of the rate limit, long enough for a coarse tick. */
const BURST_WINDOW_MS = 250;

const NOTHING: HandoffEffects = { changes: [], replays: [], lacking: [] };

interface InFlightBatch {
  readonly id: number;
  readonly names: readonly HintName[];
  readonly next: number;
  readonly deadlineMs: number;
}

/** The progress of the handoff to one node. */
interface Target {
  inFlight: InFlightBatch | undefined;
  /** Beginning of the next page; 0: the first hint. */
  from: number;
  /** No batch is sent before this time. */
  notBeforeMs: number;
  /** Where the next scan for expired hints starts. */
  sweepFrom: number;
}

export class HintHandoff {
  readonly #options: HandoffOptions;
  readonly #reachable = new Set<NodeId>();
  readonly #targets = new Map<NodeId, Target>();
  #changes: HintChange[] = [];
  #replays: HintReplay[] = [];
  #lacking = new Set<NodeId>();
  #nextId: number;
  #nowMs = 0;
  #timeMs = 0;
  #budgetBytes = 0;
  #nextSweepMs = 0;
  readonly #counters: { -readonly [name in keyof HandoffStatistics]: number } = {
    kept: 0,
    replayed: 0,
    overflowed: 0,
    expired: 0,
    failedReplays: 0,
  };

  constructor(options: HandoffOptions) {
    this.#options = options;
    // Ids start at random, so that an acknowledgement to an earlier process of this node is not mistaken for one to this process.
    this.#nextId = Math.floor(options.random() * 2 ** 32);
  }

  /** Keeps writes that a node has missed. */
  add(target: NodeId, batch: MutationBatch, timeMs: number): void {
    const fresh = this.#withoutOld(target, batch, timeMs);
    if (fresh.count === 0) return;
    const { store, maxHintBytesPerTarget } = this.#options;
    if (store.bytes(target) + fresh.bytes.length > maxHintBytesPerTarget || !store.add(target, fresh)) {
      this.#counters.overflowed += fresh.count;
      this.#lacking.add(target);
      return;
    }
    this.#counters.kept += fresh.count;
    this.#changes.push({ kind: 'add', target, batch: fresh });
  }

  #withoutOld(target: NodeId, batch: MutationBatch, timeMs: number): MutationBatch {
    const minVersion = this.#minVersion(timeMs);
    let old = 0;
    forEachMutation(batch.bytes, (_bucketId, _key, _value, version) => {
      if (version < minVersion) old++;
    });
    if (old === 0) return batch;
    this.#expired(target, old);
    const encoder = new MutationEncoder();
    forEachMutation(batch.bytes, (bucketId, key, value, version, expiresAtMs) => {
      if (version >= minVersion) encoder.add(bucketId, key, value, version, expiresAtMs);
    });
    return encoder.take();
  }

  #expired(target: NodeId, count: number): void {
    this.#counters.expired += count;
    this.#lacking.add(target);
  }

  /** Versions below this one are too old to be handed over. */
  #minVersion(timeMs: number): number {
    return composeVersion(Math.max(VERSION_EPOCH_MS, Math.floor(timeMs - this.#options.maxHintAgeMs)), 0, 0);
  }

  setReachable(peer: NodeId, reachable: boolean): void {
    if (reachable) this.#reachable.add(peer);
    else {
      this.#reachable.delete(peer);
      this.peerReset(peer);
    }
  }

  /** The link to this peer broke or the peer restarted: a batch in flight may be lost. */
  peerReset(peer: NodeId): void {
    const target = this.#targets.get(peer);
    if (target?.inFlight === undefined) return;
    target.inFlight = undefined;
    this.#counters.failedReplays++;
  }

  /** Drops all hints for a node that has left the cluster permanently. */
  dropTarget(target: NodeId): void {
    this.#targets.delete(target);
    if (this.#options.store.bytes(target) === 0) return;
    this.#options.store.dropTarget(target);
    this.#changes.push({ kind: 'drop', target });
  }

  /**
   * Handles the target's durable acknowledgement of a batch. `notTaken` has the indexes of hints that it could not accept yet,
   * because their versions are ahead of its clock; these are kept.
   */
  replayed(target: NodeId, id: number, notTaken: readonly number[]): void {
    const state = this.#targets.get(target);
    const inFlight = state?.inFlight;
    if (state === undefined || inFlight?.id !== id) return;
    const kept = new Set(notTaken);
    const names = inFlight.names.filter((_name, position) => !kept.has(position));
    this.#remove(target, names);
    this.#counters.replayed += names.length;
    state.inFlight = undefined;
    state.from = inFlight.next;
    // Hints that remain after a whole round were rejected, so they are not offered again at once.
    if (inFlight.next === 0) state.notBeforeMs = this.#nowMs + RETRY_MS;
    else this.#send(target, state);
  }

  /** The target will not acknowledge this batch. */
  failed(target: NodeId, id: number): void {
    const state = this.#targets.get(target);
    if (state?.inFlight?.id !== id) return;
    state.inFlight = undefined;
    state.notBeforeMs = this.#nowMs + RETRY_MS;
    this.#counters.failedReplays++;
  }

  #remove(target: NodeId, names: readonly HintName[]): void {
    if (names.length === 0) return;
    this.#options.store.remove(target, names);
    this.#changes.push({ kind: 'remove', target, names });
  }

  tick(nowMs: number, timeMs: number): void {
    const { maxBytesPerSecond, store } = this.#options;
    const elapsedMs = this.#nowMs === 0 ? 0 : Math.max(0, nowMs - this.#nowMs);
    this.#nowMs = nowMs;
    this.#timeMs = timeMs;
    this.#budgetBytes = Math.min(
      this.#budgetBytes + (maxBytesPerSecond * elapsedMs) / 1000,
      (maxBytesPerSecond * BURST_WINDOW_MS) / 1000,
    );
    const sweeps = nowMs >= this.#nextSweepMs;
    if (sweeps) this.#nextSweepMs = nowMs + SWEEP_INTERVAL_MS;
    for (const target of store.targets()) {
      const state = this.#getTargetState(target);
      if (state.inFlight !== undefined && nowMs >= state.inFlight.deadlineMs)
        this.failed(target, state.inFlight.id);
      if (this.#reachable.has(target)) this.#send(target, state);
      else if (sweeps || state.sweepFrom > 0) this.#sweep(target, state);
    }
  }

  #getTargetState(target: NodeId): Target {
    let state = this.#targets.get(target);
    if (state === undefined) {
      state = { inFlight: undefined, from: 0, notBeforeMs: 0, sweepFrom: 0 };
      this.#targets.set(target, state);
    }
    return state;
  }

  /** Sends the next page, unless one is in flight. */
  #send(target: NodeId, state: Target): void {
    if (state.inFlight !== undefined || this.#nowMs < state.notBeforeMs || this.#budgetBytes <= 0) return;
    const { store, responseTimeoutMs } = this.#options;
    const page = store.page(target, state.from, MAX_REPLAY_BYTES, this.#minVersion(this.#timeMs));
    if (page === undefined) {
      state.from = 0;
      return;
    }
    this.#dropExpired(target, page.expired);
    if (page.batch.count === 0) {
      state.from = page.next;
      return;
    }
    this.#budgetBytes -= page.batch.bytes.length;
    const id = this.#nextId++;
    state.inFlight = { id, names: page.names, next: page.next, deadlineMs: this.#nowMs + responseTimeoutMs };
    this.#replays.push({ id, target, batch: page.batch });
  }

  /** Drops old hints for an unreachable node, one page at a time. */
  #sweep(target: NodeId, state: Target): void {
    const minVersion = this.#minVersion(this.#timeMs);
    const page = this.#options.store.page(target, state.sweepFrom, MAX_REPLAY_BYTES, minVersion);
    state.sweepFrom = page?.next ?? 0;
    if (page !== undefined) this.#dropExpired(target, page.expired);
  }

  #dropExpired(target: NodeId, expired: readonly HintName[]): void {
    if (expired.length === 0) return;
    this.#remove(target, expired);
    this.#expired(target, expired.length);
  }

  hasEffects(): boolean {
    return this.#changes.length > 0 || this.#replays.length > 0 || this.#lacking.size > 0;
  }

  takeEffects(): HandoffEffects {
    if (!this.hasEffects()) return NOTHING;
    const effects = { changes: this.#changes, replays: this.#replays, lacking: [...this.#lacking] };
    this.#changes = [];
    this.#replays = [];
    this.#lacking = new Set();
    return effects;
  }

  statistics(): HandoffStatistics {
    return { ...this.#counters };
  }
}
