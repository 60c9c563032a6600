/**
 * The causes for which a client that follows the Sentinels may lose its master (`docs/internals/stalls.md`):
 * - a `fault` of the master, or of its majority, which excuses a repeated write;
 * - a `plan`: the master stops cleanly, the preferred member returns, or an operator moves the lead.
 *
 * Load is none, and neither is a fault of a minority of followers, a fault of another group, or starvation, unless the master starves alone.
 */
import { type ClusterMap, type GroupDescription, getVoters } from '../../src/cluster/map.js';
import { listDisturbances } from '../checkers/disturbances.js';
import { type Fault, HALTS } from '../checkers/fault-log.js';
import type { SimulatedCluster } from '../cluster.js';
import { LONGEST_PERIOD_MS } from '../faults/starvation.js';

/** A heartbeat and its reply wait for one period each, and the next heartbeat is due a period later. */
const STARVED_SILENCE_MS = 3 * LONGEST_PERIOD_MS;

function findGroup({ groups, slotOwners }: ClusterMap, slot: number): GroupDescription {
  return groups.find(({ id }) => id === slotOwners[slot])!;
}

function lacksMajority(master: string, group: GroupDescription, faults: readonly Fault[]): boolean {
  const voters = getVoters(group);
  const lost = voters.filter((id) =>
    faults.some(({ node, peer = master }) => node === id && peer === master),
  );
  return 2 * lost.length >= voters.length;
}

function starvesAlone({ nodes, faults }: SimulatedCluster, { fromMs, untilMs }: Fault): boolean {
  return nodes.some(
    ({ id }) => !faults.list(id, ['down', ...HALTS], fromMs).some((other) => other.fromMs <= untilMs),
  );
}

function isFirstStart({ faults }: SimulatedCluster, { kind, node, untilMs }: Fault): boolean {
  return kind === 'down' && faults.list(node, ['crash'], 0).every(({ fromMs }) => fromMs > untilMs);
}

/** A node that starts blocks in its syncs, but has no clients then. */
function isPauseWhileDown({ faults }: SimulatedCluster, { kind, node, fromMs, untilMs }: Fault): boolean {
  return kind === 'pause' && faults.list(node, ['down'], untilMs).some((down) => down.fromMs <= fromMs);
}

/** Returns the faults that may cost this master its lead. With a short election timeout, a node that starves seems to hang. */
function listCauses(cluster: SimulatedCluster, master: string, sinceMs: number): Fault[] {
  const faults = listDisturbances(cluster, sinceMs).filter(
    (fault) => !isFirstStart(cluster, fault) && !isPauseWhileDown(cluster, fault),
  );
  if (cluster.electionTimeoutMs < STARVED_SILENCE_MS) return faults;
  return faults.filter(
    (fault) => fault.kind !== 'starvation' || (fault.node === master && starvesAlone(cluster, fault)),
  );
}

/** `usedAtMs` has the last time at which a client used each node as its master. `withinMs` is the time for which a cause acts. */
export function findSwitchCause(
  cluster: SimulatedCluster,
  key: string,
  sentAtMs: number,
  withinMs: number,
  usedAtMs: ReadonlyMap<string, number>,
): 'fault' | 'plan' | undefined {
  const { checkers, failoverOrders, layout, monitor, placements } = cluster;
  // A Sentinel announces the changes that it has missed, also those of a map that its disk could not store.
  const absences = listDisturbances(cluster, sentAtMs - withinMs).filter(({ kind }) => kind !== 'down');
  const sinceMs = Math.min(sentAtMs, ...absences.map(({ fromMs }) => fromMs)) - withinMs;
  const bucket = layout.buckets.find(({ name }) => name === 'default');
  const masterSlot = bucket?.slot ?? 0;
  const maps = placements.listMaps(sinceMs);
  const groups = maps.map((map) => findGroup(map, masterSlot));
  const { id: groupId } = groups[0] ?? findGroup(layout, masterSlot);
  const migrations = maps.flatMap(({ moves = [] }) => moves);
  const isOrdered =
    new Set(groups.map((group) => JSON.stringify(group))).size > 1 ||
    migrations.some(({ first, last }) => first <= masterSlot && masterSlot <= last) ||
    (failoverOrders.get(groupId) ?? Number.NEGATIVE_INFINITY) >= sinceMs;

  const server = cluster.running().find((node) => node.server?.data.bucketByName('default'))?.server;
  const logNumber = server?.status.isolation.getLogNumber(server.data.bucketByName('default')!, masterSlot);
  const terms = checkers.leaders.listElections().filter((election) => election.logNumber === logNumber);
  const elections = terms.slice(1).filter(({ atMs }) => atMs >= sinceMs);
  // The lead returns to the preferred member, however long ago a fault has taken it from there.
  const isPreferred = (id: string): boolean =>
    monitor.replicas.some(({ replica }) => replica.logNumber === logNumber && replica.members[0] === id);
  const hasReturned = elections.length > 0 && elections.every(({ node }) => isPreferred(node));

  const masters = [
    ...terms.slice(-elections.length - 1).map(({ node }) => node),
    // With Mencius each member is the master for its own Sentinel, and clients leave at the switch that any Sentinel announces.
    ...(bucket?.replication === 'mencius' ? groups.flatMap(getVoters) : []),
    ...[...usedAtMs].flatMap(([node, atMs]) => (atMs >= sinceMs ? node : [])),
  ];
  const needed = [...groups, ...maps.map((map) => findGroup(map, cluster.slotOfKey(key)))];
  const hasStopped = listDisturbances(cluster, sinceMs).some(
    (fault) => masters.includes(fault.node) && cluster.stops.isOrderly(fault),
  );
  const isPlanned = isOrdered || hasReturned || hasStopped;
  const hasFailed = masters.some((master) => {
    const faults = listCauses(cluster, master, sinceMs);
    const own = faults.filter((fault) => fault.node === master && !cluster.stops.isOrderly(fault));
    // To the Sentinel behind a broken link, a master that hands over is silent.
    return (
      own.some(({ kind }) => isPlanned || kind !== 'link') ||
      needed.some((group) => lacksMajority(master, group, faults))
    );
  });
  if (hasFailed) return 'fault';
  return isPlanned ? 'plan' : undefined;
}
