/**
 * Sends the newest record to stale replicas (read repair: Dynamo, section 5). The records of one loop iteration for one peer are
 * sent in one batch; those for this node's own store are merged at once and journaled.
 *
 * A repair promises no more than the write that it repeats: it is acknowledged from memory, without waiting for a sync.
 */
import { LIMITS } from '../../base/limits.js';
import { MutationEncoder } from './codec.js';
import type { QuorumContext } from './context.js';
import { type PendingRead, RepairBatch, type ReplicaPeer } from './in-flight.js';
import type { QuorumRecord } from './types.js';

/** The outcome of repairs. */
export interface RepairEvents {
  /** The acknowledgement is late: ask one more replica. */
  late(read: PendingRead, member: number): void;
  /** No acknowledgement will come. */
  onRepairLost(read: PendingRead, member: number): void;
}

export class ReadRepair {
  readonly #context: QuorumContext;
  readonly #open: ReplicaPeer[] = [];
  readonly #spareEncoders: MutationEncoder[] = [];
  /** The records merged into the local store in this loop iteration. */
  readonly #local = new MutationEncoder();

  constructor(context: QuorumContext) {
    this.#context = context;
  }

  get hasOpen(): boolean {
    return this.#open.length > 0 || this.#local.count > 0;
  }

  repair(peer: ReplicaPeer, read: PendingRead, member: number, record: QuorumRecord): void {
    let batch = peer.openRepairs;
    if (batch === undefined) {
      batch = new RepairBatch(this.#spareEncoders.pop() ?? new MutationEncoder());
      batch.sentMs = this.#context.nowMs;
      peer.openRepairs = batch;
      this.#open.push(peer);
    }
    const { bucketId, key } = read.read;
    batch.encoder.add(bucketId, key, record.value, record.version, record.expiresAtMs);
    batch.reads.push(read);
    batch.members.push(member);
    batch.versions.push(record.version);
    if (batch.reads.length >= LIMITS.maxCommandsPerEntry || batch.encoder.sizeBytes >= LIMITS.maxEntryBytes) {
      this.#open.splice(this.#open.indexOf(peer), 1);
      this.#close(peer);
    }
  }

  /** Merges the record into this node's store. */
  repairLocally(read: PendingRead, record: QuorumRecord): void {
    const { store, timeMs } = this.#context;
    const { bucketId, key } = read.read;
    const result = store.merge(bucketId, key, record.value, record.version, record.expiresAtMs, timeMs);
    if (result !== 'applied') return;
    this.#local.add(bucketId, key, record.value, record.version, record.expiresAtMs);
    if (this.#local.sizeBytes >= LIMITS.maxEntryBytes) this.#context.outbox.journal(this.#local.take());
  }

  closeOpen(): void {
    if (this.#local.count > 0) this.#context.outbox.journal(this.#local.take());
    for (const peer of this.#open) this.#close(peer);
    this.#open.length = 0;
  }

  #close(peer: ReplicaPeer): void {
    const batch = peer.openRepairs;
    if (batch === undefined) return;
    peer.openRepairs = undefined;
    const { speculationQuantile, minSpeculationMs } = this.#context.timing;
    const usualMs = peer.latency.quantileMs(speculationQuantile);
    batch.lateMs = batch.sentMs + Math.max(usualMs, minSpeculationMs);
    const id = this.#context.nextMessageId();
    peer.repairs.set(id, batch);
    const mutations = batch.encoder.take();
    this.#spareEncoders.push(batch.encoder);
    this.#context.outbox.send(peer.id, {
      kind: 'mutate',
      id,
      purpose: 'repair',
      durable: false,
      batch: mutations,
    });
  }

  /** The repairs that an acknowledgement belongs to; returned only once. */
  acknowledged(peer: ReplicaPeer, id: number): RepairBatch | undefined {
    const batch = peer.repairs.get(id);
    if (batch !== undefined) peer.repairs.delete(id);
    return batch;
  }

  lost(peer: ReplicaPeer, events: RepairEvents): void {
    const lost = [...peer.repairs.values()];
    peer.repairs.clear();
    if (peer.openRepairs !== undefined) {
      lost.push(peer.openRepairs);
      peer.openRepairs = undefined;
      this.#open.splice(this.#open.indexOf(peer), 1);
    }
    for (const batch of lost) this.#notifyLost(batch, events);
  }

  tick(events: RepairEvents): void {
    const { nowMs, timing } = this.#context;
    for (const peer of this.#context.peers.all()) {
      for (const [id, batch] of peer.repairs) {
        if (nowMs >= batch.sentMs + timing.timeoutMs) {
          peer.repairs.delete(id);
          this.#notifyLost(batch, events);
        } else if (!batch.late && nowMs >= batch.lateMs) {
          batch.late = true;
          for (let i = 0; i < batch.reads.length; i++) events.late(batch.reads[i]!, batch.members[i]!);
        }
      }
    }
  }

  #notifyLost(batch: RepairBatch, events: RepairEvents): void {
    for (let i = 0; i < batch.reads.length; i++) events.onRepairLost(batch.reads[i]!, batch.members[i]!);
  }
}
