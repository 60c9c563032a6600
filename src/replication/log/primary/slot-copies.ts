/**
 * Tracks whether all members of a group with an elected primary have the slots that the group has imported.
 *
 * A primary commits entries before a majority has them. If it is deposed, it replaces its state with that of the next primary.
 * When that one lacks imported slots, the group loses a copy of them, and with two such failovers it would lose the last.
 * A log replica never has any slot, and cannot replace a diverged state, so a group with one is always at that risk.
 *
 * Invariant: beside a log replica, and until every member has reported the imported slots, the primary commits only what a majority has.
 */
import type { NodeId, PrimaryLog } from '../../../protocol/log-core.js';
import type { MemberId } from '../leadership/member-ids.js';
import type { CopyingReplica, ImportedCopies } from '../policy/revocable-log.js';

export class SlotCopies implements ImportedCopies {
  readonly #replica: CopyingReplica;
  readonly #log: PrimaryLog;
  readonly #completeIndexes = new Map<MemberId, number>();
  /** The state reflects no import after this index. Undefined until an entry follows a checkpoint or a snapshot. */
  #importIndex: number | undefined;

  constructor(replica: CopyingReplica, log: PrimaryLog) {
    this.#replica = replica;
    this.#log = log;
  }

  get settledIndex(): number {
    return this.#log.settledIndex;
  }

  /** A member that waits for the state may be needed for the majority, so the primary does not wait for that majority then. */
  protect(): void {
    const { leading, isStateAwaited } = this.#replica;
    this.#log.waitsForMajority =
      leading && !isStateAwaited && (this.#log.hasReserveVoter || this.areIncomplete);
  }

  /** Whether a member may lack imported slots. */
  get areIncomplete(): boolean {
    if (!this.#replica.machine.slotTable.hasImported) return false;
    const { host, appliedIndex } = this.#replica;
    const importIndex = this.#importIndex ?? appliedIndex;
    return this.#replica
      .otherMembers()
      .some((node) => (this.#completeIndexes.get(host.memberIds.getMemberId(node)) ?? 0) < importIndex);
  }

  reported(node: NodeId, completeIndex: number): void {
    this.#completeIndexes.set(this.#replica.host.memberIds.getMemberId(node), completeIndex);
  }

  note(index: number, isImport: boolean): void {
    this.#importIndex = isImport ? index : (this.#importIndex ?? index - 1);
  }

  onStateDiscarded(): void {
    this.#importIndex = undefined;
  }
}
