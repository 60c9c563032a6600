/**
 * The part of a ring's node that holds keys: the code of a real node that decides which keys it holds, copies them from other
 * nodes and drops them later, over a real store in memory. There is no disk, so a record is safe until its node dies.
 */
import type { ClusterMap } from '../../src/cluster/map.js';
import type { FilledReport } from '../../src/cluster/map-change.js';
import { MemoryEngine } from '../../src/engine/memory/memory-engine.js';
import { AntiEntropy } from '../../src/protocol/anti-entropy/anti-entropy.js';
import type { RepairGroup } from '../../src/protocol/anti-entropy/repair-groups.js';
import type { OutgoingRepair } from '../../src/protocol/anti-entropy/types.js';
import type { NodeId } from '../../src/protocol/log-core.js';
import { ReplicaSets } from '../../src/replication/quorum/replica-sets.js';
import { ReplicaTransition } from '../../src/replication/quorum/replica-transition.js';
import { QuorumStore } from '../../src/store/eventual/quorum-store.js';

/** Interval at which every node compares its records again, even without events. */
const REPAIR_INTERVAL_MS = 10_000;

export interface KeyHolderOptions {
  readonly id: NodeId;
  readonly map: ClusterMap;
  readonly random: () => number;
  /** Calls back after a while, unless the node has died by then. */
  readonly later: (work: () => void) => void;
  readonly reportFilled: (report: FilledReport) => void;
}

export class KeyHolder {
  readonly id: NodeId;
  readonly store: QuorumStore;
  readonly sets: ReplicaSets;
  isUp = true;
  map: ClusterMap;
  readonly #antiEntropy: AntiEntropy;
  readonly #replicaHandoff: ReplicaTransition;
  /** Epoch of the newest map that a message has mentioned. */
  #newestEpoch = 0;

  constructor({ id, map, random, later, reportFilled }: KeyHolderOptions) {
    this.id = id;
    this.map = map;
    this.store = new QuorumStore({ engines: { open: () => new MemoryEngine(), drop: () => undefined } });
    for (const bucket of map.buckets) if (bucket.quorum !== undefined) this.store.openBucket(bucket);
    this.sets = new ReplicaSets(id);
    this.#replicaHandoff = new ReplicaTransition({
      clock: { monotonicMs: () => 0 },
      self: id,
      store: this.store,
      journal: { appendRenewal: () => undefined, writeBackSoon: () => undefined },
      checkpointer: { request: later },
      sets: this.sets,
      report: (report, ended) => {
        reportFilled(report);
        ended();
      },
      isBehind: () => this.#newestEpoch > this.map.epoch,
      handOver: () => true,
    });
    this.#antiEntropy = new AntiEntropy({
      self: id,
      contents: this.store.contents,
      removals: this.store.contents,
      random,
      intervalMs: REPAIR_INTERVAL_MS,
      maxBytesPerSecond: 16 * 1024 * 1024,
      responseTimeoutMs: 5000,
      graceMs: 3_600_000,
      maxClockDriftMs: 10_000,
      refill: this.#replicaHandoff.refill,
    });
  }

  /** `groups` are the groups of the map to which this node belongs. */
  follow(map: ClusterMap, groups: readonly RepairGroup[], isReachable: (peer: NodeId) => boolean): void {
    const formerRole = this.sets.roleTest();
    this.map = map;
    this.sets.take(map);
    this.#replicaHandoff.follow(map, formerRole);
    this.#antiEntropy.setGroups(groups);
    for (const { members } of groups)
      for (const peer of members) if (peer !== this.id) this.setReachable(peer, isReachable(peer));
  }

  setReachable(peer: NodeId, isReachable: boolean): void {
    this.#antiEntropy.setReachable(peer, isReachable);
  }

  /** `epoch` is that of the sender's map. */
  receive(from: NodeId, body: Buffer, epoch: number, nowMs: number): void {
    this.#newestEpoch = Math.max(this.#newestEpoch, epoch);
    const isBehind = epoch < (this.map.replicas?.since ?? 0);
    this.#antiEntropy.step(from, body, nowMs, nowMs, isBehind);
  }

  tick(nowMs: number): void {
    this.#antiEntropy.tick(nowMs, nowMs);
    this.#replicaHandoff.tick(nowMs);
  }

  takeMessages(): readonly OutgoingRepair[] {
    if (!this.#antiEntropy.hasEffects()) return [];
    const { messages, messagesAfterPersist } = this.#antiEntropy.takeEffects();
    return [...messages, ...messagesAfterPersist];
  }

  has(key: Buffer): boolean {
    return this.store.readVersion(0, key) > 0;
  }
}
