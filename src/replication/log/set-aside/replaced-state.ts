/** Gives `LastCopy` access to the state of a replica with data. */
import { LIMITS } from '../../../base/limits.js';
import { isConfigurationPayload } from '../../../protocol/configuration-codec.js';
import type { LogCore, LogEntry } from '../../../protocol/log-core.js';
import { stripPlaceholder } from '../../../protocol/unconfirmed-entry.js';
import { type ForkedState, forkState } from '../../../store/machine/forked-state.js';
import type { GroupStateMachine } from '../../../store/machine/group-state-machine.js';
import { isSlotEntry, readSlotImport } from '../../../store/slots/slot-entries.js';
import type { GroupLog } from '../../../wal/types.js';
import type { DataReplicaHost } from '../data-replica-host.js';
import type { ReplicaPolicy } from '../policy/replica-policy.js';
import type { ReplicaState } from '../replica/state/replica-state.js';
import type { LogTime } from '../replica/time/log-time.js';
import type { ReplacedState } from './last-copy.js';

interface ReplacedReplica {
  readonly group: number;
  readonly logNumber: number;
  readonly host: Pick<DataReplicaHost, 'env' | 'protocol' | 'setAside' | 'level' | 'skippedCommands'>;
  readonly machine: GroupStateMachine;
  readonly core: Pick<LogCore, 'hasEffects'>;
  readonly policy: Pick<ReplicaPolicy, 'revocable'>;
  readonly state: Pick<ReplicaState, 'appliedIndex' | 'committed' | 'rules'>;
  readonly groupLog: Pick<GroupLog, 'lastIndex' | 'entries'>;
  readonly hasLastWrites: boolean;
  markDirty(): void;
}

function* readUnapplied({ state, groupLog }: ReplacedReplica): Generator<LogEntry> {
  const end = groupLog.lastIndex() + 1;
  for (let next = state.appliedIndex + 1; next < end;)
    for (const entry of groupLog.entries(next, end, LIMITS.maxCommittedBytesPerIteration)) {
      const payload = stripPlaceholder(entry.payload);
      if (!isConfigurationPayload(payload)) yield { ...entry, payload };
      next++;
    }
}

/** Returns the state as of the end of the log. After a crash, any entry since the checkpoint may have been acknowledged. */
export function readStateAtLogEnd(replica: ReplacedReplica): ForkedState {
  const { logNumber, host, machine, state, groupLog } = replica;
  if (state.rules.checkpoint !== 'whole' || state.appliedIndex >= groupLog.lastIndex())
    return { machine, lacksEntries: false };
  const { level: nodeLevel, skippedCommands } = host;
  return forkState(machine, readUnapplied(replica), { logNumber, nodeLevel, skippedCommands });
}

export function describeReplacedState(
  replica: ReplacedReplica,
  time: Pick<LogTime, 'aheadOfClusterMs'>,
  readState: (replica: ReplacedReplica) => ForkedState = readStateAtLogEnd,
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
      const { machine: latest, lacksEntries } = readState(replica);
      const { logTimeMs, buckets, lastChange, transfers } = latest;
      const aheadMs = Math.round(time.aheadOfClusterMs(host.env.clock.monotonicMs()));
      const copy = transfers.copyReadable(slots, { logTimeMs, aheadMs });
      if (copy === undefined) return undefined;
      return host.setAside.create({
        ...request,
        group,
        logNumber: replica.logNumber,
        copy,
        lacksEntries,
        buckets: [...buckets.values()],
        atMs: logTimeMs - aheadMs,
        versions: { [host.protocol.replication]: lastChange.version },
      });
    },
  };
}
