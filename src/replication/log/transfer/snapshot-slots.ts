/**
 * Tracks which slots of a snapshot are still to be fetched, and turns each chunk into changes (`snapshot-records.ts`).
 *
 * Invariants:
 * - while a part of a slot is stored, no member is told that the slot's old content is here;
 * - the parts of a slot whose transfer has broken off are discarded, so failed attempts take no space.
 */
import { invariant } from '../../../base/errors.js';
import type { BucketDescription } from '../../../keyspace/types.js';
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
  /** Whether the old content of a slot stays in place while its parts are stored. */
  readonly keepsState: boolean;
  /** Is called before the first of several parts of a slot is stored. Returns a function that discards all that follows. */
  readonly beginSlot: (slot: number) => () => void;
}

/** A slot of which some parts have arrived, but not the last. */
interface IncompleteSlot {
  readonly wanted: WantedSlot;
  readonly discard: () => void;
  /** The buckets that were first named after its first part. */
  readonly buckets: BucketDescription[];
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
  #incomplete: IncompleteSlot | undefined;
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
      if (this.#bucketIds.has(bucket.id)) continue;
      this.#bucketIds.add(bucket.id);
      this.#changes.push({ kind: 'bucket', bucket });
      this.#incomplete?.buckets.push(bucket);
    }
    return true;
  }

  installPart(slot: number, part: Buffer, isLast: boolean): void {
    if (this.#incomplete?.wanted.slot !== slot) this.dropIncomplete();
    const wanted = this.#wanted.get(slot);
    if (wanted === undefined) return;
    if (isLast) this.#incomplete = undefined;
    else if (this.#incomplete === undefined) {
      this.#storeChanges();
      this.#incomplete = { wanted, discard: this.#options.beginSlot(slot), buckets: [] };
    }
    this.#overwritten.add(slot);
    this.#wanted.set(slot, { ...wanted, fingerprint: 0 });
    this.#changes.push({ kind: 'part', slot, part });
  }

  onSlotInstalled(slot: number, reflects: number, history: Buffer): void {
    this.dropIncomplete();
    if ((this.#wanted.get(slot)?.fingerprint ?? 0) !== 0) this.#equal.add(slot);
    if (!this.#wanted.delete(slot)) return;
    this.#reflectsIndex = Math.max(this.#reflectsIndex, reflects);
    this.#changes.push({ kind: 'end', slot, reflects, history });
  }

  slotLeft(slot: number): void {
    this.dropIncomplete();
    if (!this.#wanted.delete(slot)) return;
    // The absence of the slot reflects the entry that has frozen it.
    this.#reflectsIndex = Math.max(this.#reflectsIndex, this.#chunkIndex);
    this.#changes.push({ kind: 'left', slot });
  }

  /** Discards the parts of a slot whose sender has stopped, or has gone on to another slot. */
  dropIncomplete(): void {
    if (this.#incomplete === undefined) return;
    const { wanted, discard, buckets } = this.#incomplete;
    this.#incomplete = undefined;
    discard();
    if (this.#options.keepsState) {
      this.#overwritten.delete(wanted.slot);
      this.#wanted.set(wanted.slot, wanted);
    }
    // The changes that wait are parts of that slot and these buckets, which later slots need too.
    this.#changes = buckets.map((bucket) => ({ kind: 'bucket', bucket }));
    this.#storeChanges();
  }

  onChunkInstalled(): void {
    this.#storeChanges();
  }

  #storeChanges(): void {
    const changes = this.#changes;
    this.#changes = [];
    if (changes.length > 0) this.#options.store(changes);
  }

  /** A snapshot requests no salvaged records. */
  installSalvage(): void {}
}
