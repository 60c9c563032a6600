/** Tells the components that fetch, send, migrate and repair slots about their replica's log and members (`SlotReplica`). */

import { QuoinError } from '../../../base/errors.js';
import type { Configuration, NodeId } from '../../../protocol/log-core.js';
import { stripPlaceholder } from '../../../protocol/unconfirmed-entry.js';
import type { MigrationMachine, TransferMachine } from '../../../store/machine/roles.js';
import type { DataReplicaHost } from '../data-replica-host.js';
import type { SlotWitnesses } from '../migration/slot-witnesses.js';
import { OlderCopies } from '../set-aside/older-copies.js';
import type { SlotReplica } from '../transfer/slot-replica.js';
import type { ReplicaView } from './replica-view.js';
import type { ControlEntries } from './writes/control-entries.js';

export class SlotView implements SlotReplica<TransferMachine & MigrationMachine> {
  readonly group: number;
  readonly logNumber: number;
  readonly host: DataReplicaHost;
  readonly machine: TransferMachine & MigrationMachine;
  readonly mayDiverge: boolean;
  readonly hasUniqueEntries: boolean;
  readonly olderCopies: OlderCopies = new OlderCopies(this, () => this.#replica.groupLog.firstIndex() - 1);
  readonly #replica: ReplicaView<TransferMachine & MigrationMachine>;
  readonly #witnesses: SlotWitnesses;
  readonly #entries: Pick<ControlEntries, 'propose'>;

  constructor(
    replica: ReplicaView<TransferMachine & MigrationMachine>,
    witnesses: SlotWitnesses,
    entries: Pick<ControlEntries, 'propose'>,
  ) {
    this.group = replica.group;
    this.logNumber = replica.logNumber;
    this.host = replica.host;
    this.machine = replica.machine;
    this.mayDiverge = replica.policy.mayDiverge;
    this.hasUniqueEntries = replica.policy.hasUniqueEntries;
    this.#replica = replica;
    this.#witnesses = witnesses;
    this.#entries = entries;
  }

  get appliedIndex(): number {
    return this.#replica.appliedIndex;
  }

  get isReady(): boolean {
    return this.#replica.isReady;
  }

  get hasOldState(): boolean {
    return this.#replica.hasOldState;
  }

  get hasFormerRecords(): boolean {
    return this.#replica.hasFormerRecords;
  }

  get hasNoRecords(): boolean {
    return this.#replica.hasNoRecords;
  }

  get keepsLastCopy(): boolean {
    return this.#replica.keepsLastCopy;
  }

  get leader(): NodeId | undefined {
    return this.#replica.leader;
  }

  get leadsSlots(): boolean {
    return this.#replica.leading && this.#witnesses.isApplied(this.appliedIndex);
  }

  getTerm(index: number): number {
    return this.#replica.getTerm(index);
  }

  otherMembers(configuration?: Configuration): readonly NodeId[] {
    return this.#replica.otherMembers(configuration);
  }

  proposeSlots(payload: Buffer): boolean {
    return this.#entries.propose(payload);
  }

  readPayload(index: number): Buffer | undefined {
    const { groupLog } = this.#replica;
    if (index < groupLog.firstIndex() || index > groupLog.lastIndex()) return undefined;
    try {
      const [entry] = groupLog.entries(index, index + 1, Number.MAX_SAFE_INTEGER);
      return entry && stripPlaceholder(entry.payload);
    } catch (error) {
      if (error instanceof QuoinError && error.code === 'LOG_DAMAGED') return undefined;
      throw error;
    }
  }

  hasApplied(index: number, term: number): boolean {
    if (!this.isReady || this.appliedIndex < index) return false;
    if (!this.mayDiverge) return true;
    // A deposed primary may have compacted entries that its group has lost. Their term is lower than that of their replacements.
    const baseIndex = this.#replica.groupLog.firstIndex() - 1;
    return index < baseIndex ? this.getTerm(baseIndex) >= term : this.getTerm(index) === term;
  }

  get areMigrationsCommitted(): boolean {
    return this.isReady && this.#witnesses.isCommitted(this.appliedIndex);
  }

  get votersWithData(): (NodeId | undefined)[] {
    const { memberIds } = this.host;
    return this.#replica.core
      .status()
      .configuration.voters.filter((member) => !memberIds.isLogMember(member))
      .map((member) => memberIds.getNodeId(member));
  }

  keepsSafe(holders: ReadonlySet<NodeId>, { ignoresOthers = false } = {}): boolean {
    const { peers, self } = this.host;
    const voterCount = this.#replica.core.status().configuration.voters.length;
    const nodes = this.votersWithData;
    const connected = nodes.filter((node) => node !== undefined && (node === self || peers.connected(node)));
    const held = nodes.filter((node) => node !== undefined && holders.has(node)).length;
    const voters = {
      all: voterCount,
      withData: nodes.length,
      connected: ignoresOthers ? held : connected.length,
    };
    return holders.has(self) && held >= this.#replica.policy.slotRules.countNeededHolders(voters);
  }

  hasLogUpTo(node: NodeId, index: number): boolean {
    const { self, memberIds } = this.host;
    return (
      node === self ||
      (this.#replica.core.status().matchIndexes.get(memberIds.getMemberId(node)) ?? 0) >= index
    );
  }
}
