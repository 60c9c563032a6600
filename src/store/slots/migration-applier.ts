/**
 * Changes a group's state when slots leave or join the group. It applies the entries about them, and writes what this group knows
 * of frozen slots, besides their records, as the entry for the target group's log:
 *
 *   importFetched = (see `slot-entries.ts`) | freeze | scripts | version varint | time varint | count varint | bucket* | floors
 *   bytes | history bytes of each slot
 *
 * Logs of Quoin 0.1 and 0.2 have the records too (`../legacy/logged-slots.ts`).
 *
 * Invariants:
 * - the content of a frozen slot does not change until the target group has it;
 * - the versions and time of the target group continue above those of the source group, so that no version is used
 *   twice and no expired key comes back;
 * - if the engines hold a slot through a later migration, the entry changes only what the group remembers, and no records;
 * - an import keeps only the records of complete incoming slots. A slot that the source's replica on this node has frozen may
 *   hold other records: that replica may have applied a freeze that its group has lost, or be in the middle of a snapshot.
 */

import { ByteReader, ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import type { ScriptSources } from '../../commands/internal/scripts/sources.js';
import { readBucket, writeBucket } from '../../keyspace/bucket-codec.js';
import type { OpenBuckets } from '../buckets/open-buckets.js';
import type { ChangeFeed } from '../feed/change-feed.js';
import { LoggedSlots } from '../legacy/logged-slots.js';
import type { SlotArrivals } from '../legacy/slot-arrivals.js';
import type { SessionTable } from '../sessions/sessions.js';
import type { RemovedVersions } from './removed-versions.js';
import { beginSlotEntry, FREEZE, type Freeze, readSlotEntry, SLOT_ENTRY } from './slot-entries.js';
import type { MigratingSlot, SlotTable } from './slot-table.js';

export interface MigrationApplierHost {
  readonly feed: ChangeFeed;
  readonly table: SlotTable;
  readonly buckets: OpenBuckets;
  readonly sessions: SessionTable;
  readonly sources: ScriptSources;
  readonly removed: RemovedVersions;
  readonly arrivals: SlotArrivals;
  /** The lowest version that a later write can get. */
  nextVersion(): number;
  logTimeMs(): number;
  /** Raises the next version and the log time to at least these values. */
  raise(nextVersion: number, logTimeMs: number): void;
}

export class MigrationApplier {
  readonly #host: MigrationApplierHost;
  readonly #logged: LoggedSlots;

  constructor(host: MigrationApplierHost) {
    this.#host = host;
    this.#logged = new LoggedSlots({
      ...host,
      importGroupState: (imported, reader) => this.#importGroupState(imported, reader),
      importHistory: (slot, history) => this.#importHistory(slot, history),
    });
  }

  apply(payload: Buffer): void {
    const { kind, slots, reader } = readSlotEntry(payload);
    if (kind === SLOT_ENTRY.freeze) this.#host.table.freeze(slots);
    else if (kind === SLOT_ENTRY.importFetched) this.#importFetched(slots, reader);
    else if (kind === SLOT_ENTRY.forget) this.#forget(slots);
    else if (
      kind !== SLOT_ENTRY.compare &&
      kind !== SLOT_ENTRY.cut &&
      !this.#logged.apply(kind, slots, reader)
    )
      throw new DecodeError(`kind ${kind} of an entry about slots is not known`);
  }

  #forget(slots: readonly MigratingSlot[]): void {
    const { table, sessions, removed } = this.#host;
    const forgotten = table.forget(slots);
    for (const slot of forgotten) removed.forgetKeys(slot);
    sessions.forgetSlots(forgotten);
  }

  /**
   * Imports slots whose records most replicas have fetched. This replica fetches what it lacks from another replica of its own
   * group.
   */
  #importFetched(slots: readonly MigratingSlot[], reader: ByteReader): void {
    const { table, buckets, arrivals } = this.#host;
    const imported = slots.filter((candidate) => table.mayImport(candidate));
    if (imported.length === 0) return;
    const { from: source } = FREEZE.read(reader);
    this.#host.sources.importSources(reader, this.#host.nextVersion());
    const here = imported.filter(({ slot, move }) => table.held.hasFetched(slot, move));
    this.#importGroupState(imported, reader, source);
    arrivals.forget(imported);
    table.importSlots(imported);
    const taken = new Set(imported);
    for (const candidate of slots) {
      const history = reader.bytes();
      if (taken.has(candidate)) this.#importHistory(candidate.slot, history);
    }
    reader.end();
    buckets.join(here.map(({ slot }) => slot));
    for (const { slot } of imported) buckets.searchExpired(slot);
  }

  #importHistory(slot: number, history: Buffer): void {
    const reader = new ByteReader(history);
    this.#host.removed.readSlot(reader, slot);
    this.#host.sessions.importSlot(reader);
  }

  /** Imports the source group's state other than the content of its slots. */
  #importGroupState(imported: readonly MigratingSlot[], reader: ByteReader, source?: number): void {
    const { buckets, sessions, feed } = this.#host;
    const sourceVersion = reader.varint();
    feed.slotsImported(source, sourceVersion);
    this.#host.raise(sourceVersion, reader.varint());
    for (let left = reader.varint(); left > 0; left--) {
      const bucket = readBucket(reader);
      // Opening a bucket empties it, so this must happen before the group owns the slots.
      if (!buckets.has(bucket.id)) buckets.openFromLog(bucket);
    }
    // The group may have owned the slots before, and still remember old commands.
    sessions.forgetSlots(new Set(imported.map(({ slot }) => slot)));
    sessions.importSlot(new ByteReader(reader.bytes()));
  }

  /** Encodes the entry with which another group imports these slots. They must be frozen. */
  encodeImportFetched(slots: readonly MigratingSlot[], freeze: Freeze): Buffer {
    const writer = new ByteWriter(4096);
    beginSlotEntry(writer, SLOT_ENTRY.importFetched, slots);
    FREEZE.write(writer, freeze);
    this.#host.sources.write(writer);
    const writeHistory = this.#writeGroupState(writer);
    for (const { slot } of slots) writeHistory(slot);
    return writer.take();
  }

  /**
   * Returns another group's `importFetched` entry without the scripts that this group already knows, before it is appended to this
   * group's log.
   */
  withoutKnownScripts(entry: Buffer): Buffer {
    const { slots, reader } = readSlotEntry(entry);
    const writer = new ByteWriter(entry.length);
    beginSlotEntry(writer, SLOT_ENTRY.importFetched, slots);
    FREEZE.write(writer, FREEZE.read(reader));
    this.#host.sources.copyUnknown(reader, writer);
    writer.raw(reader.raw(reader.remainingBytes));
    return writer.take();
  }

  /** Writes this group's state other than the content of its slots. Returns a function that writes the history of one slot. */
  #writeGroupState(writer: ByteWriter): (slot: number) => void {
    const { buckets, sessions, removed } = this.#host;
    writer.varint(this.#host.nextVersion());
    writer.varint(this.#host.logTimeMs());
    const descriptions = [...buckets.descriptions.values()].sort((left, right) => left.id - right.id);
    writer.varint(descriptions.length);
    for (const bucket of descriptions) writeBucket(writer, bucket);
    const floors = new ByteWriter(1024);
    sessions.writeFloors(floors);
    writer.bytes(floors.take());
    const writeSessions = sessions.slotWriter({ foretold: false });
    return (slot) => {
      const history = new ByteWriter(256);
      removed.writeSlot(history, slot);
      writeSessions(history, slot);
      writer.bytes(history.take());
    };
  }
}
