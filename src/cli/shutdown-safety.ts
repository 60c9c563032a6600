/**
 * Decides whether a cluster can do without some of its nodes, for `quoin cluster status --without`.
 *
 * Only nodes that report ready count as remaining. With these alone, every log must keep a majority of its voters, every shard
 * must keep a primary, every bucket must stay readable and writable, and some node must serve clients.
 */
import { listBucketAvailability } from '../api/status/availability.js';
import { describeState, joinNames } from '../api/status/phrases.js';
import type { ClusterStatus, GroupSummary, LogSummary } from '../api/status/summary.js';
import { QuoinError } from '../base/errors.js';
import { FIRST_BUCKETS, STANDING_BUCKETS } from '../config/types.js';
import type { ClusterClient } from './clients/cluster-client.js';

export interface ShutdownSafety {
  readonly nodes: readonly string[];
  readonly isSafe: boolean;
  /** Why the nodes are needed. Empty when it is safe. */
  readonly reasons: readonly string[];
  readonly text: string;
}

/** The buckets that a cluster creates automatically, so that users can compare replication modes. */
const SAMPLE_BUCKETS = [...FIRST_BUCKETS, ...STANDING_BUCKETS]
  .map(({ name }) => name)
  .filter((name) => name !== 'default');

type Remaining = ReadonlySet<string>;

const listGroupLogs = (group: GroupSummary): readonly LogSummary[] => [group, ...(group.logs ?? [])];

function keepsMajority({ working, voters }: LogSummary, group: GroupSummary, remaining: Remaining): boolean {
  const lost = voters - working.filter((id) => remaining.has(id)).length;
  // While members change, the voters are those of two configurations, and each needs a majority. The smaller one decides.
  const wanted = group.members.length + (group.loggers?.length ?? 0);
  return 2 * lost < Math.min(voters, wanted);
}

/** Returns the groups whose logs must stay available. A new group has no slots yet, and a ring has no logs. */
function groupsWithLogs({ groups, ring }: ClusterStatus): readonly GroupSummary[] {
  return ring === undefined ? groups.filter(({ id, slots }) => id === 0 || slots > 0) : [];
}

function lostMajorities(status: ClusterStatus, remaining: Remaining): string[] {
  const names = groupsWithLogs(status)
    .filter(({ elects }) => elects !== false)
    .filter((group) => !listGroupLogs(group).every((log) => keepsMajority(log, group, remaining)))
    .map(({ id, name }) => name ?? `group ${id}`);
  return names.length === 0 ? [] : [`${joinNames(names)} would have no majority`];
}

function lostPrimaries(status: ClusterStatus, remaining: Remaining): string[] {
  return groupsWithLogs(status).flatMap(({ id, name = id, elects, leader, working }) => {
    if (elects !== false || remaining.has(leader ?? '')) return [];
    const successor = working.find((node) => remaining.has(node));
    const remedy =
      successor === undefined ? '' : ` (first run \`quoin cluster failover ${name} --to ${successor}\`)`;
    return [`${name} would have no primary${remedy}`];
  });
}

/** Returns the log as it would be after the other nodes have stopped and a remaining one has taken over. */
function restrictLogToNodes<Log extends LogSummary>(log: Log, remaining: Remaining): Log {
  const working = log.working.filter((id) => remaining.has(id));
  return { ...log, working, leader: working[0] ?? null };
}

function lostBuckets(status: ClusterStatus, remaining: Remaining): string[] {
  const nodes = status.nodes.filter(({ id }) => remaining.has(id));
  const groups = status.groups.map((group) => ({
    ...restrictLogToNodes(group, remaining),
    logs: (group.logs ?? []).map((log) => restrictLogToNodes(log, remaining)),
  }));
  return listBucketAvailability({ ...status, nodes, groups }).flatMap(({ name, ability }) =>
    ability === 'available' ? [] : [`bucket ${name} would be ${ability}`],
  );
}

function listBlockers(status: ClusterStatus, absent: readonly string[]): string[] {
  if (status.epoch === null) return ['the cluster has not formed yet'];
  const others = status.nodes.filter(({ id }) => !absent.includes(id));
  const ready = others.filter((node) => node.ready);
  const remaining = new Set(ready.map(({ id }) => id));
  const logLosses = [...lostMajorities(status, remaining), ...lostPrimaries(status, remaining)];
  // If a log would stop, its buckets are not listed as further reasons.
  const losses = logLosses.length > 0 ? logLosses : lostBuckets(status, remaining);
  if (!ready.some(({ roles }) => roles.includes('coordinator'))) losses.push('no node would answer clients');
  if (losses.length === 0) return [];
  const down = others.filter(({ up }) => !up).map(({ id }) => id);
  const waiting = others.filter(({ id, up }) => up && !remaining.has(id)).map(({ id }) => id);
  return [...describeState(down, 'down'), ...describeState(waiting, 'not ready'), ...losses];
}

/** Throws NOT_FOUND for an id that the cluster does not have. */
export function assessShutdown(status: ClusterStatus, nodes: readonly string[]): ShutdownSafety {
  const known = status.nodes.map(({ id }) => id);
  const unknown = nodes.find((id) => !known.includes(id));
  if (unknown !== undefined && status.epoch !== null)
    throw new QuoinError('NOT_FOUND', `there is no node '${unknown}'; the cluster has ${known.join(', ')}`, {
      remedy: 'Name nodes by their ids.',
    });
  const reasons = listBlockers(status, nodes);
  const isSafe = reasons.length === 0;
  const verdict = isSafe ? 'may be taken down' : `must not be taken down: ${reasons.join('; ')}`;
  return { nodes, isSafe, reasons, text: `${joinNames(nodes)} ${verdict}` };
}

/** Returns false for a bucket that cannot be read, because it may have keys. */
async function isEmpty(client: ClusterClient, bucket: string): Promise<boolean> {
  const first = client.bucket(bucket).scanBytes()[Symbol.asyncIterator]().next();
  return await first.then(
    ({ done }) => done === true,
    () => false,
  );
}

/** Like `assessShutdown`, but ignores empty sample buckets. With two replicas some of them need both, so no node could ever be stopped. */
export async function checkShutdownSafety(
  client: ClusterClient,
  status: ClusterStatus,
  nodes: readonly string[],
): Promise<ShutdownSafety> {
  const strict = assessShutdown(status, nodes);
  if (strict.isSafe || !status.nodes.every(({ id, ready }) => ready || nodes.includes(id))) return strict;
  const areUnused = await Promise.all(
    status.buckets.map(
      async ({ name }) => SAMPLE_BUCKETS.includes(String(name)) && (await isEmpty(client, String(name))),
    ),
  );
  return assessShutdown(
    { ...status, buckets: status.buckets.filter((_, index) => !areUnused[index]) },
    nodes,
  );
}
