/**
 * The slots that this replica is importing for its group, before the group owns them. The source group still serves such a slot,
 * or has frozen it. The records are stored where commands will look for them, so that the group can take over the slot at once,
 * however large it is.
 *
 * Invariants:
 * - a slot is *whole* only if its content is what the source group froze for exactly this migration;
 * - an import never starts on a slot that this node holds through a later migration (`isSuperseded`);
 * - until the slot is whole, any group that owns it takes it over on this node. It is then no longer incoming;
 * - a whole slot stays whole across a restart: this table is part of each checkpoint. It is never part of another replica's state.
 */
import type { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import type { SlotHolder, SlotHolders } from './slot-holders.js';
import type { MigratingSlot, SlotTable } from './slot-table.js';

interface IncomingSlot {
  readonly move: number;
  readonly isWhole: boolean;
  /** The term of the freeze that a whole slot reflects, if the source can still lose that freeze. Otherwise 0. */
  readonly freezeTerm: number;
}

/** The states of a slot in a checkpoint. These numbers must not change. */
const PARTIAL = 0;
const WHOLE = 1;
/** The term of the freeze follows. @level 2 */
const WHOLE_IN_TERM = 2;

export class IncomingSlots implements SlotHolder {
  readonly #holders: SlotHolders;
  readonly #slots = new Map<number, IncomingSlot>();

  constructor(holders: SlotHolders) {
    this.#holders = holders;
  }

  has(slot: number): boolean {
    return this.#slots.has(slot);
  }

  get slots(): Iterable<number> {
    return this.#slots.keys();
  }

  hasFrozen(slot: number, move: number): boolean {
    const incoming = this.#slots.get(slot);
    return incoming?.isWhole === true && incoming.move === move;
  }

  getArrival(slot: number): number {
    return this.#slots.get(slot)?.move ?? 0;
  }

  /** Returns whether a later migration has brought the slot to this node. A replica that is behind its group may still want it. */
  isSuperseded({ slot, move }: MigratingSlot): boolean {
    return this.#holders.isHeldAfter(slot, move);
  }

  /** Returns whether the slot reflects a freeze of another term, after which the source may have served it again. */
  isOutdated(slot: number, freezeTerm: number): boolean {
    const ownTerm = this.#slots.get(slot)?.freezeTerm ?? 0;
    return ownTerm !== 0 && ownTerm !== freezeTerm;
  }

  /** Starts to import the slot's records. No other group needs the slot's records that are on this node. */
  begin(moved: MigratingSlot): void {
    this.#set(moved, false);
  }

  /** Marks the slot as whole: all its records are in place, as the source group froze them. */
  complete(moved: MigratingSlot, freezeTerm = 0): void {
    if (this.#slots.get(moved.slot)?.move === moved.move) this.#set(moved, true, freezeTerm);
  }

  /** Takes over the records of a slot that the source group has frozen on this same node. */
  takeOver(moved: MigratingSlot): void {
    this.#set(moved, true);
  }

  #set({ slot, move }: MigratingSlot, isWhole: boolean, freezeTerm = 0): void {
    this.#holders.keep(slot, move, this, isWhole);
    this.#slots.set(slot, { move, isWhole, freezeTerm });
  }

  /**
   * Gives the whole slots that `source` has frozen back to it, because this replica leaves the node and will not import
   * them. The target group may have no other copy yet.
   */
  returnTo(source: SlotTable): void {
    for (const [slot, { move, isWhole }] of this.#slots) {
      if (!isWhole || !source.isLeaving({ slot, move })) continue;
      this.#slots.delete(slot);
      this.#holders.release(slot, this);
      source.takeBack(slot);
    }
  }

  onTakenOver(slot: number): void {
    this.#slots.delete(slot);
  }

  /** Gives up all slots. */
  release(): void {
    for (const slot of this.#slots.keys()) this.#holders.release(slot, this);
    this.#slots.clear();
  }

  write(writer: ByteWriter, level: number): void {
    writer.varint(this.#slots.size);
    const sorted = [...this.#slots].sort((left, right) => left[0] - right[0]);
    for (const [slot, { move, isWhole, freezeTerm }] of sorted) {
      writer.u16(slot);
      writer.varint(move);
      if (freezeTerm !== 0 && level >= 2) {
        writer.u8(WHOLE_IN_TERM);
        writer.varint(freezeTerm);
      } else writer.u8(isWhole ? WHOLE : PARTIAL);
    }
  }

  /** Replaces the table by an encoded one if this replica wrote it (`isOwn`). Otherwise the encoded slots are skipped. */
  read(reader: ByteReader, isOwn: boolean): void {
    if (isOwn) this.release();
    for (let left = reader.varint(); left > 0; left--) {
      const moved = { slot: reader.u16(), move: reader.varint() };
      const state = reader.u8();
      const freezeTerm = state === WHOLE_IN_TERM ? reader.varint() : 0;
      if (isOwn) this.#set(moved, state !== PARTIAL, freezeTerm);
    }
  }
}
