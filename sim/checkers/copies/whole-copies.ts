/**
 * Checks the rules by which a node gives up a copy:
 *
 * - a whole state ends only by the decision for a spool, or when its node leaves the group;
 * - a state that could become a primary's has all entries that it reflects in its log;
 * - no member applies an import without the slot;
 * - a source forgets a slot only when every member of the target has imported it.
 */
import { DataReplica } from '../../../src/replication/log/replica/data-replica.js';
import type { MigratingSlot } from '../../../src/store/slots/slot-table.js';
import type { CopyChange, ReplicaMonitor } from '../../replica-monitor.js';
import { SimulationViolation } from '../violation.js';
import type { DiskLosses } from './disk-losses.js';

function fail({ host, logNumber }: DataReplica, what: string): never {
  throw new SimulationViolation('whole copies', `${host.self} ${what} (log ${logNumber})`);
}

function toMigrationName({ host }: DataReplica, { slot, move }: MigratingSlot): string {
  return `${host.protocol.replication} ${slot} ${move}`;
}

export class WholeCopies {
  readonly #monitor: ReplicaMonitor;
  readonly #losses: DiskLosses;
  /** The log that has imported each migration. */
  readonly #targets = new Map<string, number>();

  constructor(monitor: ReplicaMonitor, losses: DiskLosses) {
    this.#monitor = monitor;
    this.#losses = losses;
  }

  changed({ node, replica, before, summary: { stage } }: CopyChange): void {
    if (!(replica instanceof DataReplica) || this.#losses.isDamaged(node.id)) return;
    if (stage === 'missing' && ['whole', 'suspended', 'replaying'].includes(before.stage))
      fail(replica, `has given up its ${before.stage} state before it had another one`);
    if (stage !== 'whole' || before.stage === 'whole' || !replica.policy.mayDiverge) return;
    const reflectedIndex = replica.machine.reflectedThrough(0);
    const lastIndex = replica.groupLog.lastIndex();
    if (reflectedIndex > lastIndex)
      fail(
        replica,
        `would drop writes as a primary: its slots reflect entry ${reflectedIndex}, and its log ends at ${lastIndex}`,
      );
  }

  imported(replica: DataReplica, moved: MigratingSlot): void {
    this.#targets.set(toMigrationName(replica, moved), replica.logNumber);
    if (!replica.machine.missingSlots.has(moved.slot)) return;
    if (!replica.members.some((member) => this.#losses.isDamaged(member)))
      fail(replica, `has imported slot ${moved.slot} without its records`);
  }

  forgot(source: DataReplica, moved: MigratingSlot): void {
    const target = this.#targets.get(toMigrationName(source, moved));
    const replicas = this.#monitor.replicas.filter(({ replica }) => replica.logNumber === target);
    for (const [node, replica] of new Map(replicas.map(({ node, replica }) => [node.id, replica]))) {
      if (!(replica instanceof DataReplica) || this.#losses.mayHaveLost(node, 0)) continue;
      if (replica.machine.slotTable.getLatestMigration(moved.slot) < moved.move)
        fail(source, `has forgotten slot ${moved.slot} before ${node} had it`);
    }
  }
}
