/**
 * Tracks the state (`SLOT_STATE`) of each slot in a group's log, and whether this node's engines hold the slot for the group.
 *
 * An *import* entry adds a slot to the group, and a *freeze* entry starts its migration to another group. From the freeze on,
 * the group rejects commands on the slot, and keeps the content for the target group until a *forget* entry.
 *
 * Invariants:
 * - the log alone determines which slots the group owns;
 * - each migration takes effect once, even if its entry is repeated, and has no effect after a later migration;
 * - after another group has taken over the slot on this node (`slot-holders.ts`), the content does not belong to this group until
 *   the slot is imported again.
 */
import { type ByteReader, ByteWriter, DecodeError } from '../../base/encoding/bytes.js';
import { mix32, SLOT_COUNT } from '../../base/slots.js';
import { NO_SLOT } from '../sessions/sessions.js';
import type { SlotHolder, SlotHolders } from './slot-holders.js';
import { type SlotRange, SlotSet } from './slot-ranges.js';

/** These numbers are in checkpoints and snapshots, and must not change. */
export const SLOT_STATE = {
  /** The slot does not belong to the group. */
  absent: 0,
  /** The group owns the slot, and this node's engines hold it. */
  owned: 1,
  /** The slot is migrating to another group, and this node's engines still hold it. */
  frozen: 2,
  /**
   * The group owns the slot according to its log here. But the log is behind: a later owner already holds the slot on this node.
   */
  takenOver: 3,
  /** The slot is migrating to another group, and a later owner already holds it on this node. */
  gone: 4,
  /** The slot is being imported: the group has received all of it (`../legacy/slot-arrivals.ts`), and this node's engines hold it. */
  arriving: 5,
  /** Like `arriving`, but a later owner already holds the slot on this node. */
  arrivingLate: 6,
} as const;

export type SlotState = (typeof SLOT_STATE)[keyof typeof SLOT_STATE];

/** The state that a held slot gets when a later owner takes it over on this node. */
const LATE: ReadonlyMap<SlotState, SlotState> = new Map([
  [SLOT_STATE.owned, SLOT_STATE.takenOver],
  [SLOT_STATE.frozen, SLOT_STATE.gone],
  [SLOT_STATE.arriving, SLOT_STATE.arrivingLate],
]);

/** The state that a slot had before a later owner took it over. */
const BEFORE_TAKEOVER: ReadonlyMap<number, SlotState> = new Map(
  [...LATE].map(([held, late]) => [late, held]),
);

const LAST_SLOT_STATE = SLOT_STATE.arrivingLate;

export class SlotTable implements SlotHolder {
  /** The slots that the group owns according to its log, whether this node's engines hold them or not. */
  readonly slots: SlotSet;
  readonly #initial: readonly SlotRange[];
  readonly #holders: SlotHolders;
  /** Includes `NO_SLOT` for commands without a key, which every group owns. */
  readonly #states = new Uint8Array(NO_SLOT + 1);
  /** The number of the migration that brought each slot to the group. */
  readonly #arrivals = new Float64Array(SLOT_COUNT);
  /** The number of each slot's latest migration in the log, to or from this group. */
  readonly #moves = new Float64Array(SLOT_COUNT);
  #tag: number | undefined;
  /** The cached encoding of the table, or undefined if the table has changed since. */
  #written: Buffer | undefined;
  /** Number of slots that are frozen or gone. */
  #leavingCount = 0;
  #hasImported = false;
  readonly #takeoverListener: (slot: number) => void;
  readonly #isWhole: (slot: number) => boolean;
  #isStarting = true;

  /**
   * `takeoverListener` is called before another group of this node writes its own content of the slot. `isWhole` returns whether this
   * node has all of a held slot.
   */
  constructor(
    initial: readonly SlotRange[],
    holders: SlotHolders,
    takeoverListener: (slot: number) => void = () => {},
    isWhole: (slot: number) => boolean = () => true,
  ) {
    this.#takeoverListener = takeoverListener;
    this.#isWhole = isWhole;
    this.#initial = initial;
    this.#holders = holders;
    this.slots = new SlotSet(initial);
    this.restart();
    this.#isStarting = false;
  }

  /** Resets the table to the state before the first entry of the log. */
  restart(): void {
    this.release();
    this.#states.fill(SLOT_STATE.absent);
    this.#states[NO_SLOT] = SLOT_STATE.owned;
    this.#arrivals.fill(0);
    this.#moves.fill(0);
    for (const { first, last } of this.#initial)
      for (let slot = first; slot <= last; slot++) this.#set(slot, SLOT_STATE.owned);
    this.#changed();
  }

  /** Gives up all slots on this node. */
  release(): void {
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.#holders.release(slot, this);
  }

  /** Sets the slot's state. Claims the slot on this node if the state says that the engines hold it. */
  #set(slot: number, state: SlotState): void {
    const late = LATE.get(state);
    const isLate =
      late !== undefined && !this.#holders.claim(slot, this.#arrivals[slot]!, this, this.#isStarting);
    this.#states[slot] = isLate ? late : state;
  }

