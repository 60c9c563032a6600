/**
 * Sets aside frozen slots that may have writes which their target lacks, before their primary erases them. A primary of Quoin 0.8
 * gives slots away before its replicas have heard of the resharding. One of these that is promoted in a partition sends no fence
 * (`../migration/offer-fence.ts`), and serves slots that have left.
 *
 * The log does not record why a slot was frozen. So after a failover, a slot counts as sent only if this primary has frozen it at the
 * target's request, or if it directly follows the shard's first primary and has known of the migration from the start.
 * Both rest on the word of the target's primary. If that is replaced during a migration which this primary has inherited, its successor
 * may have imported the offers of an earlier primary here.
 *
 * Invariant: any other slot is forgotten only after it has passed the gate (`gate.ts`).
 */
import { invariant } from '../../../base/errors.js';
import type { SlotMigration } from '../../../cluster/map.js';
import type { NodeId } from '../../../protocol/log-core.js';
import { isLaterAppointment } from '../../../protocol/primary/appointment.js';
import type { TransferMachine } from '../../../store/machine/roles.js';
import type { MigratingSlot } from '../../../store/slots/slot-table.js';
import type { ReplicaView } from '../replica/replica-view.js';
import type { SetAsideAttempts } from './attempts.js';

export class UnsentSlots {
  readonly #replica: ReplicaView<TransferMachine>;
  readonly #attempts: SetAsideAttempts;
  #unsent = new Set<number>();
  /** The migrations for which a replaced primary of this shard may have made offers. */
  #inherited: readonly SlotMigration[] = [];
  /** The node that has last spoken for each target. */
  readonly #targetPrimaries = new Map<number, NodeId>();

  constructor(replica: ReplicaView<TransferMachine>, attempts: SetAsideAttempts) {
    this.#replica = replica;
    this.#attempts = attempts;
  }

  /** Called when an appointed primary begins a term. `previousTerm` is that of the last entry which it has inherited. */
  beginLeading(term: number, previousTerm: number): void {
    const { group, host } = this.#replica;
    const { moves = [], slotOwners = [] } = host.slots.map() ?? {};
    this.cancel();
    this.#unsent = new Set(isLaterAppointment(term, 0) ? slotOwners.keys() : []);
    this.#inherited = isLaterAppointment(term, 0) ? moves.filter(({ from }) => from === group) : [];
    this.#targetPrimaries.clear();
    if (isLaterAppointment(previousTerm, 0)) return;
    for (const slot of this.#unsent) if (slotOwners[slot] !== group) this.#unsent.delete(slot);
    for (const { first, last } of moves)
      for (let slot = first; slot <= last; slot++) this.#unsent.delete(slot);
  }

  /** Called before a message from the primary of a target is handled. */
  noteTargetPrimary(node: NodeId): void {
    const target = this.#replica.host.slots.map()?.groups.find(({ members }) => members.includes(node))?.id;
    if (target === undefined) return;
    const previous = this.#targetPrimaries.get(target) ?? node;
    this.#targetPrimaries.set(target, node);
    if (previous === node) return;
    for (const { first, last } of this.#inherited.filter(({ to }) => to === target))
      for (let slot = first; slot <= last; slot++) this.#unsent.add(slot);
  }

  /** Lets these slots be forgotten. */
  release(slots: readonly MigratingSlot[]): void {
    for (const { slot } of slots) this.#unsent.delete(slot);
  }

  /** Returns those of the slots that may be forgotten now. If that is not all, it begins a file. */
  selectForgettable(slots: readonly MigratingSlot[]): MigratingSlot[] {
    if (slots.some(({ slot }) => this.#unsent.has(slot))) this.#begin();
    return slots.filter(({ slot }) => !this.#unsent.has(slot));
  }

  #begin(): void {
    const { machine, leading } = this.#replica;
    invariant(leading, 'only a primary decides to forget slots');
    const listUnsent = (): number[] =>
      machine.slotTable.leaving().flatMap(({ slot }) => (this.#unsent.has(slot) ? slot : []));
    if (this.#attempts.begin('resharding', listUnsent)) this.advance();
  }

  /** Does the work of one loop iteration. */
  advance(): void {
    if (!this.#replica.leading) this.cancel();
    const slots = this.#attempts.advance();
    if (slots !== undefined) for (const slot of slots) this.#unsent.delete(slot);
  }

  cancel(): void {
    this.#attempts.cancel();
  }
}
