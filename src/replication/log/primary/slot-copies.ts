/**
 * Tracks whether all members of a group with an elected primary have the slots that the group has imported.
 *
 * A primary commits entries before a majority has them. If it is deposed, it replaces its state with that of the next primary.
 * When that one lacks imported slots, the group loses a copy of them, and with two such failovers it would lose the last.
 *
 * Invariant: until every member has reported the imported slots, the primary commits only what a majority has.
 */
import type { NodeId } from '../../../protocol/log-core.js';
import type { MigrationMachine } from '../../../store/machine/roles.js';
import type { MemberId } from '../leadership/member-ids.js';
import type { SlotReplica } from '../transfer/slot-replica.js';

/** Below this level members do not report their slots. */
const REPORTS_LEVEL = 2;

type ReportingReplica = Pick<
  SlotReplica<MigrationMachine>,
  'host' | 'machine' | 'appliedIndex' | 'isReady' | 'otherMembers'
>;

export class SlotCopies {
  readonly #replica: ReportingReplica;
  /** The log of the group. Undefined unless its members elect a primary. */
  readonly #primary: { readonly settledIndex: number } | undefined;
  readonly #completeIndexes = new Map<MemberId, number>();
  /** The state reflects no import after this index. Undefined until an entry follows a checkpoint or a snapshot. */
  #importIndex: number | undefined;

  constructor(replica: ReportingReplica, primary: { readonly settledIndex: number } | undefined) {
    this.#replica = replica;
    this.#primary = primary;
  }

  get needsReports(): boolean {
    const { host, machine } = this.#replica;
    return this.#primary !== undefined && machine.slotTable.hasImported && host.level.inUse >= REPORTS_LEVEL;
  }

  /** This replica has all slots that the group has imported up to this index. */
  get completeIndex(): number {
    const { isReady, machine, appliedIndex } = this.#replica;
    if (!isReady || machine.missingSlots.size > 0) return 0;
    // An entry that is not settled may be replaced by an import.
    return Math.min(appliedIndex, this.#primary?.settledIndex ?? appliedIndex);
  }

  /** Whether a member may lack imported slots. */
  get areIncomplete(): boolean {
    if (!this.needsReports) return false;
    const { host, appliedIndex } = this.#replica;
    const importIndex = this.#importIndex ?? appliedIndex;
    return this.#replica
      .otherMembers()
      .some((node) => (this.#completeIndexes.get(host.memberIds.getMemberId(node)) ?? 0) < importIndex);
  }

  reported(node: NodeId, completeIndex: number): void {
    this.#completeIndexes.set(this.#replica.host.memberIds.getMemberId(node), completeIndex);
  }

  /** Called before an entry is applied. */
  note(index: number, isImport: boolean): void {
    this.#importIndex = isImport ? index : (this.#importIndex ?? index - 1);
  }

  onStateDiscarded(): void {
    this.#importIndex = undefined;
  }
}
