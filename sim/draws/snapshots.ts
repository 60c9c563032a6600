/**
 * The runs of `--snapshots`: small clusters with few clients, whose slots migrate all the time. Logs retain nothing, so a member
 * that was away needs a snapshot.
 */
import { SeededRandom } from '../env/random.js';
import { IDLE } from '../mutations/focus.js';
import type { RunOptions } from '../run.js';
import type { Focus } from '../swarm.js';

export const SNAPSHOT_STEPS = 6000;
/** A fault with this interval strikes during transfers, and seldom otherwise. */
const SELDOM_MS = 20_000;

export const WITH_SNAPSHOTS: Focus = {
  ...IDLE,
  limits: { retainedLogEntries: 0 },
  checkpointIntervalMs: 300,
  registerClients: 1,
  counterClients: 2,
  writeOnceClients: 1,
  crashEveryMs: 1500,
  downMeanMs: 600,
  massCrashRate: 0,
  powerLossRate: 0.5,
  moveSlotsEveryMs: 300,
  transferFaultRate: 0.3,
};

const WITH_PRIMARIES: Focus = { replication: 'primary', failoverEveryMs: SELDOM_MS };
/** Such a group keeps its log for an absent member, so it takes a lost disk to need a snapshot. */
const WITH_LOG_REPLICA: Focus = {
  logNodes: 1,
  wipeWithinMs: 2000,
  wipeAgainMeanMs: 0,
  losesDiskInTransfer: false,
};

/** With two nodes, this is a shard whose primary an operator appoints. Its slots do not migrate. */
export const SHARD_WITH_SNAPSHOTS: Focus = {
  ...WITH_SNAPSHOTS,
  ...WITH_PRIMARIES,
  topology: 'static',
  awaitsReplica: true,
  hasManualFailover: true,
  // A read may return a write that a failover then discards.
  registerClients: 0,
};

const CLUSTERS: readonly (readonly [nodes: number, focus: Focus])[] = [
  [2, SHARD_WITH_SNAPSHOTS],
  [3, WITH_LOG_REPLICA],
  [3, { ...WITH_LOG_REPLICA, ...WITH_PRIMARIES }],
  [3, WITH_PRIMARIES],
  [4, {}],
  [4, { exchangeEveryMs: 1500 }],
  [4, WITH_PRIMARIES],
  [4, { replication: 'mencius' }],
  [5, {}],
];

export function drawSnapshotRun(seed: string): Pick<RunOptions, 'nodes' | 'focus' | 'awaitsTransfers'> {
  const random = new SeededRandom(`snapshots/${seed}`);
  const [nodes, cluster] = random.pick(CLUSTERS);
  const drawn: Focus = {
    keysTogether: random.chance(0.5),
    partitionEveryMs: random.pick([0, 2000]),
    partitionMeanMs: 800,
    fullDiskEveryMs: random.pick([0, 0, SELDOM_MS]),
    losesDiskInTransfer: random.chance(0.3),
    slowTransferRate: random.pick([0, 0.1, 1]),
  };
  return { nodes, focus: { ...WITH_SNAPSHOTS, ...drawn, ...cluster }, awaitsTransfers: true };
}
