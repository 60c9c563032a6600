/**
 * Tracks which slots of a snapshot are still to be fetched, and turns each chunk into changes (`snapshot-records.ts`).
 *
 * Invariant: once a part of a slot has been passed on, no member is told that the slot's old content is here.
 */
import { invariant } from '../../../base/errors.js';
import type { NodeId } from '../../../protocol/log-core.js';
import type { SlotTarget } from './slot-receiver.js';
import type { SlotChunk, WantedSlot } from './slot-transfer-codec.js';
import type { SlotChange } from './snapshot-records.js';

export interface SnapshotSlotsOptions {
  /** The member that sent the snapshot metadata. */
  readonly from: NodeId;
  /** Returns the other members with data according to the metadata, without those whose directories have been given up since. */
  readonly listMembers: () => readonly NodeId[];
  readonly baseIndex: number;
  readonly wanted: readonly WantedSlot[];
  readonly mayStore: () => boolean;
  readonly store: (changes: readonly SlotChange[]) => void;
}

export class SnapshotSlots implements SlotTarget {
  readonly from: NodeId;
  readonly baseIndex: number;
  readonly #options: SnapshotSlotsOptions;
  readonly #wanted: Map<number, WantedSlot>;
  readonly #bucketIds = new Set<number>();
  readonly #overwritten = new Set<number>();
  readonly #equal = new Set<number>();
  #changes: SlotChange[] = [];
  #chunkIndex = 0;
  #reflectsIndex: number;

  constructor(options: SnapshotSlotsOptions) {
    this.#options = options;
    this.from = options.from;
    this.baseIndex = options.baseIndex;
    this.#reflectsIndex = options.baseIndex;
    this.#wanted = new Map(options.wanted.map((wanted) => [wanted.slot, wanted]));
  }

  /** The members that may have the slots. A node that is admitted without its data has no replica, and would never respond. */
  get members(): NodeId[] {
    return [...new Set([...this.#options.listMembers(), this.from])];
  }

  get wanted(): ReadonlyMap<number, WantedSlot> {
    return this.#wanted;
  }

  /** The newest entry that any fetched slot reflects. */
  get reflectsIndex(): number {
    return this.#reflectsIndex;
  }

  isOverwritten(slot: number): boolean {
    return this.#overwritten.has(slot);
  }

  /** Returns whether the snapshot has the slot with the content that it has here. */
  isEqual(slot: number): boolean {
    return this.#equal.has(slot);
  }

  mayInstall(): boolean {
    return this.#options.mayStore();
  }

  beforeInstall({ buckets, index }: SlotChunk): boolean {
    invariant(this.#changes.length === 0, 'the changes of each chunk are stored before the next one');
    this.#chunkIndex = index;
    for (const bucket of buckets) {
      if (!this.#bucketIds.has(bucket.id)) this.#changes.push({ kind: 'bucket', bucket });
      this.#bucketIds.add(bucket.id);
    }
    return true;
  }

  installPart(slot: number, part: Buffer): void {
    const wanted = this.#wanted.get(slot);
    if (wanted === undefined) return;
    this.#overwritten.add(slot);
    this.#wanted.set(slot, { ...wanted, fingerprint: 0 });
    this.#changes.push({ kind: 'part', slot, part });
  }

  onSlotInstalled(slot: number, reflects: number, history: Buffer): void {
    if ((this.#wanted.get(slot)?.fingerprint ?? 0) !== 0) this.#equal.add(slot);
    if (!this.#wanted.delete(slot)) return;
    this.#reflectsIndex = Math.max(this.#reflectsIndex, reflects);
    this.#changes.push({ kind: 'end', slot, reflects, history });
  }

  slotLeft(slot: number): void {
    if (!this.#wanted.delete(slot)) return;
    // The absence of the slot reflects the entry that has frozen it.
    this.#reflectsIndex = Math.max(this.#reflectsIndex, this.#chunkIndex);
    this.#changes.push({ kind: 'left', slot });
  }

  onChunkInstalled(): void {
    const changes = this.#changes;
    this.#changes = [];
    if (changes.length > 0) this.#options.store(changes);
  }

  /** A snapshot requests no salvaged records. */
  installSalvage(): void {}
}
