/**
 * Gets an elected primary past an import whose majority needs a snapshot first.
 *
 * An import turns the copy that a node shares with the source into the target's. If the group lost the entry, the node would drop that
 * copy. So the primary stops before an import until a majority has it. But a new primary usually sends its state only when it has
 * applied all that it has inherited, and would then wait forever. Each member ends that wait in one of three ways:
 *
 * - its state has an import that the primary's lacks. It has applied that, so no election can undo the primary's next one;
 * - it has no log, and *abstains* from elections until it has a state with all inherited entries. It counts for the majority;
 * - it takes an *early snapshot*, of the state before the import. It keeps what its log has of the later entries, and fetches the rest.
 *
 * Invariant: no election can undo an applied import.
 */
import type { LogCore } from '../../../protocol/log-core.js';
import { VoterSet } from '../../../protocol/raft/quorum.js';
import type { MigrationMachine, TransferMachine } from '../../../store/machine/roles.js';
import type { MemberId } from '../leadership/member-ids.js';
import type { RequesterReport } from '../transfer/snapshot-codec.js';

interface ImportingPrimary {
  readonly core: Pick<LogCore, 'status' | 'primary'>;
  readonly state: { readonly appliedIndex: number };
}

export class UnsettledImport {
  readonly #primary: ImportingPrimary;
  /** The last report of each member with data in this term. */
  readonly #reports = new Map<MemberId, RequesterReport>();
  #inheritedIndex = 0;
  /** The last import that has had to wait. */
  #heldIndex = 0;

  constructor(primary: ImportingPrimary) {
    this.#primary = primary;
  }

  get #nextIndex(): number {
    return this.#primary.state.appliedIndex + 1;
  }

  /** Whether the primary has stopped before an import. */
  get isHeld(): boolean {
    return this.#heldIndex === this.#nextIndex;
  }

  /** The log ends at `lastIndex`, with the first entry of the primary's own term. */
  beginLeading(lastIndex: number): void {
    this.#inheritedIndex = lastIndex;
    this.#heldIndex = 0;
    this.#reports.clear();
  }

  /** Records the request of a member with data. Returns whether it may get an early snapshot. */
  noteRequest(member: MemberId, report: RequesterReport | undefined): boolean {
    if (report?.term !== this.#primary.core.status().term) return false;
    this.#reports.set(member, report);
    return !report.abstains;
  }

  /** Returns whether the next entry may be applied. It is an import that has an effect, and that the core has not settled. */
  mayApply(machine: TransferMachine & MigrationMachine): boolean {
    const index = this.#nextIndex;
    const { arrivalSum } = machine.slotTable;
    const isAppliedElsewhere =
      machine.reflectedThrough(0) >= index ||
      [...this.#reports.values()].some((report) => report.arrivalSum > arrivalSum);
    const mayApply = isAppliedElsewhere || (index <= this.#inheritedIndex && this.#isInheritedSafe);
    this.#heldIndex = mayApply ? 0 : index;
    return mayApply;
  }

  /** Whether a majority votes for no member that lacks the inherited entries. */
  get #isInheritedSafe(): boolean {
    const { core } = this.#primary;
    const { configuration, matchIndexes, leader } = core.status();
    return new VoterSet(configuration.voters, configuration.outgoing).hasMajority((member) => {
      const storedIndex = member === leader ? core.primary?.storedIndex(0) : matchIndexes.get(member);
      return (storedIndex ?? 0) >= this.#inheritedIndex || this.#reports.get(member)?.abstains === true;
    });
  }
}