  /** Returns whether this group would hold a slot that has come with this migration. */
  mayClaim(slot: number, arrival: number): boolean {
    return this.#holders.mayClaim(slot, arrival, this);
  }

  #changed(): void {
    const owned = new Uint8Array(SLOT_COUNT);
    this.#leavingCount = 0;
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const state = this.#states[slot];
      if (state === SLOT_STATE.owned || state === SLOT_STATE.takenOver) owned[slot] = 1;
      else if (state === SLOT_STATE.frozen || state === SLOT_STATE.gone) this.#leavingCount++;
    }
    this.#hasImported = this.#arrivals.some((arrival) => arrival > 0);
    this.slots.replace(owned);
    this.#tag = undefined;
    this.#written = undefined;
  }

  onTakenOver(slot: number): void {
    const state = this.getState(slot);
    this.#states[slot] = LATE.get(state) ?? state;
    this.#written = undefined;
    this.#takeoverListener(slot);
  }

  /** Gives up a slot that could not be fetched with a snapshot, because another group already has it. */
  leave(slot: number): void {
    this.onTakenOver(slot);
    this.#holders.release(slot, this);
  }

  /** Holds a frozen slot again, which the target group's replica on this node has given up unchanged. */
  takeBack(slot: number): void {
    this.#set(slot, SLOT_STATE.frozen);
    this.#written = undefined;
  }

  /** `slot` may also be `NO_SLOT`, which is always owned. */
  isOwnedHere(slot: number): boolean {
    return this.#states[slot] === SLOT_STATE.owned;
  }

  getState(slot: number): SlotState {
    return this.#states[slot] as SlotState;
  }

  /** Returns whether the engines hold the slot for this group. */
  isHeld(slot: number): boolean {
    return LATE.has(this.getState(slot));
  }

  hasFrozen(slot: number, move: number): boolean {
    return this.#states[slot] === SLOT_STATE.frozen && this.#moves[slot] === move && this.#isWhole(slot);
  }

  /** Returns whether any group on this node holds all of the slot, as the source group froze it for this migration. */
  isFrozenOnNode(slot: number, move: number): boolean {
    return this.#holders.hasFrozen(slot, move);
  }

  /** Returns whether the group has given the slot away in this migration or a later one, and does not hold it on this node. */
  hasLeft({ slot, move }: MigratingSlot): boolean {
    return this.#moves[slot]! >= move && !this.isHeld(slot);
  }

  /** Returns whether the group has given the slot away in exactly this migration, and has not forgotten it yet. */
  isLeaving({ slot, move }: MigratingSlot): boolean {
    const state = this.#states[slot];
    return (state === SLOT_STATE.frozen || state === SLOT_STATE.gone) && this.#moves[slot] === move;
  }

  ownedHere(): number[] {
    return this.slots.toArray().filter((slot) => this.isOwnedHere(slot));
  }

  heldSlots(): number[] {
    const held: number[] = [];
    for (let slot = 0; slot < SLOT_COUNT; slot++) if (this.isHeld(slot)) held.push(slot);
    return held;
  }

  /** Returns the number of the migration that brought the slot, or 0 if the group had it from the beginning. */
  getArrival(slot: number): number {
    return this.#arrivals[slot]!;
  }

  /** Returns the number of the slot's latest migration in the log, or 0 if it has never migrated. */
  getLatestMigration(slot: number): number {
    return this.#moves[slot]!;
  }

  /** Whether a migration has ever brought a slot to the group. */
  get hasImported(): boolean {
    return this.#hasImported;
  }

  get hasLeaving(): boolean {
    return this.#leavingCount > 0;
  }

  /** Returns the slots that the group has given away and not forgotten yet, with their migration numbers. */
  leaving(): { readonly slot: number; readonly move: number }[] {
    if (this.#leavingCount === 0) return [];
    const leaving: { slot: number; move: number }[] = [];
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const state = this.#states[slot];
      if (state === SLOT_STATE.frozen || state === SLOT_STATE.gone)
        leaving.push({ slot, move: this.#moves[slot]! });
    }
    return leaving;
  }

  /** A number that is equal for equal sets of owned slots (`tagOfSlots`). */
  get tag(): number {
    this.#tag ??= tagOfSlots(this.slots.ranges);
    return this.#tag;
  }

  // Changes by entries of the log

  freeze(slots: readonly MigratingSlot[]): void {
    for (const { slot, move } of slots) {
      const state = this.#states[slot];
      if (move <= this.#moves[slot]!) continue;
      if (state === SLOT_STATE.owned) this.#states[slot] = SLOT_STATE.frozen;
      else if (state === SLOT_STATE.takenOver) this.#states[slot] = SLOT_STATE.gone;
      else continue;
      this.#moves[slot] = move;
    }
    this.#changed();
  }

  /** Returns whether an import entry for this migration would have an effect. */
  mayImport({ slot, move }: MigratingSlot): boolean {
    const isArriving = this.#states[slot]! >= SLOT_STATE.arriving;
    return move > this.#moves[slot]! && !this.slots.owns(slot) && !isArriving;
  }

  /** Imports slots for which `mayImport` is true. */
  importSlots(slots: readonly MigratingSlot[]): void {
    for (const { slot, move } of slots) {
      this.#arrivals[slot] = move;
      this.#moves[slot] = move;
      this.#set(slot, SLOT_STATE.owned);
    }
    this.#changed();
  }

  /** Marks a slot whose records are all in the group's log, but not yet in the tables that commands read. */
  beginArrival({ slot, move }: MigratingSlot): void {
    this.#arrivals[slot] = move;
    this.#set(slot, SLOT_STATE.arriving);
    this.#changed();
  }

  endArrival({ slot, move }: MigratingSlot): void {
    this.#moves[slot] = move;
    this.#states[slot] = this.isHeld(slot) ? SLOT_STATE.owned : SLOT_STATE.takenOver;
    this.#changed();
  }

  /**
   * Forgets slots that were given away in exactly these migrations. `drop` is called for each one, with whether the engines held
   * it until now.
   */
  forget(slots: readonly MigratingSlot[], drop: (slot: number, wasHeld: boolean) => void): void {
    for (const { slot, move } of slots) {
      const state = this.#states[slot];
      if (move !== this.#moves[slot]) continue;
      if (state !== SLOT_STATE.frozen && state !== SLOT_STATE.gone) continue;
      drop(slot, state === SLOT_STATE.frozen);
      this.#holders.release(slot, this);
      this.#states[slot] = SLOT_STATE.absent;
    }
    this.#changed();
  }

  // Checkpoints and snapshots

  /**
   * Returns whether this node still has the slot that arrived in migration `arrival`. A frozen slot counts until the target group
   * imports it, also when that group's replica has taken it over.
   */
  isHeldSince(slot: number, arrival: number): boolean {
    if (this.#arrivals[slot] !== arrival) return false;
    const isGone = this.#states[slot] === SLOT_STATE.gone;
    return isGone ? this.isFrozenOnNode(slot, this.#moves[slot]!) : this.isHeld(slot);
  }

  write(writer: ByteWriter): void {
    this.#written ??= this.#encode();
    writer.raw(this.#written);
  }

  #encode(): Buffer {
    const writer = new ByteWriter(64);
    writer.u32(0);
    let count = 0;
    for (let first = 0; first < SLOT_COUNT; ) {
      let end = first + 1;
      while (end < SLOT_COUNT && this.#isSame(first, end)) end++;
      if (this.#states[first] !== SLOT_STATE.absent || this.#moves[first]! > 0) {
        count++;
        writer.u16(first);
        writer.u16(end - 1);
        writer.u8(this.#states[first]!);
        writer.varint(this.#arrivals[first]!);
        writer.varint(this.#moves[first]!);
      }
      first = end;
    }
    writer.patchU32(0, count);
    return writer.take();
  }

  #isSame(left: number, right: number): boolean {
    return (
      this.#states[left] === this.#states[right] &&
      this.#arrivals[left] === this.#arrivals[right] &&
      this.#moves[left] === this.#moves[right]
    );
  }

  /**
   * Replaces the table by an encoded one. Takeovers count only if this replica wrote it (`isOwn`). Those on another node say
   * nothing about this one, whose copy of a frozen slot may be needed.
   */
  read(reader: ByteReader, isOwn: boolean): void {
    this.release();
    this.#states.fill(SLOT_STATE.absent);
    this.#states[NO_SLOT] = SLOT_STATE.owned;
    this.#arrivals.fill(0);
    this.#moves.fill(0);
    for (let left = reader.u32(); left > 0; left--) {
      const first = reader.u16();
      const last = reader.u16();
      const state = reader.u8();
      const arrival = reader.varint();
      const move = reader.varint();
      if (first > last || last >= SLOT_COUNT || state > LAST_SLOT_STATE)
        throw new DecodeError('the slots of a group cannot be read');
      const stateHere = (isOwn ? undefined : BEFORE_TAKEOVER.get(state)) ?? (state as SlotState);
      for (let slot = first; slot <= last; slot++) {
        this.#arrivals[slot] = arrival;
        this.#moves[slot] = move;
        this.#set(slot, stateHere);
      }
    }
    this.#changed();
  }
}

/** A slot and the number of one of its migrations. */
export interface MigratingSlot {
  readonly slot: number;
  readonly move: number;
}

/** Computes a hash of a set of slots. */
export function tagOfSlots(ranges: readonly SlotRange[]): number {
  let tag = 0;
  for (const { first, last } of ranges) tag = mix32(tag ^ mix32(first * SLOT_COUNT + last + 1));
  return tag;
}
