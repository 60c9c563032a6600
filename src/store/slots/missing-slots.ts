/**
 * Keeps track of slots whose content is absent, unreadable or wrong at this replica. `slot-repairs.ts` repairs them.
 *
 * Invariants:
 * - a missing slot is neither read nor changed by entries;
 * - each missing slot has a log index from which the log can bring it up to date. Content from another replica must be as of that
 *   index or a later one.
 */
import type { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { NO_SLOT } from '../sessions/sessions.js';

/**
 * The version and time of the last change of a state. Two replicas of a group where both are equal hold the same state, even if
 * their logs differ: two primaries that each led alone may have assigned the same version, but not at the same time.
 */
export interface LastChange {
  readonly version: number;
  readonly timeMs: number;
}

/**
 * How current a replica's records of a missing slot are, in command versions. The records are correct except for damaged ones:
 * all commands before `from` have been applied, none from `to` on, and no command between them changes the slot. `to` is Infinity
 * while no command has been skipped.
 */
export interface RecordsAge {
  readonly from: number;
  readonly to: number;
}

export function isSameChange(one: LastChange, other: LastChange): boolean {
  return one.version === other.version && one.timeMs === other.timeMs;
}

/** Earlier commands that are being replayed on the slots that missed them. */
export interface LateCommands {
  /** Returns whether the slot missed the command that is being replayed. */
  isMissedBy(slot: number): boolean;
}

export class MissingSlots {
  readonly #slots = new Set<number>();
  /** The slots that are missing for another reason than damage on this node. */
  readonly #undamaged = new Set<number>();
  /** A slot has no entry here if its local records are unusable. */
  readonly #ages = new Map<number, RecordsAge>();
  /**
   * For each slot, the log index from which the log can bring it up to date. A slot has no entry here if `begin` has not been
   * called since it went missing.
   */
  readonly #since = new Map<number, number>();
  #lastChange: LastChange | undefined;
  /** Set while an earlier command is replayed only on the slots that are catching up. */
  #late: LateCommands | undefined;

  get isEmpty(): boolean {
    return this.#slots.size === 0;
  }

  get slots(): ReadonlySet<number> {
    return this.#slots;
  }

  has(slot: number): boolean {
    return this.#slots.size > 0 && this.#slots.has(slot);
  }

  /** Returns whether the current command must skip this slot. */
  hides(slot: number): boolean {
    return this.#late === undefined ? this.has(slot) : !this.#late.isMissedBy(slot);
  }

  /** Runs `execute` so that commands see and change only the slots that missed them. */
  catchUp(late: LateCommands, execute: () => void): void {
    this.#late = late;
    try {
      execute();
    } finally {
      this.#late = undefined;
    }
  }

  /** The first missing slot from this one on. */
  nextFrom(slot: number): number | undefined {
    let next: number | undefined;
    for (const missing of this.#slots)
      if (missing >= slot && (next === undefined || missing < next)) next = missing;
    return next;
  }

  /**
   * Leaves out slots that are up to date except for damaged records: the engines remember the damage, and the slots go missing
   * again when it is found.
   */
  write(writer: ByteWriter): void {
    const slots = [...this.#slots].filter((slot) => !this.isCurrent(slot));
    writer.varint(slots.length);
    for (const slot of slots.sort((left, right) => left - right)) writer.u16(slot);
  }

  /** The encoded slots do not say why they are missing, and may come from another replica, so they do not count as damaged. */
  read(reader: ByteReader): void {
    for (let left = reader.varint(); left > 0; left--) this.add(reader.u16());
    this.markUndamaged(this.#slots);
  }

  /** Notes that these slots are missing only because this replica has not received them. */
  markUndamaged(slots: Iterable<number>): void {
    for (const slot of slots) if (this.#slots.has(slot)) this.#undamaged.add(slot);
  }

  /** Records that damaged records have been found in the slot, whatever the reason why it went missing. */
  markDamaged(slot: number): void {
    this.#undamaged.delete(slot);
  }

  /** Returns whether the slot is missing because its records on this node were damaged or wrong. */
  isDamaged(slot: number): boolean {
    return this.#slots.has(slot) && !this.#undamaged.has(slot);
  }

  /** Marks a slot as missing. Its local records reflect all commands before `nextVersion`; without that version they are unusable. */
  add(slot: number, nextVersion?: number): void {
    if (this.#slots.has(slot)) return;
    this.#slots.add(slot);
    if (nextVersion !== undefined) this.#ages.set(slot, { from: nextVersion, to: Number.POSITIVE_INFINITY });
  }

  getAge(slot: number): RecordsAge | undefined {
    return this.#ages.get(slot);
  }

  /** Sets the age of the slot's records after they were replaced. */
  setAge(slot: number, age: RecordsAge): void {
    this.#ages.set(slot, age);
  }

  /** Returns whether the local records are up to date, except for damaged ones. */
  isCurrent(slot: number): boolean {
    return this.#ages.get(slot)?.to === Number.POSITIVE_INFINITY;
  }

  /** Records that the command with this version is not applied to the slot. `NO_SLOT` stands for all missing slots. */
  skip(slot: number, version: number): void {
    if (slot === NO_SLOT) for (const each of this.#ages.keys()) this.skip(each, version);
    else if (this.isCurrent(slot)) this.#ages.set(slot, { ...this.#ages.get(slot)!, to: version });
  }

  /** Marks the slot's records as unusable while its content is being replaced. */
  replace(slot: number): void {
    this.#ages.delete(slot);
  }

  delete(slot: number): boolean {
    this.#ages.delete(slot);
    this.#since.delete(slot);
    this.#undamaged.delete(slot);
    return this.#slots.delete(slot);
  }

  clear(): void {
    this.#slots.clear();
    this.#undamaged.clear();
    this.#ages.clear();
    this.#since.clear();
  }

  /** Slots that went missing since the last call can catch up from this entry on. */
  begin(appliedIndex: number, lastChange: LastChange): void {
    if (this.#since.size === this.#slots.size) return;
    for (const slot of this.#slots) if (!this.#since.has(slot)) this.#since.set(slot, appliedIndex);
    this.#lastChange = lastChange;
  }

  /** Called when the log can no longer bring older content up to date. The slot then needs content as of the next `begin` or later. */
  resetSince(slot: number): void {
    this.#since.delete(slot);
    if (!this.isCurrent(slot)) this.#ages.delete(slot);
  }

  getSince(slot: number): number | undefined {
    return this.#since.get(slot);
  }

  /** Content as of this entry can be brought up to date for every missing slot. */
  get since(): number {
    let latest = 0;
    for (const since of this.#since.values()) latest = Math.max(latest, since);
    return latest;
  }

  /**
   * The last change of the state as of `since`. A state that ended with the same change has the needed content, whatever its log
   * says.
   */
  get lastChange(): LastChange | undefined {
    return this.#slots.size === 0 ? undefined : this.#lastChange;
  }
}
