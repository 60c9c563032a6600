/**
 * Admits an empty node to a static store at an operator's request. A shard all of whose members were admitted begins again without
 * keys, because none of them could ever get a state from another.
 *
 * Invariant: a shard begins again only if each of its members has reported that it has no replica, or is the admitted node.
 */
import type { ClusterMap, GroupDescription } from '../../cluster/map.js';
import type { NodeId } from '../../protocol/log-core.js';
import { describeOutlook } from '../renewal/messages.js';
import type { Renewals } from '../renewal/renewals.js';
import type { TopologyHost } from '../topology.js';
import { withEmptiedShard } from './shard-map.js';

/** An admitted node gets the map in the response to its next hello, and takes part within this time. */
const ARRIVAL_TIMEOUT_MS = 3000;

interface ShardAdmission {
  readonly host: TopologyHost;
  readonly renewals: Renewals;
  readonly changeMap: (change: (map: ClusterMap) => ClusterMap) => Promise<void>;
}

/** Resolves with warnings for the operator. */
export async function admitToShard(
  admission: ShardAdmission,
  id: NodeId,
  acceptsLoss: boolean,
): Promise<readonly string[]> {
  const { host, renewals } = admission;
  const shard = host.known.latest?.groups.find(({ members }) => members.includes(id));
  const emptied = [`${shard?.name} begins again without keys`];
  // An earlier command may have admitted the last member while another one was down.
  if (shard && acceptsLoss && !renewals.isWaiting(id) && (await restartIfEmpty(admission, shard)))
    return emptied;
  const [blocking] = await renewals.admit(id, acceptsLoss);
  if (blocking === undefined) return [];
  const admittedAtMs = host.env.clock.monotonicMs();
  // The next command may need this node's report.
  await host.conditions.until(
    () =>
      host.membership.reachable(id) && host.peers.silentMs(id) < host.env.clock.monotonicMs() - admittedAtMs,
    ARRIVAL_TIMEOUT_MS,
  );
  const isEmptied = blocking.members.length === 1 || (await restartIfEmpty(admission, blocking, id));
  return isEmptied ? emptied : [describeOutlook(blocking)];
}

async function restartIfEmpty(
  { host, changeMap }: ShardAdmission,
  shard: GroupDescription,
  admitted?: NodeId,
): Promise<boolean> {
  const others = shard.members.filter((member) => member !== admitted);
  const reports = await host.replicas.survey(others);
  if (!others.every((member) => reports.get(member)?.length === 0)) return false;
  await changeMap((map) => withEmptiedShard(map, shard));
  return true;
}
