/**
 * Scripted runs for planted bugs that `sim/mutations` leaves to random faults. The full tier uses these, and a campaign searches
 * instead. Bugs that share a run share its control too.
 */
import type { ClusterNode } from '../../sim/cluster-node.js';
import { NEWER_RELEASE, OLDER_RELEASE } from '../../sim/faults/updates.js';
import { IDLE } from '../../sim/mutations/focus.js';
import { CHUNKS } from '../../sim/mutations/large-strings.js';
import type { Mutation } from '../../sim/mutations/mutation.js';
import { findLeader, reach, runFor, wait } from '../../sim/mutations/scenarios.js';
import type { Scenario } from '../../sim/scenario.js';
import type { Focus } from '../../sim/swarm.js';

type ScriptedRun = Required<Pick<Mutation, 'nodes' | 'focus' | 'scenario'>> & { readonly checker?: string };

function script(nodes: number, focus: Focus, scenario: Scenario): ScriptedRun {
  return { nodes, focus: { ...IDLE, ...focus }, scenario };
}

/** A node that does not lead the key `key` is down for a while, and catches up while clients work. */
function restartFollower(downMs: number): Scenario {
  return async (cluster, until) => {
    await wait(until, 200);
    const leader = findLeader(cluster, 'key');
    const follower = cluster.nodes.find((node) => node !== leader)!;
    cluster.kill(follower, 'keep');
    await wait(until, downMs);
    cluster.start(follower);
    await reach(until, 'a follower that has caught up', () => follower.server?.status.ready() === true);
    await wait(until, 150);
  };
}

/** A node dies just before it learns of the newer level, and returns with the older release when it needs snapshots. */
const rollBackAfterUpdate: Scenario = async (cluster, until) => {
  const { nodes } = cluster;
  const hasNewerLevel = ({ server }: ClusterNode): boolean =>
    server?.status.map()?.level === NEWER_RELEASE.highestLevel;
  await reach(until, 'the newer level', () => {
    // This also undoes the random rollback that may follow a request to raise the level.
    for (const node of nodes.filter(({ release }) => release !== NEWER_RELEASE)) {
      cluster.kill(node, 'keep');
      node.release = NEWER_RELEASE;
      cluster.start(node);
    }
    return nodes.some(hasNewerLevel);
  });
  const late = nodes.find((node) => !hasNewerLevel(node))!;
  const awayMs = 2000;
  cluster.kill(late, 'keep');
  late.release = OLDER_RELEASE;
  late.awayUntilMs = cluster.nowMs + awayMs;
  await wait(until, awayMs);
  cluster.start(late);
  await reach(until, 'the rejection of the older release', () => cluster.counters.refusedOlderReleases > 0);
};

const SHORT_LOGS: Focus = {
  limits: { retainedLogEntries: 0, maxFrameBytes: 16 * 1024 },
  checkpointIntervalMs: 150,
};
const SNAPSHOT = script(
  3,
  { ...SHORT_LOGS, keysTogether: true, counterClients: 4, thinkMeanMs: 15 },
  restartFollower(500),
);
const SHARD_SNAPSHOT = script(
  2,
  {
    ...SHORT_LOGS,
    topology: 'static',
    awaitsReplica: true,
    counterClients: 6,
    thinkMeanMs: 10,
    clientTimeoutMs: 50,
  },
  restartFollower(700),
);
const MIGRATIONS = script(
  4,
  { counterClients: 6, thinkMeanMs: 30, moveSlotsEveryMs: 100, checkpointIntervalMs: 150 },
  runFor(800),
);
const BUSY_COUNTERS = script(
  3,
  {
    keysTogether: true,
    counterClients: 8,
    thinkMeanMs: 10,
    network: { ...IDLE.network, duplicateRate: 0.2 },
  },
  runFor(400),
);
const SCRIPTS: Focus = { keysTogether: true, scriptRate: 0.5, counterClients: 10, thinkMeanMs: 3 };
const WATCHED_SCRIPTS = script(3, { ...SCRIPTS, watchClients: 1 }, runFor(200));
const WITHOUT_HINTS = script(
  3,
  {
    eventualClients: 8,
    thinkMeanMs: 15,
    quorum: {
      hintedHandoff: false,
      readRepair: false,
      repairIntervalMs: 200,
      timeoutMs: 200,
      tombstoneGraceMs: 60_000,
    },
  },
  restartFollower(1000),
);

export const SCRIPTED_RUNS: Readonly<Partial<Record<string, ScriptedRun>>> = {
  'snapshot-slots-applied-twice': { ...SNAPSHOT, checker: 'exactly once' },
  'snapshot-misses-slots': script(
    3,
    { ...SHORT_LOGS, writeOnceClients: 6, thinkMeanMs: 20 },
    restartFollower(600),
  ),
  'follower-skips-entries': BUSY_COUNTERS,
  'sessions-forgotten': BUSY_COUNTERS,
  'snapshot-is-not-spooled': SNAPSHOT,
  'snapshot-overwrites-second-copy': SHARD_SNAPSHOT,
  'snapshot-lacks-reflected-entries': SHARD_SNAPSHOT,
  'moved-slots-written-by-both': MIGRATIONS,
  'moved-slots-lack-changes': MIGRATIONS,
  'source-forgets-early': script(
    4,
    { counterClients: 2, moveSlotsEveryMs: 200, checkpointIntervalMs: 150 },
    restartFollower(1500),
  ),
  'repair-ignores-tombstones': WITHOUT_HINTS,
  'reads-ask-one-replica': WITHOUT_HINTS,
  'minority-is-right': script(3, { counterClients: 2, loseSlotsEveryMs: 100 }, runFor(200)),
  'watch-resets-in-a-burst': script(
    3,
    {
      keysTogether: true,
      watchClients: 2,
      counterClients: 10,
      thinkMeanMs: 3,
      limits: { maxChangeHistoryBytes: 256 },
    },
    runFor(200),
  ),
  'lock-ignores-tokens': script(1, { keysTogether: true, lockClients: 6, thinkMeanMs: 20 }, runFor(3000)),
  'level-stays-old': script(3, { updateEveryMs: 3_600_000, oldLevel: 4, counterClients: 3 }, runFor(3000)),
  'level-entry-too-early': script(3, { updateEveryMs: 300, counterClients: 6 }, runFor(1500)),
  'level-snapshot-for-older-node': script(
    3,
    { ...SHORT_LOGS, updateEveryMs: 3_600_000, writeOnceClients: 3 },
    rollBackAfterUpdate,
  ),
  'guard-ignored': script(3, { ...SCRIPTS, replication: 'mencius' }, runFor(400)),
  'trial-skips-plain-writes': WATCHED_SCRIPTS,
  'effects-hidden-from-watchers': WATCHED_SCRIPTS,
  'pieces-of-a-key-expire': script(
    1,
    { largeStringClients: 2, thinkMeanMs: 100, limits: { ...CHUNKS.limits } },
    runFor(2000),
  ),
};
