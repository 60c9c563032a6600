/** Summarizes the cluster's status in one line: healthy, or what is down or not ready, and which buckets still work. */
import { formatUnfinishedRestore } from '../../base/restore-mark.js';
import { type BucketAvailability, describeAvailability, listBucketAvailability } from './availability.js';
import { describeState, joinNames } from './phrases.js';
import { listPendingChanges } from './progress.js';
import { type ClusterStatus, isActive, type NodeStatus } from './summary.js';

export interface Trouble {
  readonly text: string;
  /** What the operator can do. Absent if `text` already says so, or no action is needed. */
  readonly advice?: string;
}

export interface Verdict {
  readonly healthy: boolean;
  readonly text: string;
  /** The individual problems. */
  readonly troubles: readonly Trouble[];
  /** What is in progress: nodes that join or leave, and slots that move. */
  readonly changes: readonly string[];
  /** What each bucket can do at present. */
  readonly buckets: readonly BucketAvailability[];
}

const withAdvice = (texts: readonly string[], advice: string): Trouble[] =>
  texts.map((text) => ({ text, advice }));
const withoutAdvice = (texts: readonly string[]): Trouble[] => texts.map((text) => ({ text }));

const START_AGAIN =
  'Start a node again when it is down. If its machine is gone for good, let a spare take its place (`quoin cluster replace`), or let the others take over what it held (`quoin cluster remove`).';
const FREE_DISK_SPACE = 'Free some space on its disk. The node then continues by itself.';
const NEEDS_MAJORITY = 'A group elects a leader when most of its nodes are up and reach each other.';
const CHECK_LOG = 'It may be busy, or cannot be reached. Its log says more.';

/** Every replica counts the same records, so the numbers are listed and not added up. */
function describeLostRecords(nodes: readonly NodeStatus[]): string[] {
  const counts = nodes.flatMap(({ id, lostRecords = 0 }) =>
    lostRecords > 0 ? [`${lostRecords} on ${id}`] : [],
  );
  if (counts.length === 0) return [];
  return [
    `records are damaged on every replica, and reads of them fail: ${joinNames(counts)} (their logs name the keys)`,
  ];
}

/** Names the unreachable nodes that may be the only ones with some keys, and what the user can do. */
function describeAwaitedNodes(nodes: readonly NodeStatus[]): string[] {
  const awaited = [...new Set(nodes.flatMap(({ waitsFor = [] }) => waitsFor))].sort();
  if (awaited.length === 0) return [];
  const [them, command] = awaited.length === 1 ? ['it', awaited[0]] : ['them', 'ID'];
  return [
    `some keys can be copied to further nodes only from ${joinNames(awaited)}: start ${them} again, or give ${them} up (\`quoin cluster remove ${command}\`)`,
  ];
}

/**
 * Returns the trouble of each bucket into which a restore has not finished. A running restore looks like an interrupted one. A node
 * that has the mark of such a restore warns of it, and names the remedies that its release has.
 */
function findUnfinishedRestores({ nodes, buckets }: ClusterStatus): ReadonlyMap<string, Trouble> {
  const warnings = nodes.flatMap((node) => node.warnings ?? []);
  const troubles = new Map<string, Trouble>();
  for (const name of buckets.map((bucket) => String(bucket.name))) {
    const start = formatUnfinishedRestore(name);
    const remedy = warnings.find((warning) => warning.startsWith(start))?.slice(start.length);
    if (remedy === undefined) continue;
    const advice = `Wait for it if it still runs${remedy.replace(/'(quoin [^']+)'|(--\w+)/g, '`$1$2`')}.`;
    troubles.set(name, { text: `the restore into ${name} has not finished`, advice });
  }
  return troubles;
}

