/**
 * The transitions of slots that this replica fetches before its group owns them. The source group still serves such a slot,
 * or has frozen it. The records are stored where commands will look for them, so that the group can take over the slot at once,
 * however large it is.
 *
 * Invariants:
 * - a slot is `fetched`, or whole, only if its content is what the source group froze for exactly this migration;
 * - an import never starts on a slot that this node holds through a later migration (`isSuperseded`);
 * - until the slot is whole, any group that owns it takes it over on this node. It is then no longer incoming;
 * - a whole slot stays whole across a restart: incoming slots are part of each checkpoint, but never of another replica's state.
 */

import type { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { invariant } from '../../base/errors.js';
import { storesFreezeTerms } from '../../base/legacy/entry-rules.js';
import type { HeldSlots } from './held-slots.js';
import { CURRENT_COPY, EMPTY_COPY } from './slot-states.js';
import type { MigratingSlot, SlotTable } from './slot-table.js';

/** The states of a slot in a checkpoint. These numbers must not change. */
const PARTIAL = 0;
const WHOLE = 1;
/** The term of the freeze follows. @level 2 */
const WHOLE_IN_TERM = 2;

export class IncomingSlots {
  readonly #held: HeldSlots;

  constructor(held: HeldSlots) {
    this.#held = held;
  }

  has(slot: number): boolean {
    return this.#held.incoming.has(slot);
  }

  hasFrozen(slot: number, move: number): boolean {
    return this.#held.hasFetched(slot, move);
  }

  getArrival(slot: number): number {
    return this.has(slot) ? this.#held.node.getMove(slot) : 0;
  }

  /** Returns whether a later migration has brought the slot to this node. A replica that is behind its group may still want it. */
  isSuperseded({ slot, move }: MigratingSlot): boolean {
    return this.#held.node.getMove(slot) > move;
  }

  /** Returns whether the slot reflects a freeze of another term, after which the source may have served it again. */
  isOutdated(slot: number, freezeTerm: number): boolean {
    const copy = this.#held.getCopy(slot);
    return copy.state === 'fetched' && copy.freezeTerm !== 0 && copy.freezeTerm !== freezeTerm;
  }

  /** Starts to import the slot's records. No other group needs the slot's records that are on this node. */
  begin({ slot, move }: MigratingSlot): void {
    this.#held.transition('fetch', slot, { state: 'fetching' }, move);
  }

  /** Marks the slot as whole: all its records are in place, as the source group froze them. */
  complete({ slot, move }: MigratingSlot, freezeTerm = 0): void {
    if (this.#held.getCopy(slot).state === 'fetching' && this.getArrival(slot) === move)
      this.#held.transition('complete', slot, { state: 'fetched', freezeTerm });
  }

  /** Takes over the records of a slot that the source group has frozen on this same node. */
  takeOver({ slot, move }: MigratingSlot): void {
    invariant(this.#held.node.hasFrozen(slot, move), 'only a whole, frozen slot is handed over');
    if (!this.hasFrozen(slot, move))
      this.#held.transition('handOver', slot, { state: 'fetched', freezeTerm: 0 }, move);
  }

  /**
   * Gives the whole slots that `source` has frozen back to it, because this replica leaves the node and will not import
   * them. The target group may have no other copy yet.
   */
  returnTo(source: SlotTable): void {
    for (const { slot, move } of source.leaving())
      if (this.hasFrozen(slot, move))
        source.held.transition('handBack', slot, CURRENT_COPY, source.getArrival(slot));
  }

  /** Gives up all slots. */
  release(): void {
    for (const slot of this.#held.incoming) this.#held.transition('release', slot, EMPTY_COPY);
  }

  write(writer: ByteWriter, level: number): void {
    writer.varint(this.#held.incoming.size);
    for (const slot of [...this.#held.incoming].sort((left, right) => left - right)) {
      const copy = this.#held.getCopy(slot);
      writer.u16(slot);
      writer.varint(this.getArrival(slot));
      if (copy.state === 'fetched' && copy.freezeTerm !== 0 && storesFreezeTerms(level)) {
        writer.u8(WHOLE_IN_TERM);
        writer.varint(copy.freezeTerm);
      } else writer.u8(copy.state === 'fetched' ? WHOLE : PARTIAL);
    }
  }

  /** Replaces the incoming slots by encoded ones if this replica wrote them (`isOwn`). Otherwise those are skipped. */
  read(reader: ByteReader, isOwn: boolean): void {
    if (isOwn) this.release();
    for (let left = reader.varint(); left > 0; left--) {
      const moved = { slot: reader.u16(), move: reader.varint() };
      const state = reader.u8();
      const freezeTerm = state === WHOLE_IN_TERM ? reader.varint() : 0;
      if (!isOwn || this.isSuperseded(moved)) continue;
      this.begin(moved);
      if (state !== PARTIAL) this.complete(moved, freezeTerm);
    }
  }
}
