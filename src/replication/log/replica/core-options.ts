/** Builds the options for the core of a replica from the node's settings, the log and the members of the group. */
import { LIMITS } from '../../../base/limits.js';
import type { Configuration } from '../../../protocol/log-core.js';
import type { LogCoreOptions } from '../../../protocol/log-core-options.js';
import type { GroupLog } from '../../../wal/types.js';
import type { MemberId } from '../leadership/member-ids.js';
import type { ReplicaHost, ReplicaStart } from './replica-host.js';

/** Largest ratio by which one clock may run faster than another. Leases are shortened by it. */
const MAX_CLOCK_DRIFT = 0.1;
/** Group 0 decides the cluster map. Nodes store the map and act on it, so none of its entries may be lost. */
const MAP_GROUP = 0;

function foundingConfiguration(founders: readonly MemberId[]): Configuration {
  return { voters: founders, outgoing: [], learners: [] };
}

type CoreOptions = LogCoreOptions & Required<Pick<LogCoreOptions, 'isReserve' | 'mayForget'>>;

export function buildCoreOptions(host: ReplicaHost, start: ReplicaStart, groupLog: GroupLog): CoreOptions {
  const { env, log, memberIds, timing, mayLackWrites } = host;
  const { group, appliedIndex, snapshotIndex = 0, founders, isNewcomer, hasManualFailover = false } = start;
  const member = memberIds.getMemberId(host.self);
  const isReserve = (candidate: MemberId): boolean => group !== MAP_GROUP && memberIds.isLogMember(candidate);
  const mayForget = (log.syncsLater || mayLackWrites) && group !== MAP_GROUP;
  return {
    id: member,
    configuration: start.configuration ?? {
      index: appliedIndex,
      configuration: foundingConfiguration(founders),
    },
    log: groupLog,
    hardState: groupLog.recovered.hardState,
    appliedIndex,
    snapshotIndex,
    electionTimeoutMs: timing.electionTimeoutMs,
    ...(isReserve(member) ? {} : { firstElectionWaitMs: firstElectionWaitMs(host, start) }),
    isReserve,
    isSilenceExcused: (candidate, awaited, heardAtMs) => {
      const node = memberIds.getNodeId(candidate);
      if (node === undefined || (awaited === 'response' && !host.peers.connected(node))) return false;
      const nowMs = env.clock.monotonicMs();
      const sinceMs =
        awaited === 'heartbeat'
          ? host.busy.getHeartbeatsExcusedSinceMs(node, nowMs)
          : host.busy.getResponsesExcusedSinceMs(node, nowMs);
      return sinceMs - heardAtMs < timing.electionTimeoutMs;
    },
    silentMs: (candidate) => {
      const node = memberIds.getNodeId(candidate);
      return node === undefined ? Number.POSITIVE_INFINITY : host.peers.undeliveredMs(node);
    },
    leaderSilenceMs: timing.leaderSilenceMs,
    heartbeatIntervalMs: timing.heartbeatIntervalMs,
    schedule: host.heartbeats,
    leaseReads: timing.leaseReads,
    wallMs: () => env.clock.wallMs(),
    maxClockDrift: MAX_CLOCK_DRIFT,
    maxAppendBytes: timing.maxAppendBytes,
    maxInflightAppends: timing.maxInflightAppends,
    maxInflightAppendBytes: timing.maxInflightAppendBytes,
    maxUncommittedBytes: timing.maxUncommittedBytes,
    mayForget,
    hasManualFailover,
    awaitsReplicas: start.awaitsReplicas ?? false,
    findLatestEpoch: () => host.epochs && (host.epochs.find(group)?.epoch ?? 0),
    recoveryTimeoutMs: mayForget && mayLackWrites && !isNewcomer ? LIMITS.powerLossTimeoutMs : undefined,
    random: () => env.random.float(),
    nowMs: env.clock.monotonicMs(),
  };
}

/**
 * A new cluster has no leader whose silence could be measured. Its members therefore wait only for a heartbeat or two, in the
 * order of preference, instead of a full election time-out.
 */
function firstElectionWaitMs({ self, timing, env }: ReplicaHost, { members }: ReplicaStart): number {
  const { heartbeatIntervalMs, electionTimeoutMs } = timing;
  const rank = Math.max(0, members.indexOf(self));
  return Math.min(heartbeatIntervalMs * (1 + 2 * rank + env.random.float()), electionTimeoutMs);
}
