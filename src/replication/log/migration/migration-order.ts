/**
 * Determines the order in which the logs of a group migrate slots. A slot moves in one log after the other: first in the Raft
 * log, then in the logs of the other replication kinds, in the order of the map. So the same few slots are moving in all logs,
 * and when the last log has imported a slot, the slot has arrived.
 *
 * Invariants:
 * - once one log has handed a slot over, all later logs do so unconditionally, because requests for the slot wait until the last
 *   log has it;
 * - a slot has arrived only when no log can lose its import, because the source may delete its copy then.
 */
import { loggedReplications } from '../../../cluster/logs.js';
import type { ClusterMap } from '../../../cluster/map.js';
import type { ReplicationName } from '../../../keyspace/replication-kinds/index.js';
import { primary } from '../../../keyspace/replication-kinds/primary.js';
import type { MigrationMachine } from '../../../store/machine/roles.js';
import type { MigratingSlot } from '../../../store/slots/slot-table.js';

/** A replica of another log of the group. */
interface SiblingReplica {
  readonly machine: MigrationMachine;
  readonly areMigrationsCommitted: boolean;
}

/** Returns this node's replica of a group for a replication kind, if that replica has a state. */
export type FindReplica = (replication: string, group: number) => SiblingReplica | undefined;

export class MigrationOrder {
  readonly #replication: ReplicationName;
  readonly #findReplica: FindReplica;

  constructor(replication: ReplicationName, findReplica: FindReplica) {
    this.#replication = replication;
    this.#findReplica = findReplica;
  }

  isFirst(map: ClusterMap): boolean {
    return loggedReplications(map)[0] === this.#replication;
  }

  isLast(map: ClusterMap): boolean {
    return loggedReplications(map).at(-1) === this.#replication;
  }

  /** Selects the migrating slots that the previous log has already imported, as far as this node knows. */
  selectEligible<Slot extends MigratingSlot>(
    map: ClusterMap,
    group: number,
    incoming: readonly Slot[],
  ): readonly Slot[] {
    const replications = loggedReplications(map);
    const before = replications[replications.indexOf(this.#replication) - 1];
    if (before === undefined) return incoming;
    const table = this.#findReplica(before, group)?.machine.slotTable;
    return table === undefined
      ? []
      : incoming.filter(({ slot, move }) => table.getLatestMigration(slot) >= move);
  }

  /** Selects the slots whose import all earlier logs are certain to keep. A primary applies entries that its group can still lose. */
  committedEarlier(
    map: ClusterMap,
    group: number,
    slots: readonly MigratingSlot[],
  ): readonly MigratingSlot[] {
    const replications = loggedReplications(map);
    if (!replications.slice(0, replications.indexOf(this.#replication)).includes(primary.name)) return slots;
    const replica = this.#findReplica(primary.name, group);
    if (replica?.areMigrationsCommitted !== true) return [];
    return slots.filter(({ slot, move }) => replica.machine.slotTable.getLatestMigration(slot) >= move);
  }
}
