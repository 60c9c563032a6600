/** Gives `LastCopy` access to the state of a replica with data. */
import type { LogCore } from '../../../protocol/log-core.js';
import type { ReadMachine, TransferMachine } from '../../../store/machine/roles.js';
import { isSlotEntry, readSlotImport } from '../../../store/slots/slot-entries.js';
import type { GroupLog } from '../../../wal/types.js';
import type { DataReplicaHost } from '../data-replica-host.js';
import type { ReplicaPolicy } from '../policy/replica-policy.js';
import type { ReplicaState } from '../replica/state/replica-state.js';
import type { LogTime } from '../replica/time/log-time.js';
import type { ReplacedState } from './last-copy.js';

interface ReplacedReplica {
  readonly group: number;
  readonly host: Pick<DataReplicaHost, 'env' | 'protocol' | 'setAside'>;
  readonly machine: TransferMachine & Pick<ReadMachine, 'logTimeMs'>;
  readonly core: Pick<LogCore, 'hasEffects'>;
  readonly policy: Pick<ReplicaPolicy, 'revocable'>;
  readonly state: Pick<ReplicaState, 'appliedIndex' | 'committed'>;
  readonly groupLog: Pick<GroupLog, 'lastIndex'>;
  readonly hasLastWrites: boolean;
  markDirty(): void;
}

export function describeReplacedState(
  replica: ReplacedReplica,
  time: Pick<LogTime, 'aheadOfClusterMs'>,
): ReplacedState {
  const { group, host, machine, policy, state, groupLog } = replica;
  return {
    getAppliedIndex: () => state.appliedIndex,
    hasLastWrites: () => replica.hasLastWrites,
    listHeldSlots: () => machine.slotTable.heldSlots(),
    commitLog() {
      if (policy.revocable === undefined || state.appliedIndex >= groupLog.lastIndex()) return false;
      const { next } = state.committed;
      // An import needs the records of another group, which a suspended state does not fetch.
      const isImport =
        next !== undefined && isSlotEntry(next.payload) && readSlotImport(next.payload) !== undefined;
      if (isImport && next.index > state.appliedIndex) return false;
      policy.revocable.setReflectedIndex(groupLog.lastIndex());
      if (replica.core.hasEffects()) replica.markDirty();
      return true;
    },
    setAside(slots, request) {
      const { logTimeMs, buckets, lastChange, transfers } = machine;
      const aheadMs = Math.round(time.aheadOfClusterMs(host.env.clock.monotonicMs()));
      const copy = transfers.copyReadable(slots, { logTimeMs, aheadMs });
      if (copy === undefined) return undefined;
      return host.setAside.create({
        ...request,
        group,
        copy,
        buckets: [...buckets.values()],
        atMs: logTimeMs - aheadMs,
        versions: { [host.protocol.replication]: lastChange.version },
      });
    },
  };
}
