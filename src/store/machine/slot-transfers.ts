/**
 * Reads the slots of a group for other replicas, and installs the slots that come from them.
 *
 * Invariant: records are installed only in slots that the group holds or is fetching, because the groups of a node share its engines.
 */
import { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import type { NodeLevel } from '../../base/node-level.js';
import { keyHashToSlot, slotToFirstKeyHash } from '../../base/slots.js';
import { LOST_VERSION, startOfLostRange } from '../../engine/repair/damage.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { OpenBuckets } from '../buckets/open-buckets.js';
import type { SessionTable } from '../sessions/sessions.js';
import type { HeldSlots } from '../slots/held-slots.js';
import type { RemovedVersions } from '../slots/removed-versions.js';
import { EMPTY_COPY } from '../slots/slot-states.js';
import { readSlotPart, SlotStream } from '../slots/slot-stream.js';
import { SlotSummary } from '../slots/slot-summary.js';
import type { SlotTable } from '../slots/slot-table.js';
import { GroupCopy, type GroupCopyOptions, type RecordCopies } from './record-copies.js';
import { readSnapshotRuns, readSnapshotSlots, type SnapshotSlot } from './state-metadata.js';

interface SlotTransferParts {
  readonly table: SlotTable;
  readonly buckets: OpenBuckets;
  readonly sessions: SessionTable;
  readonly removed: RemovedVersions;
  readonly copies: RecordCopies;
  readonly nodeLevel: NodeLevel;
}

export class SlotTransfers {
  readonly #parts: SlotTransferParts;
  readonly #table: SlotTable;
  readonly #held: HeldSlots;
  readonly #buckets: OpenBuckets;

  constructor(parts: SlotTransferParts) {
    this.#parts = parts;
    this.#table = parts.table;
    this.#held = parts.table.held;
    this.#buckets = parts.buckets;
  }

  readonly #reachLevel = (level: number): void => this.#parts.nodeLevel.reach({ name: 'a snapshot', level });

  /** Returns whether this replica has applied an import that a snapshot with this metadata lacks. */
  hasImportsBeyond(metadata: Buffer): boolean {
    const runs = readSnapshotRuns(metadata, this.#reachLevel);
    return (
      this.#table.arrivalSum >
      runs.reduce((sum, { first, last, arrival }) => sum + (last - first + 1) * arrival, 0)
    );
  }

  /** Returns the slots that this replica would hold after `replaceState`, and changes nothing. */
  listSnapshotSlots(metadata: Buffer): SnapshotSlot[] {
    const slots = readSnapshotSlots(metadata, this.#reachLevel);
    return slots.filter(({ slot, arrival }) => this.#table.mayClaim(slot, arrival));
  }

  /** Fingerprints cover only records, so they cannot show that two copies of such a slot are equal. */
  isInDoubt(slot: number): boolean {
    const [from, to] = [slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1)];
    for (const [, { damage }] of this.#buckets.enginesByBucket()) if (damage.hasDoubt(from, to)) return true;
    return false;
  }

  /** Returns whether records of the slot are damaged, lost or in doubt. */
  hasDamage(slot: number): boolean {
    const [from, to] = [slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1)];
    for (const [, { damage }] of this.#buckets.enginesByBucket())
      if (damage.size > 0 && damage.listParts(from, to).next().done !== true) return true;
    return false;
  }

  hasRecords(slot: number): boolean {
    for (const [, engine] of this.#buckets.enginesByBucket())
      if (engine.keyCountInSlot(slot) > 0) return true;
    return false;
  }

  /** Begins to read a slot for another replica. `heldSections` are that replica's fingerprints of the slot's sections. */
  streamSlot(slot: number, heldSections: readonly number[] = []): SlotStream {
    const engines = this.#buckets.enginesByBucket();
    const keyMappings = new Map([...this.#buckets.ids()].map((id) => [id, this.#buckets.getKeyMapping(id)]));
    return new SlotStream({ slot, engines, copies: this.#parts.copies, keyMappings, heldSections });
  }

  /**
   * Begins a copy of the records that can be read of these slots, also if they are missing, or frozen for another group of this node.
   * No entry may be applied until its end. Returns undefined if they have no records.
   */
  copyReadable(
    slots: readonly number[],
    times: Pick<GroupCopyOptions, 'logTimeMs' | 'aheadMs'>,
  ): GroupCopy | undefined {
    const engines = new Map(this.#buckets.enginesByBucket());
    const used = slots.filter((slot) => this.hasRecords(slot));
    if (used.length === 0) return undefined;
    const throughVersion = Number.POSITIVE_INFINITY;
    return new GroupCopy({
      ...times,
      slots: used,
      engines,
      throughVersion,
      follows: false,
      mayBeIncomplete: true,
    });
  }

  /** Begins to compute the fingerprints of a slot's sections. Returns undefined if the slot is too small to need them. */
  summarizeSlot(slot: number): SlotSummary | undefined {
    return SlotSummary.of(slot, this.#buckets);
  }

  /**
   * Returns a function that encodes the remembered data of a slot in addition to its records: outcomes of commands on it, and the
   * newest removed version. It is valid until the next entry is applied.
   */
  slotHistoryEncoder(): (slot: number) => Buffer {
    const write = this.#parts.sessions.slotWriter();
    return (slot) => {
      const writer = new ByteWriter(256);
      this.#parts.removed.writeSlot(writer, slot);
      write(writer, slot);
      return writer.take();
    };
  }

  /** Returns the index of the last entry that the slot reflects when entries up to `appliedIndex` have been applied. */
  getReflectedIndex(slot: number, appliedIndex: number): number {
    return Math.max(appliedIndex, this.#held.getReflectedIndex(slot));
  }

  /** Removes the records of a slot that will be replaced. */
  clearSlot(slot: number): void {
    if (this.#acceptsSlot(slot)) this.#buckets.clearSlot(slot);
  }

  /** Returns whether records of the slot are installed here, because the group holds it or is still fetching it. */
  #acceptsSlot(slot: number): boolean {
    return this.#held.has(slot) || this.#held.getCopy(slot).state === 'fetching';
  }

  /**
   * Installs a bucket that has records in fetched slots. The local log may open it only later, and commands do not see it until
   * then.
   */
  installBucket(bucket: BucketDescription, transfer: 'snapshot' | 'migration' = 'snapshot'): void {
    // Slots that are ahead of the log may have got records of this bucket before a restart, and the log will not write them again.
    this.#buckets.install(bucket, transfer === 'migration' ? this.#held.ahead : undefined);
  }

  /** Installs a part of a slot (`store/slots/slot-stream.ts`). */
  installSlotPart(slot: number, reader: ByteReader): void {
    const isHeld = this.#acceptsSlot(slot);
    this.#held.overwrite(slot);
    readSlotPart(reader, {
      clear: () => this.clearSlot(slot),
      clearSection: (fromKeyHash, toKeyHash) => {
        if (isHeld) this.#buckets.clearRange(fromKeyHash, toKeyHash);
      },
      clearBucket: (bucketId) => {
        if (isHeld) this.#buckets.target(bucketId)?.clearSlot(slot);
      },
      install: ({ bucketId, key, value, version, expiresAtMs }) =>
        this.installRecord(bucketId, key, value, version, expiresAtMs),
      remove: (bucketId, key) => {
        if (isHeld) this.#buckets.target(bucketId)?.uninstall(key);
      },
    });
  }

  /** Returns whether a part of another replica's slot marks records as lost that are not known to be damaged here. */
  hasNewLosses(slot: number, part: Buffer): boolean {
    if (!this.#parts.table.isHeld(slot)) return false;
    let hasNewLoss = false;
    const ignore = (): void => {};
    readSlotPart(new ByteReader(part), {
      ...{ clear: ignore, clearSection: ignore, clearBucket: ignore, remove: ignore },
      install: ({ bucketId, key, value, version }) => {
        if (version !== LOST_VERSION) return;
        const keyspace = this.#buckets.get(bucketId)?.keyspace;
        hasNewLoss ||= keyspace?.engine.damage.coversDescribed(keyspace.getKeyHash(key), key, value) !== true;
      },
    });
    return hasNewLoss;
  }

  /** Installs one record of a slot. */
  installRecord(bucketId: number, key: Buffer, value: Buffer, version: number, expiresAtMs: number): void {
    const keyspace = this.#buckets.target(bucketId);
    // The sender was behind, and the bucket has been dropped here since then.
    if (keyspace === undefined) return;
    const keyHash = startOfLostRange({ value, version }) ?? keyspace.getKeyHash(key);
    if (!this.#acceptsSlot(keyHashToSlot(keyHash))) return;
    keyspace.install(key, value, version, expiresAtMs);
  }

  installSlotHistory(slot: number, bytes: Buffer): void {
    const reader = new ByteReader(bytes);
    this.#parts.removed.readSlot(reader, slot);
    this.#parts.sessions.readSnapshotOutcomes(reader);
  }

  /** Commands on this slot are skipped up to `index`, because the slot already reflects them. */
  setSlotReflects(slot: number, index: number): void {
    // A slot that is not held was left out; its content arrives through the log if the slot comes back.
    if (this.#table.isHeld(slot)) this.#held.install(slot, index);
  }

  /**
   * Gives up a slot that could not be fetched with a snapshot, because it has migrated to another group since the snapshot
   * metadata was taken.
   */
  leaveSlot(slot: number): void {
    if (!this.#held.has(slot)) return;
    this.clearSlot(slot);
    this.#held.transition('release', slot, EMPTY_COPY);
  }
}
