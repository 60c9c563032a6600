/**
 * Repairs records of eventual buckets with wrong checksums on this node's disk. Every other replica is asked for the key, and the
 * newest record is kept. Until then this node's record does not count as a response for the key, so that r + w > n still finds
 * every acknowledged write.
 *
 * The rule is the same as for a node that has lost its disk (`protocol/anti-entropy/filling.ts`), applied to one key: a write that
 * this node has acknowledged is on one of n - max(w, 2) + 1 other replicas, once writes that were in flight have ended. All
 * replicas that can be reached are asked, and absent ones are waited for until enough have answered.
 */
import { formatWholeKey } from '../../engine/repair/damage.js';
import type {
  NodeId,
  QuorumFailure,
  QuorumRead,
  QuorumRecord,
  ReplicaSet,
} from '../../protocol/quorum/types.js';
import type { QuorumStore } from '../../store/eventual/quorum-store.js';
import type { DamagedRecord } from '../../store/machine/damaged-records.js';
import type { DamageStatistics } from '../damage-statistics.js';
import { DoubtCheck } from './doubt-check.js';

/** Number of records that are requested at the same time. */
const MAX_CONCURRENT_REPAIRS = 64;
const RETRY_MS = 500;
/** Replicas that have been away for longer are not waited for if enough others have answered. */
const GIVEN_UP_MS = 10_000;

export interface DamageRepairOptions {
  readonly store: QuorumStore;
  /** Writes that were in flight when the damage was found have ended after this time. */
  readonly settledMs: number;
  readonly findReplicas: (bucketId: number, key: Buffer) => ReplicaSet;
  readonly read: (read: QuorumRead) => void;
  readonly isFilling: () => boolean;
  readonly onLost: (bucketId: number, key: string) => void;
}

type ReplicaResponse = QuorumRecord | 'damaged' | undefined;

interface Repair {
  readonly damaged: DamagedRecord;
  readonly foundAtMs: number;
  nextMs: number;
  /** Responses by replica; `undefined` means that the replica does not have the record. */
  readonly responses: Map<NodeId, ReplicaResponse>;
}

export class DamageRepair implements DamageStatistics {
  readonly #options: DamageRepairOptions;
  readonly #repairs = new Map<DamagedRecord['part'], Repair>();
  /** A one-member replica set for each node, used to read from that replica alone. */
  readonly #alone = new Map<NodeId, ReplicaSet>();
  readonly #doubts: DoubtCheck;
  repairedRecords = 0;
  damagedParts = 0;
  lostParts = 0;

  constructor(options: DamageRepairOptions) {
    this.#options = options;
    this.#doubts = new DoubtCheck({
      ...options,
      probe: (bucketId, node, key, done) =>
        this.#readFrom(bucketId, node, key, (response) => done(response === 'damaged')),
    });
  }

  tick(nowMs: number): void {
    if (!this.#options.isFilling()) this.#doubts.tick(nowMs);
    this.damagedParts = 0;
    this.lostParts = 0;
    const seen = new Set<DamagedRecord['part']>();
    for (const damaged of this.#options.store.damaged()) {
      const { part } = damaged;
      this.damagedParts++;
      if (part.isLost) this.lostParts++;
      else if (part.key !== undefined) {
        seen.add(part);
        if (!this.#repairs.has(part) && this.#repairs.size < MAX_CONCURRENT_REPAIRS)
          this.#repairs.set(part, { damaged, foundAtMs: nowMs, nextMs: nowMs, responses: new Map() });
      }
    }
    for (const [part, repair] of this.#repairs) {
      if (!seen.has(part)) this.#repairs.delete(part);
      else if (nowMs >= repair.nextMs) this.#advance(repair, nowMs);
    }
  }

  #advance(repair: Repair, nowMs: number): void {
    const { damaged, responses, foundAtMs } = repair;
    const { bucketId, part } = damaged;
    const { settledMs, store, findReplicas } = this.#options;
    repair.nextMs = nowMs + RETRY_MS;
    const key = part.key!;
    const replicas = findReplicas(bucketId, key);
    // During a change of replicas the former ones have everything, and the change itself repairs the record.
    if (replicas.parts !== undefined || !replicas.includesSelf) return;
    const policy = store.buckets.get(bucketId)?.quorum;
    if (policy === undefined) return;
    if (nowMs - foundAtMs < settledMs && replicas.others.length > 0) return;
    const missing = replicas.others.filter((node) => !responses.has(node));
    const need = replicas.members.length - Math.max(policy.w, 2) + 1;
    if (missing.length === 0 || (responses.size >= need && nowMs - foundAtMs >= settledMs + GIVEN_UP_MS))
      this.#end(repair, policy.w);
    else
      for (const node of missing)
        this.#readFrom(bucketId, node, key, (response) => responses.set(node, response));
  }

  #end({ damaged, responses }: Repair, w: number): void {
    const { store, onLost } = this.#options;
    let newest: QuorumRecord | undefined;
    let whole = 0;
    for (const response of responses.values()) {
      if (response === 'damaged') continue;
      whole++;
      if (response !== undefined && response.version > (newest?.version ?? 0)) newest = response;
    }
    this.#repairs.delete(damaged.part);
    // If a write was acknowledged by this replica alone, no other one need have it.
    const mayBeNewest = w > 1 || (newest !== undefined && newest.version >= damaged.part.version);
    if (whole > 0 && mayBeNewest) {
      store.repair(damaged, newest);
      this.repairedRecords++;
      return;
    }
    store.markLost(damaged);
    onLost(damaged.bucketId, formatWholeKey(damaged.part.key!));
  }

  #readFrom(bucketId: number, node: NodeId, key: Buffer, done: (response: ReplicaResponse) => void): void {
    let replicas = this.#alone.get(node);
    if (replicas === undefined) {
      replicas = { members: [node], includesSelf: false, others: [node] };
      this.#alone.set(node, replicas);
    }
    this.#options.read({
      kind: 'read',
      bucketId,
      key,
      replicas,
      r: 1,
      repair: false,
      found: done,
      failed: (reason: QuorumFailure) => {
        if (reason === 'damaged') done('damaged');
      },
    });
  }
}