export function computeVerdict(status: ClusterStatus): Verdict {
  const { nodes, groups } = status;
  const selectIds = (chosen: (node: NodeStatus) => boolean): string[] =>
    nodes.filter(chosen).map(({ id }) => id);
  const working = nodes.filter(({ phase }) => isActive(phase));
  // A new group has no slots yet, and so needs no leader.
  const needed = groups.filter(({ id, slots }) => id === 0 || slots > 0);
  const leads = (leader: string | null): boolean => working.some(({ id }) => id === leader);
  const leaderless = needed.filter(({ leader }) => !leads(leader));
  const replications = new Set(needed.flatMap(({ logs = [] }) => logs.map(({ replication }) => replication)));
  const leaderlessLogs = [...replications].flatMap((replication) => {
    const count = needed.filter(({ logs = [] }) =>
      logs.some((log) => log.replication === replication && !leads(log.leader)),
    ).length;
    return count === 0
      ? []
      : [
          `${count} of ${needed.length} groups ${count === 1 ? 'has' : 'have'} no leader for ${replication} buckets`,
        ];
  });
  const restores = findUnfinishedRestores(status);
  const troubles: readonly Trouble[] = [
    ...nodes.flatMap(({ id, waitReason }) =>
      waitReason === undefined
        ? []
        : [
            {
              text: `${id} waits with an empty data directory, which the others cannot refill`,
              advice: waitReason,
            },
          ],
    ),
    ...withAdvice(
      describeState(
        selectIds(({ up }) => !up),
        'down',
      ),
      START_AGAIN,
    ),
    ...withAdvice(
      describeState(
        selectIds(({ phase }) => phase === 'silent'),
        'up, but did not answer in time',
      ),
      CHECK_LOG,
    ),
    ...withoutAdvice(
      describeState(
        selectIds(({ up, phase, waitReason }) => up && !isActive(phase) && waitReason === undefined),
        'not serving',
      ),
    ),
    ...withAdvice(
      selectIds(({ disk }) => disk === 'full').map((id) => `the disk of ${id} is full`),
      FREE_DISK_SPACE,
    ),
    ...withoutAdvice(
      selectIds(({ returning }) => returning).map(
        (id) =>
          `${id} has lost its state and serves eventual buckets only until groups have taken it in again`,
      ),
    ),
    ...withoutAdvice(
      describeState(
        selectIds(
          ({ returning, obstacles: readinessReasons }) =>
            !returning && readinessReasons.some(({ isLeaderless }) => isLeaderless !== true),
        ),
        'not ready: the next node must not be stopped yet',
      ),
    ),
    ...withoutAdvice(
      // A failover would give up the writes in the directory that a waiting member may get back.
      leaderless.flatMap(({ name, members }) =>
        name === undefined ||
        nodes.some(({ id, waitReason }) => waitReason !== undefined && members.includes(id))
          ? []
          : [`${name} has no primary (\`quoin cluster failover ${name}\` gives the place to a replica)`],
      ),
    ),
    ...withAdvice(
      [
        ...(leaderless.every(({ name }) => name !== undefined)
          ? []
          : [
              `${leaderless.length} of ${needed.length} groups ${leaderless.length === 1 ? 'has' : 'have'} no leader`,
            ]),
        ...leaderlessLogs,
      ],
      NEEDS_MAJORITY,
    ),
    ...withoutAdvice([...describeLostRecords(nodes), ...describeAwaitedNodes(nodes)]),
    ...restores.values(),
  ];
  const buckets = listBucketAvailability(status).map(
    ({ name, ability }): BucketAvailability => ({
      name,
      ability: ability === 'available' && restores.has(name) ? 'partly restored' : ability,
    }),
  );
  const changes = listPendingChanges(status);
  const found = { troubles, changes, buckets };
  if (status.epoch === null)
    return { healthy: false, text: 'not healthy: the cluster has not formed yet', ...found };
  const inProgress = changes.length === 0 ? '' : `; in progress: ${changes.join('; ')}`;
  const isAvailable = buckets.every(({ ability }) => ability === 'available');
  if (troubles.length > 0 || !isAvailable) {
    const texts = [...troubles.map(({ text }) => text), describeAvailability(buckets)];
    return { healthy: false, text: `not healthy: ${texts.join('; ')}${inProgress}`, ...found };
  }
  const serving = nodes.length === 1 ? 'the node serves' : `all ${nodes.length} nodes serve`;
  return { healthy: true, text: `healthy: ${serving}${inProgress}`, ...found };
}
